package fanout

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// leaderlessLog has no bounds until it has a leader.
type leaderlessLog struct {
	cyclicLog
	led atomic.Bool
}

func (l *leaderlessLog) Bounds(ctx context.Context, source *rules.Source) (_, _ record.Offset, _ error) {
	if !l.led.Load() {
		return 0, 0, errors.New("no leader")
	}
	return l.cyclicLog.Bounds(ctx, source)
}

func TestQoS0IsNotRepeatedAfterAPartitionHadNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &leaderlessLog{cyclicLog: cyclicLog{topics: 1}}
		log.end.Store(2 * batchRecords)
		h := startHub(t, log)
		connect := func(qos byte) *Subscriber {
			return h.NewSubscriber(Start{Unreached: []api.PartitionID{1}, Wake: func() {},
				Subscriptions: []state.Subscription{{Subscription: mqtt.Subscription{Filter: "#", QoS: qos}}}})
		}
		count := func(s *Subscriber) (n int) {
			for range 20 { // the queue is short
				wake.Pause(t.Context(), 100*time.Millisecond)
				s.Take(func(*Item) bool { n++; return true })
			}
			return n
		}
		atMostOnce, atLeastOnce := connect(0), connect(1)
		connect(0).Close()
		wake.Pause(t.Context(), time.Second)
		log.led.Store(true)
		if n0, n1 := count(atMostOnce), count(atLeastOnce); n0 != 0 || n1 != 2*batchRecords {
			t.Errorf("of the old messages, QoS 0 got %d and QoS 1 got %d", n0, n1)
		}
		log.end.Add(batchRecords)
		if n0, n1 := count(atMostOnce), count(atLeastOnce); n0 != batchRecords || n1 != batchRecords {
			t.Errorf("of the new messages, QoS 0 got %d and QoS 1 got %d", n0, n1)
		}
		if len(h.unreached) != 0 {
			t.Errorf("the hub still looks for %d ends", len(h.unreached))
		}
	})
}
