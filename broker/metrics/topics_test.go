package metrics

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestDeletedTopicsAreForgotten(t *testing.T) {
	s, now := New("test"), time.Now()
	s.IdentifyTopics(func(name string) [16]byte {
		if strings.HasPrefix(name, "deleted") {
			return [16]byte{}
		}
		return [16]byte{1}
	})
	kept := s.Topic("kept")
	for i := range topicsMax + 10 {
		s.Topic(fmt.Sprint("deleted", i)).Acknowledged(1, 10, 0)
	}
	late, get := s.Topic("late"), served(t, s, Options{})
	step := func() {
		kept.Acknowledged(7, 70, 0)
		now = now.Add(time.Second)
		s.Remember(now, Disk{}, nil)
	}
	for range deletedSteps {
		step()
	}
	if !strings.Contains(get("/metrics"), `topic="deleted0"`) {
		t.Error("the series are gone before a scrape could get their last values")
	}
	step()
	if strings.Contains(get("/metrics"), `topic="deleted`) || s.topics.find(fmt.Sprint("deleted", topicsMax)) != nil {
		t.Error("deleted topics still have series or meters")
	}
	if history := s.History(api.HistoryRequest{Type: api.ResourceTopic, Name: "deleted0"}); len(history) > 0 {
		t.Errorf("a deleted topic has the history %v", history)
	}
	total := s.history.rings[seriesKey{kind: api.ResourceCluster, measure: api.ProducedRecords}]
	if got := total.newest(s.history.steps, 1)[0]; got != 7 {
		t.Errorf("the broker's rate is %d, want 7", got)
	}
	if s.Topic("kept") != kept || s.Topic("late") != late || s.label("late") != OtherTopics {
		t.Error("an existing topic has changed its meter")
	}
	if s.Topic("new") == late {
		t.Error("a new topic has no label of its own")
	}
}
