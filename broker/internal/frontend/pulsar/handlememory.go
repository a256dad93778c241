package pulsar

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// What a producer or consumer is charged, in bytes. handleBytes covers its goroutine and its names. A reader also has a
// subscription of its own, with a dispatcher.
const (
	handleBytes   = 12 << 10
	propertyBytes = 96
	rangeBytes    = 32
)

// handleMemoryDefault is the pool of a broker without a memory limit.
const handleMemoryDefault = 2 << 30

var errHandleMemory = api.Errorf(api.CodeThrottled,
	"the user has used up its share of the broker's memory for Pulsar producers and consumers")

func propertiesBytes(properties []wire.Property) (n int) {
	for _, p := range properties {
		n += propertyBytes + len(p.Key) + len(p.Value)
	}
	return n
}

func producerBytes(r *wire.Producer) int { return handleBytes + propertiesBytes(r.Metadata) }

func consumerBytes(r *wire.Subscribe) int {
	n := handleBytes + propertiesBytes(r.Metadata) + propertiesBytes(r.Properties) + rangeBytes*len(r.KeyShared.Ranges)
	if !orTrue(r.Durable) {
		n += handleBytes
	}
	return n
}

// charge takes the memory of a producer or consumer from its user's share. It does not wait.
func (c *conn) charge(ctx context.Context, account *server.Account, bytes int) error {
	account.Budget = c.server.handleMemory.ShareOf(c.caller.Principal)
	if err := account.Reserve(ctx, int64(bytes), 0); err != nil {
		return errHandleMemory
	}
	return nil
}
