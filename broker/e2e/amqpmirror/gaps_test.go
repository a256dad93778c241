package amqpmirror

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
)

// The source removes settled records behind two unsettled ones, both before the mirror begins and while it follows.
func TestQueueWithGapsSwitchesOver(t *testing.T) {
	often := func(cfg *broker.Config) { cfg.Compaction.Every = 20 * time.Millisecond }
	east, west := start(t, often), start(t, often)
	east.queue("jobs", nil, "")
	east.ok(east.b.AlterTopic(t.Context(), api.AlterTopicRequest{Name: "jobs",
		Set: map[string]string{"segment.bytes": "65536", "retention.bytes": "65536"}}))
	worker := east.channel()
	holdAndPass := func(held string) {
		east.publish("", "jobs", held, true)
		_, found, err := worker.Get("jobs", false)
		if err != nil || !found {
			t.Fatalf("message %q was not delivered: %v", held, err)
		}
		for i := range 30 {
			body := fmt.Sprintf("%-16384d", i)
			east.publish("", "jobs", body, true)
			east.expect("jobs", body)
		}
		east.until("the settled records are removed", func() bool { return len(east.c.ReadAll("jobs", 0)) < 16 })
	}
	holdAndPass("first")
	west.follow(east, linkName, ".*")
	west.awaitDefinitions(east.definitions())
	west.awaitRounds()
	holdAndPass("second")
	east.publish("", "jobs", "last", true)
	east.must(worker.Close())
	west.must(west.switchOver())
	west.expect("jobs", "first", "second", "last")
	west.publish("", "jobs", "new", true)
	west.expect("jobs", "new")
}
