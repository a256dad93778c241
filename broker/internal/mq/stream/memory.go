package stream

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
)

const (
	// fetchBytes is what one fetch asks for. Each leader returns its first batch even if that is larger.
	fetchBytes = 256 << 10
	// A consumer decodes up to aheadBytes before it delivers them, and has up to windowBytes delivered and not written.
	aheadBytes  = 1 << 20
	windowBytes = 256 << 10
	// tightBytes replaces both while half of the budget is in use.
	tightBytes = 32 << 10
	// unsettledBytes is what a front end keeps of a written message until it is settled. While those of all consumers
	// exceed the budget of a broker with a memory limit, each consumer may have tightUnsettled. See consumer.extend.
	unsettledBytes = 256
	tightUnsettled = 100
	// aheadLifetime is how long a consumer that cannot deliver keeps what it has decoded.
	aheadLifetime = 5 * time.Second
	// consumerBytes is charged to the connection for a consumer's goroutine, and partitionBytes for each position.
	consumerBytes  = 16 << 10
	partitionBytes = 128
)

// memory is the budget of one broker's stream consumers. When it is used up, they decode only small messages, so
// stalled clients cannot stop all others. A larger message then needs mq.Consume.Reserve.
type memory struct {
	limit          int64
	claim          *pool.Claim
	unsettledClaim *pool.Claim
	used           atomic.Int64  // by messages that are decoded and not yet written
	unsettled      atomic.Int64  // the number of messages
	reads          chan struct{} // has an element for each fetch whose batches are in memory
}

func newMemory(broker int64, total *pool.Total) *memory {
	if broker <= 0 {
		broker = 4 << 30
	}
	limit := min(max(broker/32, 8<<20), 128<<20)
	m := &memory{limit: limit, reads: make(chan struct{}, limit/(2<<20))}
	m.claim = total.Join(pool.Buffer, m.used.Load)
	m.unsettledClaim = total.Join(pool.State, m.unsettledUsed)
	return m
}

func (m *memory) allowed() int64 { return m.claim.Limit(m.limit, m.used.Load()) }

func (m *memory) tight() bool { return m.used.Load() > m.allowed()/2 }

func (m *memory) full() bool { return m.used.Load() >= m.allowed() }

func (m *memory) unsettledUsed() int64 { return m.unsettled.Load() * unsettledBytes }

func (m *memory) tooManyUnsettled() bool {
	used := m.unsettledUsed()
	return used >= m.unsettledClaim.Limit(m.limit, used)
}

func (m *memory) window() int {
	if m.tight() {
		return tightBytes
	}
	return windowBytes
}

// Pools describes the budget.
func (s *Service) Pools() []pool.Usage {
	return []pool.Usage{{Name: "amqp_stream_messages", Used: s.memory.used.Load(), Limit: s.memory.limit},
		{Name: "amqp_stream_unsettled", Used: s.memory.unsettledUsed(), Limit: s.memory.limit}}
}

// gate is the memlimit.Gate of one fetch. A fetch that has read batches keeps its place in memory.reads until close.
type gate struct {
	memory *memory
	inside bool
}

func (g *gate) Enter(ctx context.Context, _ time.Duration) bool {
	if g.inside {
		return true
	}
	select {
	case g.memory.reads <- struct{}{}:
		g.inside = true
	case <-ctx.Done():
	}
	return g.inside
}

func (g *gate) Leave(bytes int64) {
	if bytes == 0 {
		g.close()
	}
}

func (g *gate) close() {
	if g.inside {
		<-g.memory.reads
		g.inside = false
	}
}
