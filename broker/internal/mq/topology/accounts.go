package topology

import (
	"cmp"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

const statePool = "amqp_connection_state"

// accounts is the pool for what connections open: channels, sessions, links, consumers and transactions. No other
// mutex is taken while its own is held.
type accounts struct {
	limit   int64
	claim   *pool.Claim
	warning *pool.Warning

	mu     sync.Mutex
	shares mq.Shares
	open   map[mq.Owner]*account
}

type account struct {
	holder mq.Holder
	bytes  int64
}

// newAccounts takes the broker's memory limit, which may be 0.
func newAccounts(memory int64, warning *pool.Warning) *accounts {
	const share, least, withoutLimit = 16, 32 << 20, 8 << 30
	limit := max(cmp.Or(memory, withoutLimit)/share, least)
	return &accounts{limit: limit, warning: warning, open: map[mq.Owner]*account{}}
}

func (a *accounts) add(h mq.Holder) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.open[h.Connection] = &account{holder: h}
}

// remove takes back all that a connection has reserved.
func (a *accounts) remove(owner mq.Owner) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c := a.open[owner]; c != nil {
		a.shares.Add(c.holder, -c.bytes)
		delete(a.open, owner)
	}
}

func (a *accounts) usage() pool.Usage {
	a.mu.Lock()
	defer a.mu.Unlock()
	return pool.Usage{Name: statePool, Used: a.shares.Total(), Limit: a.limit}
}

// Reserve is mq.Connection.Reserve. An owner that is not an open connection is charged nothing.
func (t *Topology) Reserve(owner mq.Owner, bytes int) error {
	holder, exceeded := t.accounts.reserve(owner, int64(bytes))
	if exceeded == "" {
		return nil
	}
	return warn(t.accounts.warning, holder, mq.Refuse(mq.Full,
		"the %s has reached a limit: its share of the memory for channels, links, consumers and transactions", exceeded))
}

func (a *accounts) reserve(owner mq.Owner, bytes int64) (_ mq.Holder, exceeded string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c, free := a.open[owner], a.claim.Limit(a.limit, a.shares.Total())-a.shares.Total()
	if c == nil {
		return mq.Holder{}, ""
	}
	exceeded = a.shares.Exceeded(c.holder, bytes, free, free)
	if exceeded == "" {
		c.bytes += bytes
		a.shares.Add(c.holder, bytes)
	}
	return c.holder, exceeded
}

// Unreserve is mq.Connection.Unreserve.
func (t *Topology) Unreserve(owner mq.Owner, bytes int) {
	a := t.accounts
	a.mu.Lock()
	defer a.mu.Unlock()
	if c := a.open[owner]; c != nil {
		c.bytes -= int64(bytes)
		a.shares.Add(c.holder, -int64(bytes))
	}
}
