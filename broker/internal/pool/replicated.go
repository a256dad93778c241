package pool

import (
	"runtime"
	"sync"
	"weak"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Replicated is the memory of one kind of replicated state, over all replicas on a broker.
//
// A replica must apply every command, so it only counts. The leader enforces the limits: it reserves room before it
// proposes a command. The outcome of a command therefore depends on no broker's memory limit.
type Replicated struct {
	name    string
	limit   int64
	warning *Warning

	mu   sync.Mutex // also guards the Replicas
	heap tally
}

// NewReplicated returns a pool of limit bytes. With a limit of 0, only the limits of each partition apply.
func NewReplicated(name string, limit int64, logger hclog.Logger) *Replicated {
	return &Replicated{name: name, limit: limit, warning: NewWarning(logger, name)}
}

// Usage includes the reservations.
func (p *Replicated) Usage() Usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Usage{p.name, p.heap.Total(), p.limit}
}

// Size measures state in three ways.
type Size struct {
	// Items and Counted are what the partition's own limits count: groups or IDs, and bytes.
	Items, Counted int64
	// Heap estimates the real memory in bytes. Unlike Counted, it may differ between releases.
	Heap int64
}

// Minus returns the difference of two sizes.
func (s Size) Minus(o Size) Size {
	return Size{s.Items - o.Items, s.Counted - o.Counted, s.Heap - o.Heap}
}

// Replica is one state machine's part of a Replicated pool. A nil Replica counts nothing and has no limits.
type Replica struct {
	pool                 *Replicated
	itemsMax, countedMax int64
	items, counted       tally
	held                 map[tenancy.Key]Size // without the reservations
}

// Join adds a state machine to the pool. Its charge ends when the garbage collector frees it.
func Join[M any](p *Replicated, machine *M, itemsMax, countedMax int64) *Replica {
	r := &Replica{pool: p, itemsMax: itemsMax, countedMax: countedMax, held: map[tenancy.Key]Size{}}
	// The pool's logger may refer to the broker, so a strong reference to the pool could keep the machine alive.
	ref := weak.Make(p)
	runtime.AddCleanup(machine, func(held map[tenancy.Key]Size) {
		if p := ref.Value(); p != nil {
			(&Replica{pool: p, held: held}).Reset()
		}
	}, r.held)
	return r
}

// Add records that the item with a stored name has grown or shrunk.
func (r *Replica) Add(name string, change Size) {
	if r == nil || change == (Size{}) {
		return
	}
	k := tenancy.Of(name)
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	r.count(k, change)
	old := r.held[k]
	r.held[k] = Size{old.Items + change.Items, old.Counted + change.Counted, old.Heap + change.Heap}
}

// Reset takes back all that Add has recorded.
func (r *Replica) Reset() {
	if r == nil {
		return
	}
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	for k, size := range r.held {
		r.count(k, Size{}.Minus(size))
	}
	clear(r.held)
}

func (r *Replica) count(k tenancy.Key, change Size) {
	h := Holder[struct{}]{Tenant: k}
	r.items.Add(h, change.Items)
	r.counted.Add(h, change.Counted)
	r.pool.heap.Add(h, change.Heap)
}

// Filled returns the used part of the pool, or 0 if it has no limit.
func (r *Replica) Filled() float64 {
	if r == nil || r.pool.limit == 0 {
		return 0
	}
	return float64(r.pool.Usage().Used) / float64(r.pool.limit)
}

// newItemFactor takes the place of TenantFactor for new items. It is lower, so that the existing items of a tenant can
// still grow when its new ones are refused.
const newItemFactor = 7

// Reserve makes room for a command that adds bytes to an item, or creates it. The caller calls release once, when the
// command has been applied or has failed. CodeStorageFull, CodePolicyViolation.
func (r *Replica) Reserve(name string, bytes int64, creates bool) (release func(), err error) {
	if r == nil || bytes <= 0 {
		return func() {}, nil
	}
	p, k := r.pool, tenancy.Of(name)
	need, factor := Size{Counted: bytes, Heap: bytes}, int64(TenantFactor)
	if creates {
		need.Items, factor = 1, newItemFactor
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	const refusal = "%q: the tenant has used up its share of %s"
	switch {
	case creates && !r.items.fits(k, 1, r.itemsMax, TenantFactor):
		err = api.Errorf(api.CodePolicyViolation, refusal, name, "the coordinator partition's "+p.name)
	case !r.counted.fits(k, bytes, r.countedMax, factor):
		err = api.Errorf(api.CodeStorageFull, refusal, name, "the coordinator partition's memory for "+p.name)
	case !p.heap.fits(k, bytes, p.limit, factor):
		err = api.Errorf(api.CodeStorageFull, refusal, name, "the broker's memory for "+p.name)
	}
	if err != nil {
		p.warning.Log("tenant", k.Name(), "reason", err)
		return nil, err
	}
	r.count(k, need)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		r.count(k, Size{}.Minus(need))
	}, nil
}

// tally counts by tenant only, because replicated state outlives users and connections.
type tally struct{ Shares[struct{}] }

func (t *tally) fits(k tenancy.Key, n, limit, factor int64) bool {
	return limit == 0 || t.OfTenant(k)+n <= factor*(limit-t.Total()-n)
}
