package server

import (
	"net"

	"github.com/flotilla-log/flotilla/broker/internal/server/readiness"
)

// Some clients take the orderly close of a new connection for a misconfiguration of TLS or SASL, and do not retry. All
// retry after a reset, which discards nothing of value while the connection is new.

// ResetWhileNew makes a Server that stops or diverts its clients end the connection with a reset, until Establish.
func (c *Client) ResetWhileNew() { c.newOn.Store(c.server) }

// Establish ends the effect of ResetWhileNew. Call it before writing something that a reset must not discard.
func Establish(nc net.Conn) {
	if c := ownConn(nc); c != nil {
		c.newOn.Store(nil)
	}
}

// resetIfTurnedAway closes the socket itself, because the layers above it would announce an orderly close.
func (c *Conn) resetIfTurnedAway() {
	s := c.newOn.Load()
	if s != nil && (s.Stopping.Err() != nil || s.Diverted(c) != nil) {
		readiness.Reset(socketOf(c))
	}
}
