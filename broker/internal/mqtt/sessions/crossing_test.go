package sessions

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/bridge"
)

// stalledQueue takes messages, and reports no outcome.
type stalledQueue struct {
	mq.BridgeEnd
	taken []mq.Publish
}

func (*stalledQueue) Attach(mq.Bridge) {}

func (q *stalledQueue) PublishBridged(_ context.Context, p mq.Publish) (int, error) {
	q.taken = append(q.taken, p)
	return 1, nil
}

func TestACrossingEndsOnceIfItsQueueStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue := &stalledQueue{}
		service := &Service{Config: Config{Bridge: bridge.New(bridge.Config{Messaging: queue})}}
		x := &session{space: &space{service: service}, req: mqtt.ConnectRequest{Wake: func() {}}}
		x.appending, x.stopAppending = context.WithCancel(t.Context())
		x.crossings = 1
		outcomes, began := make(chan error, 2), time.Now()
		x.forward(&crossing{message: &mqtt.Message{Topic: "a"}, done: func(err error) { outcomes <- err }})
		if err := <-outcomes; !willBeRepeated(err) || time.Since(began) != requestTimeout {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
		queue.taken[0].Publisher.Stored(0, nil)
		if len(outcomes) != 0 || x.crossings != 0 || x.err == nil {
			t.Errorf("%d more outcomes, %d crossings, and the session's error is %v", len(outcomes), x.crossings, x.err)
		}
	})
}
