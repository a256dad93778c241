package openwire

import (
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// objectsMax limits a connection's consumers, and its producers that have a window.
const objectsMax = 10_000

// objectBytes is what such a consumer or producer is charged. Each subscription of a consumer is charged too.
func objectBytes(id codec.ID) int { return 256 + len(id.Connection) }

var errNotOpen = jms.Errorf(jms.Invalid, "the client has not logged in")

// conn is one JMS connection.
type conn struct {
	*jms.Conn
	socket *socket

	// These belong to the reader.
	loggedIn, open bool
	faultTolerant  bool
	replaying      bool // the client may still be replaying its state
	windows        map[codec.ID]bool
	consumers      map[codec.ID]*consumer
	transactions   map[int64]*transaction
	temporaries    map[jms.Destination]struct{}
	farewell       []byte // replaces the ConnectionError that ends the connection

	// mu guards the following fields and the state of the consumers. It is never held during a call that may block.
	mu         sync.Mutex
	sequence   int64    // of the last dispatch
	alias      codec.ID // the producer in the message IDs that the broker makes up
	advisories advisories
	groups     map[uint64]struct{} // see opensGroup
	scratch    []byte
}

func newConn(s *socket, nc *server.Client) *conn {
	c := &conn{
		Conn: s.Accept(nc, nil), socket: s, windows: map[codec.ID]bool{}, consumers: map[codec.ID]*consumer{},
		transactions: map[int64]*transaction{}, temporaries: map[jms.Destination]struct{}{},
		// The client remembers its last sequence number across a failover, so the numbers should keep rising.
		sequence: time.Now().UnixMicro(),
		alias:    codec.ID{Type: codec.ProducerID, Connection: "ID:" + rand.Text()},
	}
	s.source = c.Conn
	return c
}

func (c *conn) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// serve returns the command that removed the connection, or nil if the socket must be closed. The next connection on
// the socket answers that command, so that the client gets the response after everything has been released.
func (c *conn) serve(previous *codec.RemoveInfo) (removal *codec.RemoveInfo) {
	defer c.close()
	var err error
	if previous == nil {
		c.offer()
		err = c.readCommand(c.negotiate)
	} else {
		c.respond(previous.Header, nil)
	}
	if err == nil {
		c.SetHeartbeat(c.socket.inactivity/3, c.encode(&codec.KeepAliveInfo{}), 2*c.socket.inactivity)
		c.AllowLateOpen()
	}
	for err == nil && removal == nil {
		err = c.readCommand(func(cmd codec.Command) error {
			if r, ok := cmd.(*codec.RemoveInfo); ok && r.ID.Type == codec.ConnectionID && c.open {
				removal = r
				return cmp.Or(c.remove(r), c.Flush())
			}
			return c.handle(cmd)
		})
	}
	if err == nil {
		return removal
	}
	c.Abort(err)
	if code := jms.CodeOf(err); c.farewell == nil && code != jms.Unavailable && code != jms.Internal {
		c.farewell = c.encode(&codec.ConnectionError{Exception: exception(err)})
	}
	return nil
}

func (c *conn) close() {
	c.stopAdvisories()
	for d := range c.temporaries {
		c.publishTemporary(d, true)
	}
	for _, k := range c.consumers {
		c.locked(k.endPull)
	}
	c.Close(c.farewell)
}

// handle carries out a command. An error ends the connection.
func (c *conn) handle(cmd codec.Command) error {
	if err := context.Cause(c.Context()); err != nil {
		return err
	}
	switch cmd := cmd.(type) {
	case *codec.ShutdownInfo:
		return io.EOF
	case *codec.ConnectionInfo:
		return c.logIn(cmd)
	case *codec.ConnectionControl:
		c.respond(cmd.Header, nil)
		return nil
	case *codec.KeepAliveInfo:
		if cmd.ResponseRequired {
			c.write(&codec.KeepAliveInfo{})
		}
		return nil
	}
	if !c.open {
		return errNotOpen
	}
	c.replaying = c.replaying && replayable(cmd)
	return c.execute(cmd)
}

func (c *conn) execute(cmd codec.Command) (err error) {
	switch cmd := cmd.(type) {
	case *codec.Message:
		c.send(cmd)
		return nil
	case *codec.MessageAck:
		if err = c.acknowledge(cmd); err == nil && cmd.ResponseRequired {
			h := cmd.Header
			c.AfterFlush(func(err error) { c.respond(h, err) })
			return nil
		}
	case *codec.SessionInfo: // a session is only a part of other IDs
	case *codec.Response: // see failover.go
	case *codec.ProducerInfo:
		err = c.addProducer(cmd)
	case *codec.ConsumerInfo:
		err = c.reportIfReplayed(c.addConsumer(cmd))
	case *codec.ConsumerControl:
		c.withConsumer(cmd.Consumer, func(k *consumer) { k.setPrefetch(cmd.Prefetch) })
	case *codec.MessagePull:
		c.withConsumer(cmd.Consumer, func(k *consumer) { k.pull(cmd.Timeout) })
	case *codec.TransactionInfo:
		err = c.transact(cmd)
	case *codec.DestinationInfo:
		err = c.reportIfReplayed(c.alterDestination(cmd))
	case *codec.RemoveSubscriptionInfo:
		err = c.Unsubscribe(cmd.Subscription, false)
	case *codec.RemoveInfo:
		err = c.remove(cmd)
	default:
		return jms.Errorf(jms.Invalid, "a client may not send this command")
	}
	c.respond(*cmd.Head(), err)
	return nil
}

func (c *conn) logIn(info *codec.ConnectionInfo) error {
	if c.open {
		c.respond(info.Header, jms.Errorf(jms.Invalid, "the connection is open already"))
		return nil
	}
	err := c.authenticate(info)
	if err == nil {
		err = c.Open(jms.Hello{
			Protocol: "OpenWire", ClientID: info.ClientID, Instance: info.ID.Connection,
			Software: c.socket.software, Version: c.socket.softwareVersion,
			Shared: generatedClientID(info),
		})
	}
	c.open, c.faultTolerant, c.replaying = err == nil, info.FaultTolerant, info.Reconnect
	switch code := jms.CodeOf(err); {
	case err == nil, code == jms.InvalidClientID && !info.Reconnect:
		c.respond(info.Header, err)
		return nil
	case code != jms.Unavailable:
		c.farewell = c.encode(&codec.ExceptionResponse{Request: info.CommandID, Exception: exception(err)})
	}
	return err
}

func (c *conn) authenticate(info *codec.ConnectionInfo) error {
	if c.loggedIn {
		return nil
	}
	if err := c.LogIn(info.User, info.Password); err != nil {
		return err
	}
	// The socket counts against the tenant of its first user.
	if c.socket.user = cmp.Or(c.socket.user, c.User()); c.socket.user != c.User() {
		return jms.Errorf(jms.Unauthenticated, "a connection cannot change its user")
	}
	c.loggedIn = true
	return nil
}

// generatedClientID reports whether the library has made up the client ID, which is then unique without a check. The
// IDs that one process generates differ only after their last hyphen.
func generatedClientID(info *codec.ConnectionInfo) bool {
	process := info.ID.Connection[:strings.LastIndexByte(info.ID.Connection, '-')+1]
	return strings.HasPrefix(process, "ID:") && strings.HasPrefix(info.ClientID, process)
}

// remove closes an object and everything in it.
func (c *conn) remove(r *codec.RemoveInfo) (err error) {
	within := func(id codec.ID) bool {
		return id == r.ID || r.ID.Type == codec.ConnectionID ||
			r.ID.Type == codec.SessionID && id.Session == r.ID.Session
	}
	if r.ID.Type == codec.ProducerID {
		c.removeProducer(r.ID)
		return nil
	}
	for id := range c.windows {
		if within(id) {
			c.removeProducer(id)
		}
	}
	if within(c.advisories.consumer) {
		c.stopAdvisories()
	}
	for id, k := range c.consumers {
		if within(id) {
			err = cmp.Or(err, k.close(r.LastDelivered))
		}
	}
	return err
}
