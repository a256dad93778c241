package main

import (
	"context"
	"crypto/tls"
	"net"
	"strings"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
)

// stompClient is a connection through the load balancer, for one goroutine at a time.
type stompClient struct {
	*stomp.Conn
	w      *workload
	id     string
	socket net.Conn // nil: not connected
}

// do connects if necessary, and calls f. It closes the connection if f fails or ctx ends first.
func (c *stompClient) do(ctx context.Context, f func() error) (err error) {
	socket := c.socket
	if socket == nil {
		dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: attemptTimeout}, Config: c.w.serverTLS}
		if socket, err = dialer.DialContext(ctx, "tcp", c.w.stomp.Addr()); err != nil {
			return err
		}
	}
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	if c.socket == nil {
		c.socket = socket
		c.Conn, err = stomp.Connect(socket, appUser, c.w.password, c.id)
	}
	if err == nil {
		err = f()
	}
	if err == nil {
		return nil
	}
	if text := err.Error(); strings.Contains(text, appUser+" may not") || strings.Contains(text, "password is invalid") {
		c.w.violation("a permitted request was denied: %v", err)
	}
	_ = socket.Close()
	c.socket = nil
	return err
}
