package service

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// stalledPartition lets each proposal time out.
type stalledPartition struct{}

func (stalledPartition) Name() string { return "t/0" }
func (stalledPartition) Term() uint64 { return 1 }

func (stalledPartition) Propose(ctx context.Context, _ []byte) (any, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestOneUserCannotFillTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		limits := QueueLimits{EventBytes: 1 << 20, QueueBytes: 1 << 20, ProposeTimeout: time.Second,
			Logger: hclog.New(&hclog.LoggerOptions{Output: &log})}
		l := NewLeadership(stalledPartition{}, func(term *Term) (*Queue[int], func()) {
			return NewQueue[int](term, limits, func([][]byte) []byte { return nil }), func() {}
		})
		if err := l.LeaderStart(); err != nil {
			t.Fatal(err)
		}
		defer l.LeaderStop()
		q, _ := l.Current()
		add := func(user, group string, bytes int) error {
			ctx := OnBehalf(pool.WithUser(t.Context(), api.Principal{Name: user}), group)
			return q.AddFor(ctx, make([]byte, bytes), func(int, *api.Error) {})
		}
		fill := func(user string) {
			for bytes := 64 << 10; bytes > 0; {
				if err := add(user, "g", bytes); api.CodeOf(err) == api.CodeThrottled {
					bytes /= 2
				} else if err != nil {
					t.Fatal(err)
				}
			}
		}
		for round := range 2 { // the second shows that the shares were given back
			if err := add("noisy", "g", limits.EventBytes); err != nil {
				t.Fatalf("round %d: the largest event: %v", round, err)
			}
			synctest.Wait() // its proposal stalls
			fill("noisy")
			if used, limit := q.Usage(); used != limit/8*7 {
				t.Errorf("round %d: one user has %d of %d bytes", round, used, limit)
			}
			if err := add("quiet", "g", 32<<10); err != nil {
				t.Errorf("round %d: another user: %v", round, err)
			}
			fill("second")
			fill("third")
			if err := add("quiet", tenancy.NewKey("other").Qualify("g"), 32<<10); err != nil {
				t.Errorf("round %d: another tenant: %v", round, err)
			}
			<-time.After(time.Minute) // on the virtual clock
		}
		const want = "pool=coordinator_commands partition=t/0"
		if text := log.String(); !strings.Contains(text, want) || !strings.Contains(text, "user=noisy") {
			t.Errorf("the log has %q", log.String())
		}
	})
}
