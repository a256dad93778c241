package main

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/internal/pulsarwire"
)

var sized = pulsarwire.Sized

func (w *workload) dialPulsar(addr string) *pulsarwire.Conn {
	c := &pulsarwire.Conn{Timeout: attemptTimeout}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: attemptTimeout}, Config: w.serverTLS}
	c.Socket, c.Err = dialer.DialContext(w.ctx, "tcp", addr)
	c.Send(pulsarwire.Connect, pulsarwire.Fields{1: "soak", 3: appUser + ":" + w.password, 4: 20, 5: "basic"}, "")
	c.Await(pulsarwire.Connected)
	return c
}

// dialPulsarLeader looks a topic up through the load balancer.
func (w *workload) dialPulsarLeader(topic string) *pulsarwire.Conn {
	c := w.dialPulsar(w.pulsar.Addr())
	defer c.Close()
	c.Send(pulsarwire.Lookup, pulsarwire.Fields{1: topic, 2: 0}, "")
	found := c.Await(pulsarwire.LookupResponse)
	if addr, ok := strings.CutPrefix(found.Text(2), "pulsar+ssl://"); ok {
		return w.dialPulsar(addr)
	}
	return &pulsarwire.Conn{Err: cmp.Or(c.Err, fmt.Errorf("lookup: %v", found))}
}
