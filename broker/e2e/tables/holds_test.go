package tables

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// The outage is that of the store with the built-in catalog, and otherwise that of the catalog.
func TestRetentionAndCompactionWaitOutAnOutage(t *testing.T) {
	const records = 12
	policies := map[string][]string{
		"aged":      {"retention.ms", "1", "segment.bytes", smallSegments},
		"compacted": {"cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0.01", "segment.bytes", smallSegments},
	}
	withEachCatalog(t, func(t *testing.T, w warehouse) {
		s, setDown := start(t, w, 1), w.store.SetDown
		if w.catalog != nil {
			setDown = w.catalog.SetDown
		}
		awaitCleaned := func(topic string) {
			s.until(topic+" loses records", func() bool { return len(s.committed(topic)) < records })
		}
		for topic, policy := range policies {
			s.createRaw(topic, policy...)
			s.c.CreateTopic(topic+"-without-table", 1, 1, policy...)
		}

		setDown(true)
		for topic := range policies {
			s.produce(topic, largeValues(records)...)
		}
		for topic := range policies {
			s.produce(topic+"-without-table", largeValues(records)...)
			awaitCleaned(topic + "-without-table")
		}
		held := map[string][]row{}
		for topic := range policies {
			held[topic] = s.committed(topic)
			if len(held[topic]) != records {
				t.Fatalf("%s has lost records that its table lacks: %v", topic, held[topic])
			}
		}

		setDown(false)
		for topic := range policies {
			s.awaitRows(topic, held[topic])
			awaitCleaned(topic)
		}
	})
}

func TestSettledRecordsWaitForTheTable(t *testing.T) {
	t.Parallel()
	const records = 24
	s := start(t, builtinCatalog(t), 1)
	policy := []string{"queue", "true", "retention.bytes", smallSegments, "segment.bytes", smallSegments}
	s.createRaw("t", policy...)
	s.c.CreateTopic("without-table", 1, 1, policy...)
	s.pause("t")
	for _, topic := range []string{"t", "without-table"} {
		for i, value := range largeValues(records) {
			s.send(&client.Record{Topic: topic, Value: []byte(value)}) // records with distinct keys would stay
			messages, err := s.client.Queue(topic).Receive(t.Context(), 1, time.Hour)
			s.must(err)
			if i > 0 { // the first one stays unsettled
				s.must(messages[0].Accept(t.Context()))
			}
		}
	}
	s.until("the other queue loses records", func() bool { return len(s.committed("without-table")) < records })
	held := s.committed("t")
	if len(held) != records {
		t.Fatalf("the queue has lost %d records that its table lacks", records-len(held))
	}
	s.unpause("t")
	s.awaitRows("t", held)
	s.until("the queue loses records", func() bool { return len(s.committed("t")) < records })
}

func TestAnOutageOfTheStoreIsReported(t *testing.T) {
	t.Parallel()
	s := start(t, builtinCatalog(t), 1)
	s.createFilled("t")
	s.store.SetDown(true)
	s.until("the broker's last check of the store is outdated", func() bool { return s.store.Refused() >= 6 })
	s.produce("t", "d")
	s.awaitTable("t", "says why it does not commit",
		func(t tables.Table) bool { return t.State != tables.Running && t.Reason != "" })
	s.store.SetDown(false)
	s.awaitEqual("t", 4)
}

func TestBacklogLimitRejectsProducers(t *testing.T) {
	t.Parallel()
	s := start(t, builtinCatalog(t), 1)
	s.createRaw("t", settings.MaxBacklogKey, "100000")
	s.pause("t")
	req := &pb.ProduceRequest{Topic: "t", Payload: &pb.ProduceRequest_Records{
		Records: &pb.Records{Records: []*pb.Record{{Value: []byte(largeValues(1)[0])}}}}}
	var refusal error
	accepted := -1
	s.until("a producer is refused", func() bool {
		accepted++
		_, refusal = pb.NewLogClient(s.c.Any()).Produce(t.Context(), req)
		return refusal != nil
	})
	detail := brokertest.Detail(refusal)
	full := detail.GetCode() == pb.ErrorCode_ERROR_CODE_STORAGE_FULL && detail.GetRetriable()
	if !full || !strings.Contains(refusal.Error(), settings.MaxBacklogKey) || accepted < 4 {
		t.Fatalf("after %d records: %v", accepted, refusal)
	}
	s.unpause("t")
	s.c.Produce("t", 0, "after")
	s.awaitEqual("t", accepted+1)
}

func TestBacklogLimitSkipsRecords(t *testing.T) {
	t.Parallel()
	s := start(t, builtinCatalog(t), 1)
	s.createRaw("t", settings.MaxBacklogKey, smallSegments, settings.BacklogPolicyKey, "skip",
		"segment.bytes", smallSegments)
	s.pause("t")
	s.produce("t", largeValues(20)...)
	want := s.committed("t")
	s.set("t", "retention.ms", "1")
	s.until("retention passes the table", func() bool { return len(s.committed("t")) < len(want) })
	s.unpause("t")
	got := s.awaitTable("t", "has caught up", func(t tables.Table) bool { return t.Rows+t.Missed == int64(len(want)) })
	if got.Missed == 0 || got.Rows < 4 {
		t.Fatalf("got %+v, want missed offsets, and rows for at least the limit", got)
	}
	for _, g := range s.gaps("t") {
		want = slices.DeleteFunc(want, func(r row) bool { return g.From <= r.offset && r.offset < g.To })
	}
	s.awaitRows("t", want)
}

func TestDeletedRecordsLeaveARecordedGap(t *testing.T) {
	t.Parallel()
	s := start(t, builtinCatalog(t), 1)
	s.createFilled("t")
	s.pause("t")
	s.produce("t", "d", "e", "f", "g")
	want := slices.Delete(s.committed("t"), 3, 6)
	s.ok(s.admin.DeleteRecords(t.Context(), client.TopicPartition{Topic: "t"}, 6))
	s.unpause("t")
	missed := s.awaitRows("t", want).Missed
	if got := fmt.Sprint(missed, s.gaps("t")); got != "3 [{0 3 6}]" {
		t.Errorf("the missed offsets and the gaps are %s", got)
	}
}
