package delivery

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// leaders knows the locks of some offsets.
type leaders struct {
	api.Broker
	locks map[byte]time.Time
	polls int
}

func (l *leaders) DescribeLocks(_ context.Context, req LocksRequest) (map[int]time.Time, error) {
	l.polls++
	out := map[int]time.Time{}
	for i, token := range req.Tokens {
		if until, ok := l.locks[token[0]]; ok {
			out[i] = until
		}
	}
	return out, nil
}

func TestWindowFollowsLeaders(t *testing.T) {
	for name, c := range map[string]struct {
		known      bool
		held       time.Duration
		unanswered int
	}{
		"settled elsewhere": {true, 0, 0},
		"renewed elsewhere": {true, 3 * lock, 0},
		"untouched":         {true, lock, 1},
		"no answer":         {false, lock, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, began := &leaders{}, time.Now()
			if c.known {
				l.locks = map[byte]time.Time{0: {}}
				if c.held > 0 {
					l.locks[0] = began.Add(c.held)
				}
			}
			w := NewWindow(WindowOptions[int]{Key: offsetOf, MaxMessages: 1, Leaders: l})
			w.Spend([]api.Delivery{message(0, 1)})
			if got := Unanswered(t.Context(), l, api.QueueRef{}, []Unsettled{w.Get(0)}); len(got) != c.unanswered {
				t.Errorf("%s: unanswered: %v", name, got)
			}
			for !w.limit(t.Context(), &api.ReceiveRequest{Max: 1}) {
			}
			if took := time.Since(began); took != c.held || l.polls > 30+int(c.held/pollMax) {
				t.Errorf("%s: credit after %v and %d polls, want it after %v", name, took, l.polls, c.held)
			}
		})
	}
}
