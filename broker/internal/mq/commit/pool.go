package commit

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
)

// poolSize bounds the commits that a broker runs at once, and so its transactional IDs.
const poolSize = 256

// producer is the identity of one commit at a time. Each commit has its own epoch, so its sequence numbers begin at 0
// in every queue, and late requests of earlier commits are refused.
type producer struct {
	ref      api.TransactionRef
	timeout  time.Duration // that the coordinator knows; 0: ref.Producer is not valid
	onePhase idempotent.Producer
}

// pool reuses the producer that was returned last, so a broker registers only as many IDs as it needs.
type pool struct {
	available *semaphore.Weighted

	mu   sync.Mutex
	free []*producer
}

func newPool(id func(n int) string) *pool {
	p := &pool{available: semaphore.NewWeighted(poolSize)}
	for i := poolSize; i > 0; i-- {
		p.free = append(p.free, &producer{ref: api.TransactionRef{TransactionalID: id(i)}})
	}
	return p
}

func (p *pool) take(ctx context.Context) (*producer, error) {
	if err := p.available.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.free[len(p.free)-1]
	p.free = p.free[:len(p.free)-1]
	return last, nil
}

// put returns a producer. One that has failed is used last: its coordinator may be down, or waiting for a queue.
func (p *pool) put(x *producer, failed bool) {
	defer p.available.Release(1)
	p.mu.Lock()
	defer p.mu.Unlock()
	if failed {
		p.free = slices.Insert(p.free, 0, x)
	} else {
		p.free = append(p.free, x)
	}
}
