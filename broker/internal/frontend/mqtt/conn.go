package mqtt

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/pushconn"
	"github.com/flotilla-log/flotilla/broker/internal/server/wsconn"
)

// conn is a connection. The reader waits for the tasks in finish. The lock order is subscribing, writing, mu. Neither
// the session nor the network is called while mu is held.
type conn struct {
	*pushconn.Conn
	server *listener
	nc     *server.Client
	stream *wsconn.Conn
	ctx    context.Context // of Conn

	// These do not change after CONNACK.
	peer
	broker       api.Broker
	session      mqtt.Session
	ownMaxPacket int            // the Maximum Packet Size in CONNACK; 0 before version 5, which has none
	counters     *mqtt.Counters // the connection's own until it has a session

	// These belong to the reader.
	in     input
	auth   authentication
	topics incomingAliases
	ending mqtt.Disconnect

	// This belongs to the task delivering.
	largeBatches bool // the server is limited, and the last batch was large

	subscribing sync.Mutex // keeps a subscription's messages behind its SUBACK
	writing     sync.Mutex
	writeErr    error // guarded by writing

	yielding atomic.Bool // another connection waits for the session
	tasks    sync.WaitGroup

	mu                        sync.Mutex
	serving                   bool // tasks may start
	acknowledging, delivering task
	acks                      acknowledgements
}

func (s *listener) serve(nc *server.Client) {
	stream, err := s.acceptor.Accept(nc)
	if err != nil {
		return
	}
	c := &conn{server: s, nc: nc, stream: stream, counters: &mqtt.Counters{}}
	c.Conn = pushconn.New(s.Server, nc,
		pushconn.Options{Stream: stream, ErrShutdown: errShutdown, ErrSessionOver: errSessionOver})
	c.ctx = c.Context()
	c.acknowledging.run, c.delivering.run = c.sendAcks, c.deliver
	defer func() { c.finish(err) }()
	// The reader may be blocked in a write, where it would not notice a takeover or a revoked login.
	reading, stopped := context.WithCancel(context.Background())
	defer stopped()
	defer context.AfterFunc(c.ctx, func() {
		keepOpen := c.CloseAfter(5 * pushconn.CloseTimeout)
		context.AfterFunc(reading, func() { keepOpen() })
	})()
	var p packet.Packet
	for err = c.connect(); err == nil; p = (packet.Packet{}) { // an idle connection keeps no packet
		if err = c.next(&p); err == nil {
			err = c.handle(&p)
		}
	}
}

func (c *conn) handle(p *packet.Packet) error {
	if c.SessionOver() {
		return errSessionOver
	}
	switch p.Type {
	case packet.Publish:
		return c.publish(p)
	case packet.PubRel:
		return c.release(p.ID)
	case packet.PubAck, packet.PubRec, packet.PubComp:
		return c.settle(p)
	case packet.Subscribe:
		return c.request("Subscribe", p, c.subscribe)
	case packet.Unsubscribe:
		return c.request("Unsubscribe", p, c.unsubscribe)
	case packet.PingReq:
		return c.send(&packet.Packet{Type: packet.PingResp})
	case packet.Auth:
		return c.reauthenticate(p)
	case packet.Disconnect:
		return c.disconnect(p)
	}
	return packet.ProtocolError.Errorf("unexpected %s", p.Type)
}

func (c *conn) disconnect(p *packet.Packet) error {
	if expiry, ok := p.Properties.Find(packet.SessionExpiry); ok {
		if !c.persistent && expiry.Number > 0 {
			return packet.ProtocolError.Errorf("DISCONNECT cannot extend a session whose expiry interval was 0")
		}
		c.ending.Expiry = &expiry.Number
	}
	c.ending.DiscardWill = p.Reason != packet.DisconnectWithWill // as in Mosquitto, also after an error
	return errDisconnected
}

func (c *conn) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// finish closes the session before the socket, so that a client that reconnects does not trigger its own will.
func (c *conn) finish(err error) {
	err = c.End(err)
	c.nc.Withdraw()
	c.releaseInput()
	c.in.discard()
	defer c.CloseAfter(2 * pushconn.CloseTimeout)()
	if c.session != nil {
		c.session.Close(c.ending)
		ctx, cancel := context.WithTimeout(c.server.Aborting, pushconn.CloseTimeout)
		defer cancel()
		_ = c.await(ctx, c.acks.complete) // each acknowledgement saves the client a duplicate
	}
	c.locked(func() { c.serving = false })
	c.tasks.Wait()
	if !errors.Is(err, errDisconnected) && !errors.Is(err, errLost) {
		c.sendRefusal(err)
	}
	c.stream.Finish()
}
