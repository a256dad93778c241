package rabbitmq

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

type connection struct {
	*amqp.Connection
	socket net.Conn
}

// brokerOf returns the number of the broker that a connection or a channel uses.
func brokerOf(name string) int { return int(cmp.Or(name, "a")[0] - 'a') }

func (s *session) connection(name string) (*connection, error) {
	if c := s.connections[name]; c != nil && !c.IsClosed() {
		return c, nil
	}
	socket, err := s.dial(s.server.Addr(amqpListener, brokerOf(name)))
	if err != nil {
		return nil, err
	}
	user, password := s.credentials()
	opened, err := amqp.Open(socket, amqp.Config{
		SASL:  []amqp.Authentication{&amqp.PlainAuth{Username: cmp.Or(s.user, user), Password: password}},
		Vhost: s.vhost, Locale: "en_US",
	})
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	blocked := opened.NotifyBlocked(make(chan amqp.Blocking, 1))
	go func() {
		for b := range blocked {
			s.inbox.add(name, fmt.Sprintf("blocked=%t %s", b.Active, b.Reason))
		}
	}()
	s.connections[name] = &connection{Connection: opened, socket: socket}
	return s.connections[name], nil
}

// disconnect is the verb "disconnect [abrupt=true]". An abrupt one closes the socket without connection.close.
func (s *session) disconnect(call harness.Call) []string {
	name := cmp.Or(call.Option("on"), "a")[:1]
	c := s.connections[name]
	if c == nil || c.IsClosed() {
		return nil
	}
	delete(s.connections, name)
	if call.Bool("abrupt") {
		_ = c.socket.Close()
	} else if err := c.Close(); err != nil {
		return []string{describeError(err)}
	}
	return nil
}

// describeServer is the verb "server". It reports what the handshake says.
func (s *session) describeServer(harness.Call) []string {
	c, err := s.connection("a")
	if err != nil {
		return []string{describeError(err)}
	}
	return []string{
		fmt.Sprintf("protocol=%d.%d locales=%v", c.Major, c.Minor, c.Locales),
		fmt.Sprintf("channels=%d frame=%d heartbeat=%v", c.Config.ChannelMax, c.Config.FrameSize, c.Config.Heartbeat),
		"capabilities=" + formatValue(c.Properties["capabilities"]),
	}
}

// channel is an open channel. The goroutines that it starts end when it closes.
type channel struct {
	*amqp.Channel
	session    *session
	connection *connection
	name       string
	closed     chan *amqp.Error
	returns    chan amqp.Return
	// confirming and transactional say which mode the server has accepted.
	confirming, transactional bool
	consumers                 map[string]*consumer
	failed                    bool // a step has closed it, or has reported its closing

	mu       sync.Mutex
	unacked  []amqp.Delivery
	received []amqp.Delivery
}

func (s *session) channel(name string) (*channel, error) {
	c, err := s.connection(name[:1])
	if err != nil {
		return nil, err
	}
	// A step reports the closing of its channel, even if the server has closed it before the step.
	if ch := s.channels[name]; ch != nil && ch.connection == c && !ch.failed {
		return ch, nil
	}
	opened, err := c.Channel()
	if err != nil {
		return nil, err
	}
	s.channels[name] = &channel{
		Channel: opened, session: s, connection: c, name: name, consumers: map[string]*consumer{},
		closed: opened.NotifyClose(make(chan *amqp.Error, 1)), returns: opened.NotifyReturn(make(chan amqp.Return, 100)),
	}
	return s.channels[name], nil
}

// failure returns the reason for which the server has closed the channel, or else err. It waits until the client has
// noticed whether the connection is closed too.
func (ch *channel) failure(err error) error {
	ch.failed = true
	select {
	case reason := <-ch.closed:
		if reason != nil {
			err = reason
		}
	case <-time.After(5 * time.Second):
	}
	if e, ok := errors.AsType[*amqp.Error](err); ok && !e.Recover {
		delete(ch.session.connections, ch.name[:1])
	}
	return err
}

// sync returns when the server has handled the channel's earlier methods.
func (ch *channel) sync() error { return ch.Flow(true) }

// flow is the verb "flow active=BOOL".
func (ch *channel) flow(call harness.Call) ([]string, error) {
	return nil, ch.Flow(call.Bool("active"))
}

// close is the verb "close".
func (ch *channel) close(harness.Call) ([]string, error) {
	if err := ch.sync(); err != nil {
		return nil, err
	}
	ch.failed = true
	return nil, ch.Close()
}
