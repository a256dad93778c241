package server

import (
	"container/list"
	"maps"
	"net"
	"sync"
	"weak"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// idleSharesMax is how many shares of users are added before the idle ones are retired. Certificates and tokens can
// name any number of users.
const idleSharesMax = 4096

// budgetShares is what a Budget has in common with the shares of its tenants and users.
type budgetShares struct {
	whole   *Budget
	warning *pool.Warning
	claim   *pool.Claim
	// countsUnread says that Budget.unread is kept.
	countsUnread bool
	usesFree     bool // see UseFreeMemory

	mu      sync.Mutex
	tenants map[tenancy.Key]*Budget
	users   map[string]*Budget
	// retired has the shares that were idle. An open connection may still point to one, and use it at any time. So a
	// share stays its user's until the garbage collector has found it unreachable.
	retired map[string]weak.Pointer[Budget]
	added   int

	queued    map[*Budget]struct{} // the levels that have waiters
	transfers list.List            // of *transfer, the oldest first
	checking  bool                 // a timer will call check
}

func (s *budgetShares) retireIdle() {
	maps.DeleteFunc(s.retired, func(_ string, share weak.Pointer[Budget]) bool { return share.Value() == nil })
	for name, share := range s.users {
		if share.used.Load() == 0 {
			s.retired[name] = weak.Make(share)
			delete(s.users, name)
		}
	}
}

// identified reports whether shares apply to a client. On an unsecured cluster, all clients are the same.
func identified(who api.Principal) bool { return who != api.Anonymous && who != api.Principal{} }

// ShareOf returns the part of the Budget that a user may fill: 7/8, within its tenant's 15/16. A user that is at its
// share waits in its own line, so others pass it. Bytes must be released to the Budget that they were taken from.
func (b *Budget) ShareOf(who api.Principal) *Budget {
	s := b.shares
	if !identified(who) {
		return s.whole
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if share := s.users[who.Name]; share != nil {
		return share
	}
	s.added++
	if s.added%idleSharesMax == 0 {
		s.retireIdle()
	}
	share := s.retired[who.Name].Value()
	if share == nil {
		share = s.newShare(who)
	}
	delete(s.retired, who.Name)
	s.users[who.Name] = share
	return share
}

func (s *budgetShares) newShare(who api.Principal) *Budget {
	k := tenancy.Of(who.Name)
	if s.tenants[k] == nil {
		s.tenants[k] = s.whole.divide(pool.TenantFactor)
	}
	share := s.tenants[k].divide(pool.UserFactor)
	share.user = tenancy.LoginName(who.Name)
	return share
}

func (b *Budget) divide(factor int64) *Budget {
	return &Budget{size: shareOf(b.shares.whole.size, factor), factor: factor, shares: b.shares, parent: b}
}

// shareOf returns the part of a whole that is factor times the rest.
func shareOf(whole, factor int64) int64 { return whole - whole/(factor+1) }

// For returns the share of the user who has last authenticated on a connection.
func (b *Budget) For(nc net.Conn) *Budget { return b.ShareOf(userOf(nc)) }

func userOf(nc net.Conn) api.Principal {
	c := ownConn(nc)
	if c == nil {
		return api.Principal{}
	}
	if who := c.user.Load(); who != nil {
		return *who
	}
	session, _ := c.Session() // after a failed handshake, there is no user
	return session.Principal
}

// UseShareOf moves an Account that holds nothing to the share of a connection's user. It is not safe for concurrent
// use.
func (a *Account) UseShareOf(nc net.Conn) {
	if a.Held() == 0 {
		a.Budget = a.Budget.For(nc)
	}
}
