package jms

import "github.com/flotilla-log/flotilla/broker/api"

// AllowLateOpen lifts the deadline for Open, if the listener has no authentication and the client sends heartbeats.
// Some libraries log in only when the application first uses the connection. Only the reader may call it.
func (c *Conn) AllowLateOpen() {
	if principal, err := c.Transport(); err == nil && principal == api.Anonymous && c.socket.Silence() > 0 {
		c.nc.Known()
		c.socket.LiftDeadline()
	}
}
