package pubsub

import (
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: "pubsub", Title: "Pub/Sub", Listener: Listener,
	AddrUsage: "listen address for Google Pub/Sub clients; empty: disabled",
	Start: func(front *server.Server, h server.Host) error {
		front.Go(newServer(front, Options{Broker: h.Unchecked, Now: h.Now, Believed: h.Believed}).push)
		return nil
	},
}
