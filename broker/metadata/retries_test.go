package metadata

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A topic is created, but the reply is lost. The retry must not bring the topic back after its deletion.
func TestLateRetryIsNotAppliedAgain(t *testing.T) {
	c := newTestClusterWith(t, 5*time.Second, 1, 2, 3)
	c.bootstrap()
	leader, follower := c.leader(), c.followers()[0]
	c.propose(follower, &RegisterBroker{Broker: Broker{ID: 1, Incarnation: randomName(), Levels: feature.Supported()}})
	for level := follower.Latest().Level + 1; level <= feature.FanOut; level++ {
		c.propose(follower, &RaiseLevel{To: level})
	}
	var failing, applied atomic.Bool
	leader.trans.Handle(methodPropose.Number, nil)
	methodPropose.HandleFrom(leader.trans,
		func(ctx context.Context, from raft.ServerAddress, data []byte) (proposeReply, error) {
			if !failing.Load() {
				return leader.servePropose(ctx, from, data)
			}
			if !applied.Swap(true) {
				_, _ = leader.servePropose(ctx, from, data)
			}
			return proposeReply{}, api.Errorf(api.CodeInternal, "lost")
		})
	for _, tc := range []struct {
		later int
		want  error
	}{{maxRequests, ErrOutcomeUnknown}, {10, nil}} {
		failing.Store(true)
		applied.Store(false)
		done := make(chan error, 1)
		go func() {
			_, err := follower.Propose(t.Context(), topic("t", 1))
			done <- err
		}()
		c.eventually("the topic exists", func() bool { return leader.Latest().Topic("t") != nil })
		c.propose(leader, &DeleteTopic{Name: "t"})
		var others sync.WaitGroup
		for range tc.later {
			others.Go(func() { _, _ = leader.Propose(t.Context(), &AllocateProducerIDs{Count: 1}) })
		}
		others.Wait()
		failing.Store(false)
		if err := <-done; !errors.Is(err, tc.want) || leader.Latest().Topic("t") != nil {
			t.Fatalf("after %d commands: topic %v, error %v; want %v", tc.later, leader.Latest().Topic("t"), err, tc.want)
		}
	}
}
