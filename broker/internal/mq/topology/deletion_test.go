package topology

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// slowHomes lets some requests for a status time out, each after 4 s.
type slowHomes struct {
	mq.Homes
	leader          api.BrokerID
	timeouts, calls int
}

func (h *slowHomes) Statuses(context.Context, []*mq.Queue, mq.Owner, bool) []mq.QueueStatus {
	h.calls++
	down := h.calls <= h.timeouts
	if down {
		time.Sleep(4 * time.Second)
	}
	return []mq.QueueStatus{{Leader: h.leader, Down: down}}
}

func TestADeletionWaitsForASlowLeader(t *testing.T) {
	for name, c := range map[string]struct {
		topic string
		homes slowHomes
		calls int
		down  bool
	}{
		"slow leader":    {"q", slowHomes{leader: 1, timeouts: 2}, 3, false},
		"silent leader":  {"q", slowHomes{leader: 1, timeouts: 100}, 4, true},
		"no leader":      {"q", slowHomes{leader: api.NoBroker, timeouts: 100}, 1, true},
		"volatile queue": {"", slowHomes{leader: 1, timeouts: 100}, 1, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := &mq.Queue{Topic: c.topic}
			topology := &Topology{cfg: Config{Homes: &c.homes}, queues: map[mq.Name]queue{q.Name: {Queue: q}}}
			status := topology.awaitStatus(t.Context(), q, mq.Owner{}, time.Now().Add(deadLetterWait))
			if status.Down != c.down || c.homes.calls != c.calls {
				t.Errorf("%s: down=%t after %d calls", name, status.Down, c.homes.calls)
			}
		})
	}
}
