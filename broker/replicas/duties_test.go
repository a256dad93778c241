package replicas

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/leaders"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// TestLeadershipIsReportedUntilItIsKnown: a report may get lost, for example when the broker that led the metadata
// group died with the partition's leader, and the partition may be on the move, so that no other report follows. The
// events of an election do not make further reports. Time is virtual.
func TestLeadershipIsReportedUntilItIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Manager{cfg: Config{ID: 2, Timing: Timing{ReconcileEvery: time.Second}}}
		m.reporter = leaders.NewReporter(nil, 0, nil)
		h := &Replica{m: m, TP: api.TopicPartition{Topic: "t"}, duties: duties{term: 5}}
		h.partition = &metadata.Partition{Topic: "t", Leader: 1, LeaderEpoch: 4, Revision: 7}
		for range 2 {
			again := h.announce()
			if again == 0 {
				t.Error("nobody looks again whether the report arrived")
			}
			if r := m.reporter.Take(); len(r) != 1 || r[0].Leader != 2 || r[0].Epoch != 5 || r[0].Revision != 7 ||
				r[0].Voters != nil {
				t.Errorf("reported %+v", r)
			}
			time.Sleep(again / 2)
			if rest := h.announce(); rest != again/2 || len(m.reporter.Take()) != 0 {
				t.Errorf("after half of the pause it is reported again, or looked after in %v", rest)
			}
			time.Sleep(again / 2)
		}
		h.partition = &metadata.Partition{Topic: "t", Leader: 2, LeaderEpoch: 5}
		if again := h.announce(); again != 0 || len(m.reporter.Take()) != 0 {
			t.Error("reports go on although the metadata knows")
		}
	})
}
