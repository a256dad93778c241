package dispatch

import (
	"testing"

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
