// Package amqp serves AMQP 0-9-1, as RabbitMQ 4 implements it, on the interfaces of package mq. It passes AMQP 1.0
// clients to package amqp10.
//
// Each connection has the two goroutines of package pushconn. The reader carries out the methods of all channels in the
// order of their arrival. The writer sends what has collected in the outbox. Deliveries and confirms arrive on the
// broker's goroutines, which only add to the outbox and never wait for a client.
package amqp

import (
	"io"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: "amqp", Title: "AMQP 0-9-1 and 1.0", Listener: "AMQP", Audience: server.Leased,
	Start: func(front *server.Server, h server.Host) error {
		s := &listener{Server: front, maxBody: min(h.MaxMessageBytes, bodyMax), jms: jms.NewServer(front, h)}
		front.HandleTCP(s.serve)
		return nil
	},
}

// header091 is the protocol header of AMQP 0-9-1.
const header091 = "AMQP\x00\x00\x09\x01"

// bodyMax is RabbitMQ's default limit on a message body.
const bodyMax = 16 << 20

type listener struct {
	*server.Server
	maxBody int
	jms     *jms.Server // for AMQP 1.0
}

// serve selects the protocol version by the first eight bytes.
func (s *listener) serve(nc *server.Client) {
	var header [len(header091)]byte
	s.ReadWithin(nc, server.LoginTimeout)
	if _, err := io.ReadFull(nc.Conn, header[:]); err != nil {
		return
	}
	switch string(header[:]) {
	case header091, "AMQP\x01\x01\x00\x09": // some 0-9-1 clients send the header of 0-9
		newConn(s, nc).serve()
	case codec.AMQPHeader, codec.SASLHeader:
		amqp10.Serve(s.jms, nc, string(header[:]))
	default:
		_, _ = io.WriteString(nc, header091) // tells the client which version is supported
	}
}
