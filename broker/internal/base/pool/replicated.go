package pool

import (
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// refusalShownFor is how long Refusal reports the last one.
const refusalShownFor = 5 * time.Minute

// Replicated is a broker's pool for one kind of coordinator state. The Ledgers of all its replicas count towards it, so
// any partition can use the memory that the others leave. It is safe for concurrent use.
//
// The rules of a Ledger apply to the pool as a whole. What followers hold counts as inherited. Leaders on different
// brokers see each other's growth only when it is replicated, and each broker has a reserve of its own.
type Replicated struct {
	name, advice string
	size         func() int64
	warning      *Warning

	mu        sync.Mutex // also that of the Ledgers
	all       scope
	ledgers   map[*Ledger]struct{}
	refusals  int64
	refusedAt time.Time
	refusal   string
}

// NewReplicated returns a pool. size returns its bytes, and must not block. If size is nil, only the limits of the
// Ledgers apply. advice tells an operator how to free memory.
func NewReplicated(name, advice string, size func() int64, logger hclog.Logger) *Replicated {
	return &Replicated{name: name, advice: advice, size: size, warning: NewWarning(logger, name),
		ledgers: map[*Ledger]struct{}{}}
}

// Lead returns the Ledger of a leader, with the arguments of NewLedger. The caller must close it.
func (p *Replicated) Lead(limit, least int64) *Ledger {
	return p.open(&Ledger{own: scope{limit: limit, least: least}})
}

// Follow returns the Ledger of a follower, which only counts. The caller must close it. A nil pool returns nil.
func (p *Replicated) Follow(limit int64) *Ledger {
	if p == nil {
		return nil
	}
	return p.open(&Ledger{own: scope{limit: limit}, follows: true})
}

func (p *Replicated) open(l *Ledger) *Ledger {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.pool, l.items = p, map[string]*item{}
	p.ledgers[l] = struct{}{}
	return l
}

// Usage includes the followers. Its limit is at most the sum of the Ledgers' limits.
func (p *Replicated) Usage() Usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	u := Usage{Name: p.name, Used: p.all.held.Total()}
	for l := range p.ledgers {
		u.Limit += l.own.limit
	}
	if p.size != nil {
		u.Limit = min(u.Limit, p.size())
	}
	return u
}

// Refusals counts the requests that found no room.
func (p *Replicated) Refusals() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.refusals
}

// Refusal names the limit that has refused a request in the last five minutes, if any, and the way out.
func (p *Replicated) Refusal() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.refusedAt) > refusalShownFor {
		return ""
	}
	return p.refusal
}

// refuse records a refusal by a scope, and returns its reason. It needs mu.
func (p *Replicated) refuse(s *scope, whose string, room int64) string {
	of, advice := "the broker's memory", p.advice+", or raise --memory-limit"
	if s != &p.all {
		of, advice = "a coordinator partition's memory", p.advice
	}
	used := s.held.Total()
	limit := used + min(s.limit-used, max(room, 0))
	p.refusals++
	p.refusedAt = time.Now()
	p.refusal = fmt.Sprintf("the %s has used up its share of %s for %s (%d MiB): %s", whose, of, p.name, limit>>20, advice)
	return p.refusal
}
