package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

func TestPromotionModel(t *testing.T) {
	acked := func(s side, at time.Duration, offset record.Offset) sideWrite {
		return sideWrite{history.Span{Start: at, End: at}, s, "b", history.OK, offset}
	}
	a, b, both := sideLog{"a": 0}, sideLog{"b": 0}, sideLog{"a": 0, "b": 1}
	// East acknowledges "a" at time 0, and the promotion lasts from 10 to 20.
	for i, c := range []struct {
		kind       promotionKind
		write      sideWrite
		east, west sideLog
		want       string
	}{
		{switchover, acked(west, 15, 1), both, both, "<nil>"},
		{switchover, acked(west, 5, 1), both, both, "read-only"},
		{switchover, acked(east, 25, 1), both, both, "read-only"},
		{switchover, acked(east, 15, 1), a, a, "lost b"},
		{switchover, acked(west, 15, 0), a, b, "diverged"},
		{switchover, sideWrite{value: "b", outcome: history.Failed}, both, both, "refused"},
		{failover, acked(west, 25, 0), a, b, "<nil>"},
		{migration, acked(west, 25, 0), a, b, "lost a"},
		{failover, acked(east, 5, 1), both, sideLog{"b": 1}, "lost a"},
		{failover, acked(east, 5, 1), both, sideLog{"a": 0, "b": 2}, "does not have"},
		{failover, acked(east, 25, 1), both, both, "after the promotion"},
	} {
		m := promotionModel{kind: c.kind, promotions: []history.Span{{Start: 10, End: 20}},
			writes: []sideWrite{{value: "a", outcome: history.OK}, c.write}}
		if err := m.check([2]sideLog{c.east, c.west}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("case %d: got %v, want %q", i, err, c.want)
		}
	}
}

func TestPartitionOfDir(t *testing.T) {
	for name, want := range map[string]history.Partition{
		"events-2.7-1":             {Topic: "events", ID: 2},
		"jobs.dead-0.7-1":          {Topic: "jobs.dead"},
		"a-1.2-3.damaged-4.7-1":    {Topic: "a-1.2-3.damaged", ID: 4},
		"events-2.7-1.damaged-946": {},
		"events-2.7-1.deleted":     {},
	} {
		if got, ok := new(run).partitionOfDir(name); got != want || ok != (want.Topic != "") {
			t.Errorf("%s: got %v, %t, want %v", name, got, ok, want)
		}
	}
}
