package pubsub

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// pushMemoryDefault is the pool of a broker without a memory limit.
	pushMemoryDefault = 512 << 20
	// pushOverheadBytes is for the connection and the goroutines of one push.
	pushOverheadBytes = 32 << 10
	// attributeBytes is for the map entries of one attribute.
	attributeBytes = 256
	// spareWait is how long a message waits for the spare place. It is short, because the message is locked meanwhile.
	spareWait = time.Second
)

// pushBytes counts a message three times: as a record, encoded, and in the request. Attributes count twice as much,
// because JSON has escapes of six bytes.
func pushBytes(memory *server.Budget, d *api.Delivery) int64 {
	bytes := pushOverheadBytes + 3*record.RecordSizeMax(d.Record)
	for _, h := range d.Headers {
		bytes += attributeBytes + 3*(len(h.Key)+len(h.Value))
	}
	return memory.Clamp(int64(bytes))
}

// share is the part of the pool that the subscription may fill. It has the share of a user of its tenant.
func (s *pushed) share() *server.Budget { return s.memory.ShareOf(api.Principal{Name: s.Subscription}) }

// admittedPush is a message that has memory until release is called.
type admittedPush struct {
	*api.Delivery
	release func()
}

// admit takes memory for as many messages as fit, and returns the others to the subscription. idle says that the
// subscription has no push under way.
//
// Slow endpoints can keep the pool too full for a large message. An idle subscription may then push one message from
// the broker's spare place. Waiting for the pool instead would hold up the small messages of all tenants.
func (s *pushed) admit(ctx context.Context, got []api.Delivery, idle bool) (admitted []admittedPush) {
	memory := s.share()
	for i := range got {
		from, n := memory, pushBytes(memory, &got[i])
		err := from.Reserve(ctx, n, 0)
		if err != nil && idle && i == 0 {
			from, n = s.spare, 1
			err = from.Reserve(ctx, n, spareWait)
		}
		if err != nil {
			api.ReturnMessages(ctx, s.broker, s.QueueRef, got[i:])
			break
		}
		admitted = append(admitted, admittedPush{&got[i], func() { from.Release(n) }})
	}
	return admitted
}
