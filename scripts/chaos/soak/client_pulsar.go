package main

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"strings"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
)

func pulsarLogin(user, password string) *pulsar.Connect {
	return &pulsar.Connect{ClientVersion: "soak", ProtocolVersion: 20, AuthMethod: "basic",
		AuthData: []byte(user + ":" + password)}
}

func (w *workload) dialPulsar(addr string) *pulsar.Conn {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: attemptTimeout}, Config: w.serverTLS}
	socket, err := dialer.DialContext(w.ctx, "tcp", addr)
	if err != nil {
		return &pulsar.Conn{Err: err}
	}
	c := pulsar.New(socket, attemptTimeout)
	pulsar.Ask[pulsar.Connected](c, pulsarLogin(appUser, w.password))
	return c
}

// dialPulsarLeader looks a topic up through the load balancer.
func (w *workload) dialPulsarLeader(topic string) *pulsar.Conn {
	c := w.dialPulsar(w.pulsar.Addr())
	defer c.Close()
	found := pulsar.Ask[pulsar.LookupResponse](c, &pulsar.Lookup{Topic: topic})
	if addr, ok := strings.CutPrefix(found.TLSURL, "pulsar+ssl://"); ok {
		return w.dialPulsar(addr)
	}
	return &pulsar.Conn{Err: cmp.Or(c.Err, fmt.Errorf("lookup: %+v", found))}
}
