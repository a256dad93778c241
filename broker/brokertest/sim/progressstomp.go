package sim

import (
	"context"
	"fmt"
	"net"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
)

const stompPort = 61613

// openSTOMP logs in under a client ID, which the prober's previous connection must have released. Each round trip is a
// transaction, because a broker does not read from a connection while it commits.
func (s site) openSTOMP(_ context.Context, socket net.Conn) (roundTrip, error) {
	conn, err := stomp.Connect(socket, "", "", s.name)
	return func(_ context.Context, body []byte) error {
		frames := []string{"BEGIN\ntransaction:t\n\n"}
		for i := range s.brokers {
			frames = append(frames, fmt.Sprintf("SEND\ntransaction:t\ndestination:stomp-%s-%d\n\n%x", s.name, i, body))
		}
		return conn.Request(append(frames, "COMMIT\ntransaction:t\n\n")...)
	}, err
}
