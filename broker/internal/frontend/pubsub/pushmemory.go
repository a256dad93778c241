package pubsub

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// pushMemoryDefault is the pool of a broker without a memory limit.
	pushMemoryDefault = 512 << 20
	// pushOverheadBytes is for the connection and the goroutines of one push.
	pushOverheadBytes = 32 << 10
)

// pushBytes counts a message three times: as a record, encoded, and in the request.
func pushBytes(memory *server.Budget, d *api.Delivery) int64 {
	return memory.Clamp(pushOverheadBytes + 3*int64(record.RecordSizeMax(d.Record)))
}

// share is the part of the pool that the subscription may fill. It has the share of a user of its tenant.
func (s *pushed) share() *server.Budget { return s.memory.ShareOf(api.Principal{Name: s.Subscription}) }

// admit takes memory for as many messages as fit, and returns the others to the subscription.
func (s *pushed) admit(ctx context.Context, memory *server.Budget, got []api.Delivery) (admitted []api.Delivery) {
	for i := range got {
		if err := memory.Reserve(ctx, pushBytes(memory, &got[i]), 0); err != nil {
			api.ReturnMessages(ctx, s.broker, s.QueueRef, got[i:])
			return got[:i]
		}
	}
	return got
}
