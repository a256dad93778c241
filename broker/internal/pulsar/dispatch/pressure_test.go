package dispatch

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestTenantAtItsShareOfCursors(t *testing.T) {
	memory := queue.NewMemoryPool(1<<20, hclog.NewNullLogger())
	start := func(tenant tenancy.Key, cursors int) *leader {
		c := &companion{Machine: cursor.NewMachine()}
		c.ChargeTo(memory.Open(tenant.Prefix() + "t"))
		l := &leader{service: &Service{}, machine: c.Machine, account: c.account, subscriptions: map[key]*subscription{}}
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
