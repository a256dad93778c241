package server

import (
	"cmp"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/rate"
)

const (
	// labelMax is how many bytes of a client's ID or software operators see.
	labelMax = 200
	// requestersMax is how many users of one connection are remembered.
	requestersMax = 32
)

// lastNumber is the number of the newest connection. It begins at the time of the start in microseconds, so that a
// restarted broker does not use a number again.
var lastNumber = func() *atomic.Uint64 {
	n := new(atomic.Uint64)
	n.Store(uint64(time.Now().UnixMicro()))
	return n
}()

// Introduction is what a protocol with a login per connection knows about its client.
type Introduction struct {
	// Protocol replaces the Server's name, unless it is empty.
	Protocol                    string
	ClientID, Software, Version string
	// Disconnect ends the connection, and tells the client the reason if the protocol can. It must not block. Any
	// goroutine may call it, also after the end.
	Disconnect func(reason string)
	// Overloaded replaces Disconnect when the broker is short of memory. Clients must take its error as retriable. It may
	// be nil.
	Overloaded func(reason string)
	// Waiting reports whether the client awaits an answer, or messages that come from the disk or from other brokers. Any
	// goroutine may call it. If it is nil, the client always counts as waiting.
	Waiting func() bool
}

// requester is who has sent a request in a protocol with a login per request. Its strings are labels.
type requester struct {
	user               api.Principal
	clientID, software string
}

// clientState is what operators see of a connection.
type clientState struct {
	// These never change.
	number         uint64
	listener, addr string
	since          time.Time

	traffic      rate.Meter // PublishedBytes are those received, and DeliveredBytes those sent
	introduction atomic.Pointer[Introduction]
	abort        atomic.Pointer[func(cause error)]
	webSocket    atomic.Bool
	ended        atomic.Bool // the connection is about to be closed, and is no longer listed
	last         atomic.Pointer[requester]

	mu          sync.Mutex
	requesters  []*requester // one for each user, the most recent last
	manyTenants bool
}

// Introduce describes the client of a Server's connection, and replaces an earlier description. The user is the one
// that AdmitTenant has accepted.
func Introduce(nc net.Conn, in Introduction) {
	if c := ownConn(nc); c != nil {
		c.client.introduction.Store(&in)
	}
}

// Withdraw undoes Introduce. A protocol calls it before it confirms a logout, which the socket may outlast.
func (c *Client) Withdraw() { c.client.introduction.Store(nil) }

// NoteWebSocket records that the client uses WebSocket.
func (c *Client) NoteWebSocket() { c.client.webSocket.Store(true) }

// NoteRequest records who has sent an authenticated request by HTTP or gRPC. It takes no lock and does not call
// software if the connection's previous request had the same user and client ID.
func NoteRequest(nc net.Conn, user api.Principal, clientID string, software func() string) {
	c := ownConn(nc)
	if c == nil {
		return
	}
	clientID = clientID[:min(len(clientID), labelMax)]
	if last := c.client.last.Load(); last != nil && last.user == user && last.clientID == clientID {
		return
	}
	r := &requester{user, strings.Clone(clientID), strings.Clone(Label(software()))}
	if displaced := c.client.addRequester(r); displaced != nil {
		c.conns.recent.add(c.describe(displaced, true), time.Now())
	}
}

// addRequester returns the requester that had to make room, or nil.
func (c *clientState) addRequester(r *requester) (displaced *requester) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.requesters) > 0 && tenancy.Of(c.requesters[0].user.Name) != tenancy.Of(r.user.Name) {
		c.manyTenants = true
	}
	c.requesters = slices.DeleteFunc(c.requesters, func(old *requester) bool { return old.user == r.user })
	if len(c.requesters) == requestersMax {
		displaced = c.requesters[0]
		c.requesters = slices.Delete(c.requesters, 0, 1)
	}
	c.requesters = append(c.requesters, r)
	c.last.Store(r)
	return displaced
}

// users appends the requesters to a list.
func (c *clientState) users(list []*requester) (_ []*requester, manyTenants bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append(list, c.requesters...), c.manyTenants
}

// Label shortens a text that a client has chosen, and makes it valid UTF-8.
func Label(s string) string { return strings.ToValidUTF8(s[:min(len(s), labelMax)], "") }

// Connection is one user of a connection, as operators see it.
type Connection struct {
	// Number identifies the connection within its broker.
	Number         uint64
	Protocol       string
	Listener, Addr string
	WebSocket      bool
	Encryption     Encryption
	// User is the zero value or api.Anonymous for an unauthenticated client.
	User               api.Principal
	ClientID, Software string
	// Closed is zero while the connection is open.
	Since, Closed time.Time
	// Shared says that the connection has served several users, and ManyTenants that they are of different tenants.
	Shared, ManyTenants bool
	In, Out             rate.Reading
}

// describe returns the connection as that of a requester. With nil, the client is that of Introduce and AdmitTenant.
func (c *Conn) describe(r *requester, shared bool) Connection {
	about := &c.client
	d := Connection{Number: about.number, Listener: about.listener, Addr: about.addr, Since: about.since,
		WebSocket: about.webSocket.Load(), Encryption: EncryptionOf(c), Shared: shared,
		In: about.traffic.ReadKind(rate.PublishedBytes), Out: about.traffic.ReadKind(rate.DeliveredBytes)}
	if r != nil {
		d.User, d.ClientID, d.Software = r.user, Label(r.clientID), r.software
		return d
	}
	if user := c.user.Load(); user != nil {
		d.User = *user
	}
	if in := about.introduction.Load(); in != nil {
		d.Protocol, d.ClientID = in.Protocol, Label(in.ClientID)
		d.Software = strings.TrimSpace(Label(in.Software) + " " + Label(in.Version))
	}
	return d
}

// eachUser calls f for each user of the connection, or once if it has none.
func (c *Conn) eachUser(f func(Connection)) {
	var room [requestersMax]*requester
	users, manyTenants := c.client.users(room[:0])
	if len(users) == 0 {
		f(c.describe(nil, false))
	}
	for _, r := range users {
		d := c.describe(r, len(users) > 1)
		d.ManyTenants = manyTenants
		f(d)
	}
}

// eachOpen calls f for the connections that have not ended.
func (cs *Conns) eachOpen(f func(*Conn)) {
	for _, value := range cs.byAddr.Range {
		if c := value.(*Conn); !c.client.ended.Load() {
			f(c)
		}
	}
}

// EachConnection calls f for each user of each open connection, and for the clients of HTTP and gRPC that have left
// recently. If number is not 0, it skips all other connections. It holds no lock while f runs.
func (s *Server) EachConnection(number uint64, f func(Connection)) {
	named := func(d Connection) {
		d.Protocol = cmp.Or(d.Protocol, s.Name)
		f(d)
	}
	s.Conns.eachOpen(func(c *Conn) {
		if number == 0 || c.client.number == number {
			c.eachUser(named)
		}
	})
	for _, d := range s.Conns.recent.list(time.Now()) {
		if number == 0 || d.Number == number {
			named(d)
		}
	}
}

// disconnectGrace is how long a protocol may take to end a connection before the socket is closed.
const disconnectGrace = 5 * time.Second

// Disconnect begins to close the connection with a number, if it is open. It does not block.
func (s *Server) Disconnect(number uint64, reason string) {
	s.Conns.eachOpen(func(c *Conn) {
		if c.client.number != number {
			return
		}
		var tell func(reason string)
		if in := c.client.introduction.Load(); in != nil {
			tell = in.Disconnect
		}
		c.disconnect(tell, reason)
	})
}

// disconnect does not block. tell may be nil.
func (c *Conn) disconnect(tell func(reason string), reason string) {
	c.client.ended.Store(true)
	var grace time.Duration
	if tell != nil {
		tell(reason)
		grace = disconnectGrace
	}
	time.AfterFunc(grace, func() { // closing TLS can wait for a stalled client
		_ = c.Close()
		if abort := c.client.abort.Load(); abort != nil {
			(*abort)(net.ErrClosed)
		}
	})
}

// OnDisconnect makes the Server call abort when it has disconnected the client. A protocol that is busy with a request
// does not read, so it would otherwise keep the client's names and messages until that request ends.
func (c *Client) OnDisconnect(abort func(cause error)) { c.client.abort.Store(&abort) }

// Clients lists the connections whose protocol has called Introduce.
func (s *Server) Clients() (all []ClientInfo) {
	s.Conns.eachOpen(func(c *Conn) {
		in := c.client.introduction.Load()
		if in == nil {
			return
		}
		info := ClientInfo{Addr: c.client.addr, Listener: c.client.listener, Since: c.client.since,
			ID: in.ClientID, Software: in.Software, Version: in.Version}
		if user := c.user.Load(); user != nil {
			info.Tenant = tenancy.Of(user.Name)
		}
		all = append(all, info)
	})
	return all
}
