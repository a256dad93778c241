package kafka

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// Server is the Kafka front end of one broker. Serve runs it, once for each listener; Stop, called once, ends it.
//
// Each connection has three goroutines (see conn). Changes of topics may outlast their requests (see changeTopics).
// Stop waits for all of them.
type Server struct {
	front *server.Server
	opts  Options
	log   hclog.Logger

	// responses bounds the records in fetch responses that clients have not taken yet, in bytes.
	responses *server.Budget
	// unreadTimeout is how long a consumer may read nothing of a response with records.
	unreadTimeout time.Duration
	// sessions are the fetch sessions of all connections.
	sessions *sessionCache
	// shareSessions bounds the share sessions of all connections, in bytes.
	shareSessions *server.Budget
	// committers orders the offset commits of different connections.
	committers committers
	// uncharged counts the bytes of requests that wait in raiseCharge without a charge.
	uncharged atomic.Int64
	// tooLarge limits the warnings about sizes, because clients resend.
	tooLarge rate.Sometimes
	// stopping and aborting are those of front.
	stopping, aborting context.Context

	mu    sync.Mutex
	conns map[*conn]struct{}
}

// New makes a server that runs on its own, outside a broker.
func New(access api.Access, opts Options) *Server {
	return newServer(server.NewServer(server.Config{
		Name: Protocol.Name, Access: access, Logins: opts.Logins, OnRequest: opts.OnRequest, Logger: opts.Logger,
		Panics: opts.Panics, MaxConnections: orDefault(opts.MaxConnections, 10_000),
		Memory: server.NewBudget(opts.withDefaults().MaxRequestBytes),
	}), opts)
}

func newServer(front *server.Server, opts Options) *Server {
	unreadTimeout := orDefault(opts.StallTimeout, server.IdleTimeout)
	opts = opts.withDefaults()
	s := &Server{
		front: front, opts: opts, log: front.Logger, stopping: front.Stopping, aborting: front.Aborting,
		responses: front.NewPool("responses", opts.MaxResponseBytes), conns: map[*conn]struct{}{},
		unreadTimeout: unreadTimeout,
		tooLarge:      rate.Sometimes{Interval: 10 * time.Minute},
		sessions:      newSessionCache(opts.MaxFetchSessions, opts.MaxFetchSessionBytes),
		shareSessions: front.NewStatePool("share_sessions", opts.MaxFetchSessionBytes),
	}
	front.Pools = append(front.Pools, s.sessions.watch(front.Name+"_fetch_sessions", s.log))
	front.HandleTCP(s.serveConn)
	return s
}

func (s *Server) serveConn(client *server.Client) {
	client.ResetWhileNew()
	c := newConn(s, client.Listener, client.Conn)
	s.mu.Lock()
	s.conns[c] = struct{}{}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, c)
	}()
	c.describe()
	c.run()
}

// Serve accepts connections on l until Stop, and then returns nil. It may be called for several listeners. name is that
// of the listener: its clients are told the addresses that the other brokers have under the same name.
func (s *Server) Serve(name string, l net.Listener) error { return s.front.Serve(name, l) }

// Stop ends the requests that wait for an event, lets others finish until ctx is done, and closes all connections.
func (s *Server) Stop(ctx context.Context) { s.front.Stop(ctx) }

// Connections is how many connections are open.
func (s *Server) Connections() int { return s.front.Conns.Len() }

// Client is a connection as operators see it.
type Client struct {
	Addr string
	// Listener is the name of the listener that the client connected to.
	Listener string
	// ID is the client ID of its last request.
	ID string
	// Software and Version are what the client said about itself, if anything.
	Software, Version string
	Since             time.Time
}

// Clients lists the connections, by address.
func (s *Server) Clients() []Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]Client, 0, len(s.conns))
	for c := range s.conns {
		out = append(out, c.client())
	}
	slices.SortFunc(out, func(a, b Client) int {
		if a.Addr < b.Addr {
			return -1
		}
		return 1
	})
	return out
}
