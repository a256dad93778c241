// Package mqtt serves MQTT 3.1.1 and 5 over TCP and WebSocket, on the sessions of broker/internal/mqtt.
//
// An idle connection has one goroutine, the reader, and one small buffer. Two more goroutines run only while there is
// work: one sends acknowledgements and the other deliveries. The broker's callbacks never wait for a client.
package mqtt

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/wsconn"
)

const (
	// packetMax limits PUBLISH, subscribeMax limits SUBSCRIBE and UNSUBSCRIBE, and controlMax limits other packets.
	packetMax    = 16 << 20
	subscribeMax = 1 << 20
	controlMax   = 128 << 10
	// operationTimeout is how long a request waits for the cluster.
	operationTimeout = 30 * time.Second
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: "mqtt", Title: "MQTT", Listener: "MQTT", Audience: server.Leased,
	Flags: func(fs *pflag.FlagSet) {
		fs.Uint32("mqtt-max-connections", 0, "limit on open MQTT connections; 0: the same as for other protocols")
		wsconn.OriginsFlag(fs, "mqtt")
	},
	Start: start,
}

type listener struct {
	*server.Server
	acceptor  *wsconn.Acceptor
	maxPacket int
}

func start(front *server.Server, h server.Host) error {
	acceptor, err := wsconn.NewAcceptor(front, h, "mqtt", "mqttv3.1")
	if err != nil {
		return err
	}
	connections, err := h.Flags.GetUint32("mqtt-max-connections")
	if err != nil {
		return err
	}
	if connections > 0 {
		front.Conns.SetLimit(int(connections), "mqtt-max-connections")
	}
	s := &listener{Server: front, acceptor: acceptor, maxPacket: min(h.MaxMessageBytes, packetMax)}
	front.HandleTCP(s.serve)
	return nil
}
