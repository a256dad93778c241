package dispatch

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestExclusiveLeavesBudgetForShared(t *testing.T) {
	l := &leader{service: &Service{budget: 8000 * itemBytes}}
	for i, want := range []int{2000, 6000, openMin} {
		s := newSubscription(l, "s", false, cursor.Cursor{})
		if i > 0 {
			s.kind = pulsar.Shared
		}
		for !s.full() {
			s.track(pivot(record.Offset(s.open.Len())))
		}
		if s.open.Len() != want {
			t.Errorf("subscription %d tracks %d entries, want %d", i, s.open.Len(), want)
		}
	}
}

// Ascending IDs leave the nodes of both trees half empty.
func TestWorstTrackedEntries(t *testing.T) {
	pooltest.CheckCharge(t, func() (any, int64) {
		l := &leader{service: &Service{}}
		s, scheduled := newSubscription(l, "s", false, cursor.Cursor{}), newItems(byDue)
		for id := range record.Offset(10_000) {
			it := pivot(id)
			s.track(it)
			it.move(scheduled)
		}
		return s, l.service.tracked.Load()
	})
}
