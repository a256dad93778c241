package activemq

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

const (
	saslHeader    = "AMQP\x03\x01\x00\x00"
	saslAnonymous = "\x00\x00\x00\x19\x02\x01\x00\x00\x00\x53\x41\xc0\x0c\x01\xa3\x09ANONYMOUS"
	amqpHeader    = "AMQP\x00\x01\x00\x00"
	amqpOpen      = "\x00\x53\x10"
	amqpClose     = "\x00\x53\x18\x45"
	// These are OpenWire's ShutdownInfo, and a command of an unknown type.
	openWireShutdown = "\x00\x00\x00\x06\x0b\x00\x00\x00\x00\x00"
	openWireUnknown  = "\x00\x00\x00\x01\xf0"
)

// lastBytes has what a client writes after its login, by listener and ending.
var lastBytes = map[[2]string]string{
	{"stomp", "orderly"}:      "DISCONNECT\nreceipt:r\n\n\x00",
	{"stomp", "unconfirmed"}:  "DISCONNECT\n\n\x00",
	{"stomp", "refused"}:      "UNSUBSCRIBE\nid:none\n\n\x00",
	{"stomp", "lost"}:         "SEND\n\n\x00",
	{"stomp", "malformed"}:    "NONSENSE\n\n\x00",
	{"openwire", "removed"}:   "",
	{"openwire", "orderly"}:   openWireShutdown,
	{"openwire", "malformed"}: openWireUnknown,
	{"amqp", "idle"}:          "",
	{"amqp", "orderly"}:       amqpFrame(amqpClose),
	{"amqp", "malformed"}:     amqpFrame("\x00\x53\x7f\xff"),
}

// amqpFrame encodes a short frame on channel 0.
func amqpFrame(body string) string {
	return string([]byte{0, 0, 0, byte(8 + len(body)), 2, 0, 0, 0}) + body
}

// end reports whether the server closes the socket of a client that leaves it open.
func (s *session) end(call harness.Call) []string {
	last, known := lastBytes[[2]string{call.Arg(0), call.Arg(1)}]
	if !known {
		return []string{"error " + errUnknown.Error()}
	}
	socket, err := new(net.Dialer).DialContext(call.Context, "tcp", s.server.Addr(call.Arg(0), 0))
	if err != nil {
		return []string{"error " + err.Error()}
	}
	var reader sync.WaitGroup
	defer reader.Wait()
	defer socket.Close()
	deadline, _ := call.Context.Deadline()
	_ = socket.SetDeadline(deadline) // the login reports a broken socket
	err = s.logIn(socket, call.Arg(0), call.Arg(1))
	if err == nil {
		_, err = io.WriteString(socket, last)
	}
	if err != nil {
		return []string{"error " + err.Error()}
	}
	var state atomic.Value
	state.Store("open")
	reader.Go(func() {
		_, _ = io.Copy(io.Discard, socket)
		state.Store("closed")
	})
	return call.Settle(func() []string { return []string{state.Load().(string)} })
}

// logIn also removes an OpenWire connection, which precedes its orderly end.
func (s *session) logIn(socket net.Conn, listener, ending string) error {
	id := s.namespace + listener + ending
	switch listener {
	case "stomp":
		_, err := stomp.Connect(socket, "", "", id)
		return err
	case "openwire":
		c, err := openwire.Connect(socket, "", "", id)
		if err != nil || ending == "malformed" {
			return err
		}
		return c.Disconnect()
	}
	return openAMQP(socket, id)
}

// openAMQP sends each part of the handshake when the server has answered the one before.
func openAMQP(socket net.Conn, id string) error {
	fields := string([]byte{0xc0, byte(len(id) + 3), 1, 0xa1, byte(len(id))}) + id
	for _, part := range []string{saslHeader, saslAnonymous, amqpHeader + amqpFrame(amqpOpen+fields)} {
		if _, err := io.WriteString(socket, part); err != nil {
			return err
		}
		if err := skipAMQPFrame(socket); err != nil {
			return err
		}
	}
	return nil
}

// skipAMQPFrame also skips a protocol header before the frame.
func skipAMQPFrame(in io.Reader) error {
	var head [8]byte
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return err
	}
	if string(head[:4]) == "AMQP" {
		return skipAMQPFrame(in)
	}
	_, err := io.CopyN(io.Discard, in, int64(binary.BigEndian.Uint32(head[:]))-int64(len(head)))
	return err
}
