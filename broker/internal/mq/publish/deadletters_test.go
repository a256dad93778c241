package publish

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/route"
)

func TestUnroutableCopies(t *testing.T) {
	queue := letter{Destination: mq.Destination{Queue: &mq.Queue{}}}
	stream := letter{Destination: mq.Destination{Queue: &mq.Queue{Stream: true}}}
	bridged := letter{Destination: mq.Destination{Queue: &mq.Queue{}, Copy: struct{ mq.BridgeCopy }{}}}
	for code, want := range map[api.Code][3]bool{
		api.CodeMessageTooLarge: {false, true, true},
		api.CodeInvalidRecord:   {false, true, true},
		api.CodePolicyViolation: {false, true, true},
		api.CodeInternal:        {false, false, true},
		api.CodeProducerFenced:  {false, false, true},
		api.CodeNotLeader:       {},
		api.CodeShuttingDown:    {},
	} {
		err := api.Errorf(code, "failed")
		if got := [3]bool{queue.unroutable(err), stream.unroutable(err), bridged.unroutable(err)}; got != want {
			t.Errorf("%v: %v for a queue, a stream and the bridge, want %v", code, got, want)
		}
	}
}

// volatileTarget routes each message to the volatile queue of a broker. Its first lookups fail.
type volatileTarget struct {
	home
	broker   api.BrokerID
	failures int
}

func (v *volatileTarget) Trace(
	context.Context, string, *mq.Message, bool, []mq.Destination,
) ([]mq.Destination, mq.Passage, error) {
	return []mq.Destination{{Queue: &mq.Queue{Home: v.broker}}}, mq.Passage{}, nil
}

func (v *volatileTarget) Queue(ctx context.Context, name mq.Name) (*mq.Queue, error) {
	if v.failures > 0 {
		v.failures--
		return nil, api.Errorf(api.CodeCoordinatorNotAvailable, "no registry")
	}
	return v.home.Queue(ctx, name)
}

func TestDeadLetterForAVolatileQueueOutlastsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &volatileTarget{failures: 2}
		s := New(Config{Route: new(route.Router), Directory: v, Homes: v, Now: time.Now})
		from := &mq.Queue{Topic: "q", Settings: mq.QueueSettings{DeadLetterExchange: new("x")}}
		reject := func() error {
			return s.DeadLetter(t.Context(), from, mq.Rejected, []*mq.Message{{Body: []byte("ab")}}, moves.Move{})
		}
		for range 2 { // the second one finds the queue full, and is dropped
			if err := reject(); err != nil || v.bodies != "ab" {
				t.Errorf("the queue has %q: %v", v.bodies, err)
			}
		}
		v.broker = 2
		s.Close()
		if err := reject(); err == nil {
			t.Error("a broker that is stopping has dropped a dead letter")
		}
	})
}
