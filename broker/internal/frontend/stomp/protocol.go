// Package stomp serves STOMP 1.0 to 1.2 over TCP and WebSocket, on the model of package jms. It follows ActiveMQ, and
// also knows RabbitMQ's destinations.
package stomp

import (
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/wsconn"
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: "stomp", Title: "STOMP", Listener: "STOMP", Audience: server.Leased,
	Flags: func(fs *pflag.FlagSet) { wsconn.OriginsFlag(fs, "stomp") },
	Start: start,
}

func start(front *server.Server, h server.Host) error {
	acceptor, err := wsconn.NewAcceptor(front, h, "v12.stomp", "v11.stomp", "v10.stomp", "stomp")
	if err != nil {
		return err
	}
	srv := jms.NewServer(front, h)
	acceptor.Text = true
	front.HandleTCP(func(nc *server.Client) {
		if stream, err := acceptor.Accept(nc); err == nil {
			defer stream.Finish()
			newConn(srv, srv.Accept(nc, stream), h.Now).serve()
		}
	})
	return nil
}
