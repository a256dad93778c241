package dispatch

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestTenantAtItsShareOfCursors(t *testing.T) {
	memory := queue.NewMemoryPool(1<<20, hclog.NewNullLogger())
	service := &Service{route: &route.Router{Config: route.Config{Refusals: new(pool.Refusals)}}}
	start := func(tenant tenancy.Key, cursors int) *leader {
		c := &companion{Machine: cursor.NewMachine()}
		c.ChargeTo(memory.Open(tenant.Prefix() + "t"))
		l := &leader{service: service, machine: c.Machine, account: c.account, subscriptions: map[key]*subscription{}}
		for i := range cursors {
			name := fmt.Sprint(i)
			c.Apply(cursor.Encode(cursor.Event{Kind: cursor.Put, Name: name}), time.Time{}, 1)
			l.subscriptions[key{name: name}] = newSubscription(l, name, true, cursor.Cursor{})
		}
		return l
	}
	gaps := func(s *subscription) (n int) {
		for o := record.Offset(1); n < 2000 && s.acknowledge(cursor.Range{From: o, To: o + 1}); o += 2 {
			n++
		}
		return n
	}
	noisy, quiet := start(tenancy.Default, 1100), start(tenancy.NewKey("quiet"), 20)
	first := key{name: "0"}
	s := noisy.subscriptions[first]
	if err := noisy.admit(first.user, true); !errors.Is(err, errShareUsed) {
		t.Errorf("a new cursor: %v", err)
	}
	if n := service.route.Refusals.Count(pool.Subscriptions); n != 1 {
		t.Errorf("%d refusals were recorded", n)
	}
	if n := gaps(s); n != 1000 {
		t.Errorf("%d gaps were accepted", n)
	}
	if !s.acknowledge(cursor.Range{From: 2, To: 3}) || s.mayHave([]byte("{}")) {
		t.Error("closing a gap must be accepted, and larger properties refused")
	}
	if err := quiet.admit(first.user, true); err != nil || gaps(quiet.subscriptions[first]) != 2000 {
		t.Errorf("another tenant is limited: %v", err)
	}
}

// newReader returns the consumer of a non-durable subscription that has acknowledged every other message.
func newReader(t *testing.T, l *leader, gaps record.Offset) *consumer {
	s := newSubscription(l, "reader", false, cursor.Cursor{})
	s.running = true
	c, err := s.attach(pulsar.SubscribeRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for o := range gaps {
		s.acknowledge(cursor.Range{From: 2 * o, To: 2*o + 1})
	}
	return c.(*consumer)
}

func TestWorstReaders(t *testing.T) {
	const limit = 4 << 20
	memory := queue.NewMemoryPool(limit, hclog.NewNullLogger())
	l := &leader{service: &Service{}, machine: cursor.NewMachine(), account: memory.Open("t")}
	var readers []*consumer
	pooltest.CheckCharge(t, func() (any, int64) {
		for range 500 {
			readers = append(readers, newReader(t, l, 30_000))
		}
		used, _ := memory.Usage()
		return readers, used
	})
	if used, _ := memory.Usage(); used > 3*limit {
		t.Errorf("%d bytes are charged", used)
	}
	for _, c := range readers {
		c.Close()
		if first := c.sub.firstUnacknowledged(); first != 1 || len(c.sub.acked) != 1 {
			t.Fatalf("a closed reader is at %d, with %d ranges", first, len(c.sub.acked))
		}
	}
	if used, _ := memory.Usage(); used != 0 {
		t.Errorf("%d bytes are charged without a reader", used)
	}
}

// Scheduled messages that get no page wait in memory or unread, and none is lost.
func TestPagesUnderPressure(t *testing.T) {
	const messages, dueMs = 60 * 4096, 100_000
	r := newRig(t, delayedMax, func(record.Offset) int64 { return dueMs })
	r.sub.leader.account = queue.NewMemoryPool(1, hclog.NewNullLogger()).Open("t")
	r.sub.leader.account.Add(3)
	r.end = messages
	next := record.Offset(0)
	run := func() {
		for r.step(func(o record.Offset) {
			if o != next || r.nowMs < dueMs {
				t.Fatalf("message %d arrived at %d ms, want %d", o, r.nowMs, next)
			}
			next++
		}) {
		}
	}
	run()
	if pages := r.sub.pagesSize; pages != allowances[queue.Exhausted].pages {
		t.Errorf("there are %d pages", pages)
	}
	for r.nowMs = dueMs; next < messages && r.nowMs < 2*dueMs; r.nowMs += 1000 {
		run()
	}
	if next != messages {
		t.Errorf("%d of %d messages were delivered", next, messages)
	}
}

func TestGapsOfTwoReadersLeaveRoomForOthers(t *testing.T) {
	for memoryLimit, want := range map[int64]int{512 << 20: 250_000, 1 << 30: 349_525, 3 << 30: 1_000_000} {
		memory := queue.NewMemoryPool(memoryLimit/8, hclog.NewNullLogger())
		l := &leader{service: &Service{}, machine: cursor.NewMachine(), account: memory.Open("t")}
		for range 2 {
			if got := len(newReader(t, l, 1_100_000).sub.acked); got != want {
				t.Errorf("with %d MiB, a reader has %d ranges, want %d", memoryLimit>>20, got, want)
			}
		}
		if full := cursor.PositionBytes(l.partitionRangesLimit(), 0); full > memoryLimit/8*3/4 {
			t.Errorf("with %d MiB, the ranges of one partition may take %d bytes", memoryLimit>>20, full)
		}
		if pressure := l.account.Pressure(); pressure != queue.WithinShare {
			t.Errorf("with %d MiB, their tenant is under pressure %d", memoryLimit>>20, pressure)
		}
	}
}
