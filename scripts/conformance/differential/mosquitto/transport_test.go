package mosquitto

import (
	"errors"
	"io"
	"net"
	"strings"
	"syscall"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// dial opens the connection of the step connect. The package of Mosquitto is built without WebSocket, so Flotilla's
// answers over WebSocket are compared with Mosquitto's over TCP.
func (s *session) dial(call harness.Call, listener string) (net.Conn, error) {
	if call.Option("login") != "" {
		return s.dialSecured(call)
	}
	addr := s.server.Addr(listener, call.Int("broker", 0))
	if call.Bool("websocket") && !s.server.Real {
		return mqtt.NewWebsocket("ws://"+addr+"/mqtt", nil, cleanupTimeout, nil, nil)
	}
	return new(net.Dialer).DialContext(call.Context, "tcp", addr)
}

// closeWrite ends the client's side of the TCP connection.
func closeWrite(socket net.Conn) {
	if web, ok := socket.(interface{ NetConn() net.Conn }); ok {
		socket = web.NetConn()
	}
	_ = socket.(interface{ CloseWrite() error }).CloseWrite()
}

func closedByServer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) ||
		strings.Contains(err.Error(), "websocket: close 1000")
}
