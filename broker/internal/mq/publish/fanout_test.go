package publish

import (
	"context"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/route"
)

// stalledQueues returns new queues whose outboxes nothing drains.
func (s *Service) stalledQueues(n int) (to []mq.Destination) {
	for range n {
		to = append(to, s.stalled()...)
	}
	return to
}

func TestALargeFanOutLeavesRoomForOtherPublishers(t *testing.T) {
	const queues = 100
	for name, send := range map[string]func(*Service, *mq.Message, []mq.Destination){
		"publication": func(s *Service, m *mq.Message, to []mq.Destination) {
			s.send(m, to, &receipt{holder: &mq.Holder{}})
		},
		"dead letter": func(s *Service, m *mq.Message, to []mq.Destination) {
			var letters []letter
			for _, d := range to {
				letters = append(letters, letter{Destination: d, message: m})
			}
			s.sendLetters(context.Background(), letters)
		},
	} {
		for _, size := range []int{200_000, 12_000_000} {
			s := New(Config{Route: new(route.Router), MemoryLimit: 1 << 30})
			defer s.Close()
			to := s.stalledQueues(queues)
			send(s, &mq.Message{Body: make([]byte, size)}, to)
			if reason := s.shortage(s.stalled(), &mq.Holder{}); reason != "" || s.bytes >= s.limit {
				t.Errorf("%s of %d bytes: %d are charged, and others wait: %q", name, size, s.bytes, reason)
			}
			for i, d := range to {
				left := queues - i
				if s.bytes < size || s.bytes > left*(size+entryBytes) {
					t.Fatalf("%s of %d bytes: %d are charged for %d copies", name, size, s.bytes, left)
				}
				o := s.outboxes[addressOf(d.Queue)]
				if s.take(o, pipelineBytes, math.MaxInt) != nil {
					t.Fatalf("%s of %d bytes: a copy follows a batch in flight", name, size)
				}
				s.finish(o, s.take(o, 0, math.MaxInt), nil)
			}
			if s.bytes != 0 || s.shares.Total() != 0 {
				t.Errorf("%s of %d bytes: %d remain, and %d are charged", name, size, s.bytes, s.shares.Total())
			}
		}
	}
}

func TestOnlyLargeFanOutsNeedAWindow(t *testing.T) {
	s := New(Config{Route: new(route.Router), MemoryLimit: 1 << 30})
	defer s.Close()
	for _, c := range []struct {
		size, queues int
		large        bool
	}{{MaxBody, 1, false}, {1000, 5000, false}, {1 << 20, 5, false}, {MaxBody, 2, true}, {60_000, 5000, true}} {
		if large := s.newFanOut(c.size, c.size*c.queues) != nil; large != c.large {
			t.Errorf("%d bytes for %d queues: large is %t", c.size, c.queues, large)
		}
	}
}

func TestASilentLeaderKeepsOnlyItsOwnWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const silent, copies = 1, 40
		s := New(Config{Route: new(route.Router), MemoryLimit: 1 << 30})
		defer s.Close()
		var sent [3]atomic.Int64
		for leader := range api.BrokerID(len(sent)) {
			for range copies {
				s.wg.Go(func() {
					release, err := s.awaitWindow(s.ctx, leader, []entry{{size: s.limit / 4}})
					if err != nil {
						return
					}
					sent[leader].Add(1)
					if leader != silent {
						release()
					}
				})
			}
		}
		synctest.Wait()
		for leader, want := range []int64{copies, 4, copies} {
			if got := sent[leader].Load(); got != want {
				t.Errorf("broker %d got %d copies, want %d", leader, got, want)
			}
		}
	})
}
