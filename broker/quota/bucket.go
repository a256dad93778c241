package quota

import (
	"hash/maphash"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const (
	// saved is how much may be used at once after a pause: what the quota gives in this time, as with Kafka's ten
	// samples of a second.
	saved = 10 * time.Second
	// bucketsMax bounds the buckets of client IDs and addresses. A user may have 7/8 of what others leave, and its further
	// client IDs use one bucket together. Addresses beyond that share are not throttled.
	bucketsMax = 100_000
	// bucketBytes is what a bucket takes on the heap, with its key.
	bucketBytes = 128
	// sweepPause keeps a full table from being swept for each new client ID.
	sweepPause = time.Second
	// costMax bounds what a single use can cost.
	costMax = 1000 * time.Hour
)

// bucket is a token bucket for one share. It can be overdrawn, and taking from it never waits. It is kept as one time:
// when the quota will have made up for all that was used.
type bucket struct{ due atomic.Int64 } // ns since the start of its table

// debt is how long it takes from now until the bucket is not overdrawn any more.
func (b *bucket) debt(now int64) time.Duration { return time.Duration(max(b.due.Load()-now, 0)) }

// spend takes what the quota gives in the time of cost. With strict, nothing is taken from a bucket that is overdrawn,
// and ok is false.
func (b *bucket) spend(now int64, cost time.Duration, strict bool) (ok bool) {
	for {
		due := b.due.Load()
		if strict && due > now {
			return false
		}
		if b.due.CompareAndSwap(due, max(due, now-int64(saved))+int64(cost)) {
			return true
		}
	}
}

// cost is how long the quota takes to give n.
func (s *share) cost(n float64) time.Duration {
	return time.Duration(min(math.Round(n/s.rate*float64(time.Second)), float64(costMax)))
}

// buckets are those of all shares that were used lately. A quota that is altered begins with a new one.
type buckets struct {
	began time.Time
	seed  maphash.Seed
	full  atomic.Pointer[pool.Warning]

	mu      sync.RWMutex
	byShare map[bucketKey]*bucket
	counts  map[holder]int
	sweepAt int   // the number of buckets at which to sweep
	swept   int64 // when the last sweep was
}

// bucketKey is a share with a hash in the place of the client ID, which may be long. The hash of no ID is 0.
type bucketKey struct {
	holder
	limit  string
	rate   float64
	client uint64
}

// holder is a user, or all users of a tenant that share the quotas of their client IDs.
type holder struct {
	tenant tenancy.Key
	user   string
}

// addresses is the holder of the connection rates. No tenant has this key.
var addresses = holder{tenant: "@"}

func newBuckets() *buckets {
	return &buckets{began: time.Now(), seed: maphash.MakeSeed(), byShare: map[bucketKey]*bucket{},
		counts: map[holder]int{}, sweepAt: 1024}
}

func (t *buckets) keyOf(s share) bucketKey {
	k := bucketKey{holder: holder{s.tenant, s.user}, limit: s.limit, rate: s.rate}
	if s.limit == api.ConnectionRate {
		k.holder = addresses
	}
	if s.client != "" {
		k.client = maphash.String(t.seed, s.client)
	}
	return k
}

func (t *buckets) now() int64 { return int64(time.Since(t.began)) }

func (t *buckets) of(s share) *bucket {
	k := t.keyOf(s)
	if b := t.find(k); b != nil {
		return b
	}
	return t.add(k)
}

func (t *buckets) find(k bucketKey) *bucket {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byShare[k]
}

func (t *buckets) add(k bucketKey) *bucket {
	t.mu.Lock()
	defer t.mu.Unlock()
	due := len(t.byShare) >= t.sweepAt || !t.hasRoom(k.holder)
	if due && t.now()-t.swept >= int64(sweepPause) {
		t.sweep()
	}
	if t.byShare[k] == nil && !t.hasRoom(k.holder) {
		if k.holder == addresses {
			t.full.Load().Log("share", "addresses")
			return t.fresh()
		}
		t.full.Load().Log("tenant", k.tenant.Name(), "user", tenancy.LoginName(k.user))
		k.client = 0
	}
	if t.byShare[k] == nil {
		t.byShare[k] = t.fresh()
		t.counts[k.holder]++
	}
	return t.byShare[k]
}

// LogTo makes the Quotas warn when a client ID or an address gets no bucket of its own. name is the pool's in the log.
func (q *Quotas) LogTo(logger hclog.Logger, name string) {
	q.buckets.full.Store(pool.NewWarning(logger, name))
}

// Memory returns the bytes of the buckets, and their limit.
func (q *Quotas) Memory() (used, limit int64) {
	q.buckets.mu.RLock()
	defer q.buckets.mu.RUnlock()
	return bucketBytes * int64(len(q.buckets.byShare)), bucketBytes * bucketsMax
}

func (t *buckets) hasRoom(h holder) bool {
	return t.counts[h] < pool.UserFactor*(bucketsMax-len(t.byShare))
}

func (t *buckets) fresh() *bucket {
	b := &bucket{}
	b.due.Store(t.now() - int64(saved))
	return b
}

// sweep forgets the buckets that are full: new ones are the same. Held: mu.
func (t *buckets) sweep() {
	t.swept = t.now()
	clear(t.counts)
	for k, b := range t.byShare {
		if b.due.Load() <= t.swept-int64(saved) {
			delete(t.byShare, k)
		} else {
			t.counts[k.holder]++
		}
	}
	t.sweepAt = min(max(1024, 2*len(t.byShare)), bucketsMax)
}
