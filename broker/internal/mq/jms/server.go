// Package jms is the messaging model that AMQP 1.0, STOMP and OpenWire share. It maps the destinations, messages,
// consumers and transactions of JMS, as ActiveMQ implements them, to package mq.
//
// A connection has the two goroutines of package pushconn. The reader is the protocol's own. Only the reader may call
// Read, Send, and the other methods that return an error or say so; they may block. The writer belongs to the Conn. It
// runs all callbacks, one at a time and in order, and sends what Write has collected. A protocol must not hold a lock
// that its callbacks take while it calls a method that may block.
package jms

import (
	"cmp"
	"time"

	"golang.org/x/time/rate"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// bodyMax is the limit of package mq on a message body.
const bodyMax = 16 << 20

// Server holds the connections of one listener.
type Server struct {
	*server.Server
	// MaxBody is the limit on a message body, in bytes.
	MaxBody int

	now   func() time.Time
	level func(feature.Level, api.Code) (feature.Level, error)

	unmatched rate.Sometimes // limits the warnings of WarnOfPartialAck
}

// NewServer returns a Server without connections.
func NewServer(front *server.Server, h server.Host) *Server {
	s := &Server{Server: front, MaxBody: min(cmp.Or(h.MaxMessageBytes, bodyMax), bodyMax), now: h.Now, level: h.Level,
		unmatched: rate.Sometimes{Interval: time.Minute}}
	if s.now == nil {
		s.now = time.Now
	}
	return s
}

// WarnOfPartialAck reports an acknowledgement that counts more messages than it could be applied to.
func (c *Conn) WarnOfPartialAck(counted, applied int) {
	c.server.unmatched.Do(func() {
		c.server.Logger.Warn("an acknowledgement does not match the delivered messages; some will be delivered again",
			"protocol", c.server.Name, "client", c.nc.RemoteAddr(), "counted", counted, "applied", applied)
	})
}
