package pool

import (
	"context"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Ledger shares the memory of one partition's replicated state among tenants and users. The state consists of named
// items, such as groups. A Ledger is safe for concurrent use. A nil Ledger ignores Set.
//
// A replica must apply every command, so only the leader has a Ledger, and it reserves room before it proposes. The
// limit is per partition, because only then does one broker see all that counts against it.
//
//  1. An item belongs to the tenant in its name. Its growth during the term counts for the last user who asked for
//     room. Stored state names no user, so what a term inherits counts for its tenant alone.
//  2. An item keeps its recent peak as its charge. A group that rebalances thus gets back the room that it had.
//  3. A user's new items share only 7/8 of the limit, so that its existing ones can still grow.
//  4. A pool can be over its limit, for example after an upgrade. A reserve of half the limit then serves the users
//     that have grown little. One user may take an eighth of it and one tenant half. New items get half as much.
type Ledger struct {
	// Room is Total.StateRoom, or nil. When it is used up, only the reserve is left. It is set before any use.
	Room func() int64

	name         string
	limit, least int64
	warning      *Warning

	mu              sync.Mutex
	items           map[string]*item
	held, inherited Shares[struct{}] // by tenant
	grown           map[user]int64
}

// item has sizes in bytes.
type item struct {
	user           user
	size, reserved int64
	// peak is the most room that the item has had since the last Decay but one, and recent since the last Decay.
	peak, recent int64
	inherited    int64 // the part of peak that no user is known for
}

// charge counts a command twice between Set and its release. The peak does not keep that.
func (it *item) charge() int64 { return max(it.peak, it.size+it.reserved) }

// NewLedger returns a pool of limit bytes, in which each item counts as at least least bytes.
func NewLedger(name string, limit, least int64, warning *Warning) *Ledger {
	return &Ledger{name: name, limit: limit, least: least, warning: warning, items: map[string]*item{},
		grown: map[user]int64{}}
}

// Ceiling returns what a Ledger can grow to with its reserve. A state machine's own limit must not be lower, or one
// user could reach it for all.
func Ceiling[N int | int64](limit N) N { return limit + limit/2 }

// Usage includes the reservations.
func (l *Ledger) Usage() Usage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Usage{l.name, l.held.Total(), l.limit}
}

// Inherit records an item that is older than the Ledger.
func (l *Ledger) Inherit(name string, size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	it := l.get(name)
	it.size, it.inherited = size, max(size, l.least)
	l.put(name, it)
}

// Set records the size of an item after a command. A size of 0 removes the item.
func (l *Ledger) Set(name string, size int64) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	it := l.get(name)
	it.size = size
	l.put(name, it)
}

// Decay lowers each charge to the item's peak since the previous call.
func (l *Ledger) Decay() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, stored := range l.items {
		it := *stored
		it.peak, it.recent = it.recent, 0
		l.put(name, it)
	}
}

// Reserve makes room for a command that adds bytes to an item, or creates it. It charges the user of WithUser, or else
// the item's last one. The caller calls release once, when the command has been applied or has failed. CodeStorageFull.
func (l *Ledger) Reserve(ctx context.Context, name string, bytes int64) (release func(), err error) {
	if bytes <= 0 {
		return func() {}, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.get(name)
	it := before
	it.reserved += bytes
	it.recent = max(it.recent, it.size+it.reserved)
	grows := it.recent > it.peak
	if who, ok := UserOf(ctx); ok && grows {
		it.user.name = who
	}
	l.put(name, it)
	if whose := l.exceeded(it.user, it.size == 0); grows && whose != "" {
		l.put(name, before)
		l.warning.Log("tenant", it.user.tenant.Name(), "user", tenancy.LoginName(it.user.name), "share", whose)
		return nil, api.Errorf(api.CodeStorageFull, "%q: the %s has used up its share of the coordinator's memory for %s",
			name, whose, l.name)
	}
	return func() { l.release(name, bytes) }, nil
}

func (l *Ledger) release(name string, bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	it := l.get(name)
	it.reserved -= bytes
	l.put(name, it)
}

// exceeded returns who has more than its share: "user", "tenant" or "".
func (l *Ledger) exceeded(u user, creates bool) string {
	limit, usable, reserve := l.limit, l.limit, l.limit/2
	if creates {
		usable, reserve = limit-limit/8, reserve/2
	}
	total, tenant := l.held.Total(), l.held.OfTenant(u.tenant)
	if l.Room != nil {
		usable = total + min(usable-total, l.Room())
	}
	free := max(usable-total, reserve/2-tenant) // a small tenant does not depend on what the others leave
	switch {
	case l.grown[u] > max(UserFactor*free, reserve/8):
		return "user"
	case tenant > max(l.shareOf(u.tenant), l.inherited.OfTenant(u.tenant))+reserve/2,
		total > max(limit, l.inherited.Total())+reserve:
		return "tenant"
	}
	return ""
}

// shareOf returns what a tenant may hold of the room that the others leave.
func (l *Ledger) shareOf(k tenancy.Key) int64 {
	others := l.held.Total() - l.held.OfTenant(k)
	return (l.limit - others) / (TenantFactor + 1) * TenantFactor
}

// HasRoom reports whether a tenant can add bytes that are spread over its items. They must fit in its share, or in the
// part of the reserve that its new items get. It reserves nothing.
func (l *Ledger) HasRoom(k tenancy.Key, bytes int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	total, tenant, reserve := l.held.Total()+bytes, l.held.OfTenant(k)+bytes, l.limit/4
	inReserve := tenant <= reserve/2 && total <= l.limit+reserve
	inTotal := l.Room == nil || bytes+tenant/UserFactor <= l.Room()
	return bytes <= 0 || tenant <= l.shareOf(k) && inTotal || inReserve
}

// Crowds reports whether an item belongs to a large holder: its user has grown by an eighth of the limit, or its tenant
// has inherited a quarter. The latter holds for every inherited item of the tenant, whichever user created it.
func (l *Ledger) Crowds(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	it := l.get(name)
	return l.grown[it.user] > l.limit/8 || it.inherited > 0 && l.inherited.OfTenant(it.user.tenant) > l.limit/4
}

func (l *Ledger) get(name string) item {
	if it := l.items[name]; it != nil {
		return *it
	}
	return item{user: user{tenant: tenancy.Of(name)}}
}

// put stores an item, and brings its charge and the sums up to date.
func (l *Ledger) put(name string, it item) {
	stored := l.items[name]
	if stored != nil {
		l.count(stored, -1)
	}
	if it.size+it.reserved == 0 {
		delete(l.items, name)
		return
	}
	it.recent = max(it.recent, it.size, l.least)
	it.peak = max(it.peak, it.recent)
	it.inherited = min(it.inherited, it.peak)
	if stored == nil {
		stored = new(item)
		l.items[name] = stored
	}
	*stored = it
	l.count(stored, 1)
}

func (l *Ledger) count(it *item, sign int64) {
	h := Holder[struct{}]{Tenant: it.user.tenant}
	l.held.Add(h, sign*it.charge())
	l.inherited.Add(h, sign*it.inherited)
	addTo(l.grown, it.user, sign*(it.charge()-it.inherited))
}

type userKey struct{}

// WithUser names the user whom a Ledger charges for a call.
func WithUser(ctx context.Context, who api.Principal) context.Context {
	return context.WithValue(ctx, userKey{}, who.Name)
}

// UserOf returns the user of WithUser.
func UserOf(ctx context.Context) (name string, ok bool) {
	name, ok = ctx.Value(userKey{}).(string)
	return name, ok
}
