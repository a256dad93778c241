package sim

import (
	"bufio"
	"context"
	"fmt"
	"net"
)

const stompPort = 61613

// openSTOMP logs in under a client ID, which the prober's previous connection must have released. Each round trip is a
// transaction, because a broker does not read from a connection while it commits.
func (s site) openSTOMP(_ context.Context, socket net.Conn) (roundTrip, error) {
	in := bufio.NewReader(socket)
	request := func(frames, answer string) error { return askSTOMP(socket, in, frames, answer) }
	commit := func(_ context.Context, body []byte) error {
		frames := "BEGIN\ntransaction:t\n\n\x00"
		for i := range s.brokers {
			frames += fmt.Sprintf("SEND\ntransaction:t\ndestination:stomp-%s-%d\n\n%x\x00", s.name, i, body)
		}
		return request(frames+"COMMIT\ntransaction:t\nreceipt:r\n\n\x00", "RECEIPT")
	}
	return commit, request("CONNECT\naccept-version:1.2\nclient-id:"+s.name+"\n\n\x00", "CONNECTED")
}
