package keyservice

import (
	"context"
	"maps"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
)

const (
	// producersMax bounds this broker's appends in flight to one partition, and so its entries in the partition's
	// table of producers.
	producersMax = 1024
	// poolsMax is the number of partitions at which the idle ones are forgotten.
	poolsMax = 1 << 16
)

// producers lends out producer IDs. An ID has one append in flight, so a conflict or a slow lookup delays no other key.
// Each append has a new epoch and sequence number 0, so nothing depends on the outcome of the previous one.
type producers struct {
	mu    sync.Mutex
	pools map[api.PartitionID]pool
}

type pool struct {
	idle []api.ProducerID
	lent int
}

// take returns a producer, which the caller releases.
func (p *producers) take(ctx context.Context, id api.PartitionID, log Log) (api.ProducerID, error) {
	producer, err := p.reserve(id)
	if err != nil || producer.ID != 0 {
		return producer, err
	}
	if producer, err = idempotent.NewID(ctx, log); err != nil {
		p.release(id, api.ProducerID{}, err)
		return producer, api.Errorf(api.CodeLeaderNotAvailable, "the records were not stored: %w", err)
	}
	return producer, nil
}

// reserve returns the zero producer if none is idle.
func (p *producers) reserve(id api.PartitionID) (producer api.ProducerID, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pools == nil {
		p.pools = map[api.PartitionID]pool{}
	} else if len(p.pools) >= poolsMax {
		maps.DeleteFunc(p.pools, func(_ api.PartitionID, x pool) bool { return x.lent == 0 })
	}
	x := p.pools[id]
	if x.lent == producersMax {
		return producer, api.Errorf(api.CodeThrottled, "%d conditional appends to the partition are in flight", x.lent)
	}
	if n := len(x.idle); n > 0 {
		producer, x.idle = x.idle[n-1], x.idle[:n-1]
	}
	x.lent++
	p.pools[id] = x
	return producer, nil
}

func (p *producers) release(id api.PartitionID, producer api.ProducerID, outcome error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := p.pools[id]
	if next := idempotent.NextEpoch(producer); next.ID != 0 && api.CodeOf(outcome) != api.CodeProducerFenced {
		x.idle = append(x.idle, next)
	}
	x.lent--
	p.pools[id] = x
}
