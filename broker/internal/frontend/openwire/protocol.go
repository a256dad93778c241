// Package openwire serves OpenWire, the protocol of ActiveMQ Classic's own clients, on the model of package jms.
//
// The client does much by itself. It redelivers after a rollback, decides when a message is poison, and with the
// failover transport replays its state on a new connection. File failover.go describes what that asks of the broker.
package openwire

import (
	"bufio"
	"fmt"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: "openwire", Title: "ActiveMQ (OpenWire)", Listener: "OPENWIRE", Audience: server.Leased,
	Start: func(front *server.Server, h server.Host) error {
		s := &listener{Server: jms.NewServer(front, h), name: fmt.Sprint("flotilla-", h.ID), release: h.Version}
		front.HandleTCP(s.serve)
		return nil
	},
}

type listener struct {
	*jms.Server
	name, release string
	watchers      sync.Map // *conn -> user name, for the connections that receive advisories
	temporaries   sync.Map // ownedTemporary -> user name
}

// frameMax leaves room for headers, and for text that is longer in Java's encoding.
func (s *listener) frameMax() int { return 2*s.MaxBody + 256<<10 }

// serve runs one JMS connection after another, because a client may remove its connection and keep the socket.
func (s *listener) serve(nc *server.Client) {
	sock := &socket{listener: s}
	sock.in = bufio.NewReaderSize(sock, 16<<10)
	for removal := newConn(sock, nc).serve(nil); removal != nil; {
		removal = newConn(sock, nc).serve(removal)
	}
}
