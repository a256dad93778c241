package pubsub

import (
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
)

// Protocol is the entry for the registry.
var Protocol = &frontend.Protocol{
	Name: "pubsub", Title: "Pub/Sub", Listener: Listener,
	AddrUsage: "listen address for Google Pub/Sub clients; empty: disabled",
	Start: func(front *frontend.Server, h frontend.Host) error {
		front.Go(newServer(front, Options{Broker: h.Unchecked, Now: h.Now, Believed: h.Believed}).push)
		return nil
	},
}
