package charges

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
)

// peer keeps no state for what it opens, so only the broker's memory grows.
type peer struct {
	*fixture
	conn net.Conn
	in   *bufio.Reader

	// Each of these is set by a login with its protocol.
	stomp    *stomp.Conn
	openWire *openwire.Conn
}

func (f *fixture) dial(listener string) *peer {
	conn, err := net.Dial("tcp", f.cluster.Broker(1).Addr(listener))
	f.must(err)
	f.Cleanup(func() { _ = conn.Close() })
	f.must(conn.SetDeadline(time.Now().Add(brokertest.Patience)))
	return &peer{fixture: f, conn: conn, in: bufio.NewReader(conn)}
}

func (p *peer) write(text string) { p.must(errorOf(io.WriteString(p.conn, text))) }

// method sends a method of AMQP 0-9-1.
func (p *peer) method(channel int, class, id byte, arguments string) {
	frame := binary.BigEndian.AppendUint16([]byte{1}, uint16(channel))
	frame = binary.BigEndian.AppendUint32(frame, uint32(4+len(arguments)))
	p.write(string(append(frame, 0, class, 0, id)) + arguments + "\xce")
}

func (p *peer) expectMethod(class, id byte) {
	p.Helper()
	head := make([]byte, 7)
	p.must(errorOf(io.ReadFull(p.in, head)))
	payload := make([]byte, binary.BigEndian.Uint32(head[3:])+1)
	p.must(errorOf(io.ReadFull(p.in, payload)))
	if payload[1] != class || payload[3] != id {
		p.Fatalf("got %q, want method %d.%d", payload, class, id)
	}
}

func (f *fixture) dialAMQP() *peer {
	p := f.dial("amqp")
	p.write("AMQP\x00\x00\x09\x01")
	p.expectMethod(10, 10)
	p.method(0, 10, 11, "\x00\x00\x00\x00\x05PLAIN\x00\x00\x00\x04\x00a\x00b\x05en_US")
	p.expectMethod(10, 30)
	p.method(0, 10, 31, strings.Repeat("\x00", 8))
	p.method(0, 10, 40, "\x01/\x00\x00")
	p.expectMethod(10, 41)
	return p
}

// perform sends a frame of AMQP 1.0, and waits for the broker's frame of the same kind.
func (p *peer) perform(channel int, d codec.Descriptor, fields ...any) {
	p.Helper()
	p.write(string(codec.AppendFrame(nil, uint16(channel), 0, d, fields...)))
	for {
		frame, err := codec.ReadFrame(p.in, 1<<20, func(int) error { return nil })
		p.must(err)
		if frame.Kind == d {
			return
		}
		if frame.Kind != codec.Flow {
			p.Fatalf("got the performative %#x, want %#x", frame.Kind, d)
		}
	}
}

const zero = uint32(0)

func (f *fixture) dialAMQP10() *peer {
	p := f.dial("amqp")
	p.write(codec.AMQPHeader)
	p.must(errorOf(p.in.Discard(len(codec.AMQPHeader))))
	p.perform(0, codec.Open, "client")
	p.perform(0, codec.Begin, nil, zero, zero, zero)
	return p
}

// frame sends a frame of STOMP, and waits for its receipt.
func (p *peer) frame(lines ...string) {
	p.Helper()
	p.must(p.stomp.Request(strings.Join(lines, "\n") + "\n\n"))
}

func (f *fixture) dialSTOMP() *peer {
	p := f.dial("stomp")
	c, err := stomp.Connect(p.conn, "", "", "")
	p.must(err)
	p.stomp = c
	return p
}

// padding shows whether the broker keeps a whole frame for a part of it.
var padding = strings.Repeat("p", 20_000)

func TestListeners(t *testing.T) {
	const count = 500
	for name, shape := range map[string]struct {
		dial        func(*fixture) *peer
		open, close func(p *peer, i int)
	}{
		"channels": {(*fixture).dialAMQP, func(p *peer, i int) {
			p.method(i, 20, 10, "\x00")
			p.expectMethod(20, 11)
			p.method(i, 85, 10, "\x00") // confirm.select
			p.expectMethod(85, 11)
		}, func(p *peer, i int) {
			p.method(i, 20, 40, strings.Repeat("\x00", 7))
			p.expectMethod(20, 41)
		}},
		"sessions": {(*fixture).dialAMQP10, func(p *peer, i int) { p.perform(i, codec.Begin, nil, zero, zero, zero) },
			func(p *peer, i int) { p.perform(i, codec.End) }},
		"sending links": {(*fixture).dialAMQP10, func(p *peer, i int) {
			p.perform(0, codec.Attach, fmt.Sprint(i), uint32(i), false, nil, nil, nil, codec.Target.With("q"), nil, nil, zero,
				nil, nil, nil, nil, padding)
		}, detach},
		"receiving links": {(*fixture).dialAMQP10, func(p *peer, i int) {
			p.perform(0, codec.Attach, fmt.Sprint(i), uint32(i), true, nil, nil, codec.Source.With("q"), nil, nil, nil, nil,
				nil, nil, nil, nil, padding)
		}, detach},
		"links with long names": {(*fixture).dialAMQP10, func(p *peer, i int) {
			p.perform(0, codec.Attach, fmt.Sprint(i, padding), uint32(i), true, nil, nil, codec.Source.With("q"))
		}, detach},
		"subscriptions": {(*fixture).dialSTOMP, func(p *peer, i int) {
			p.frame("SUBSCRIBE", "destination:q", fmt.Sprintf("id:%1024d", i), "padding:"+padding)
		}, func(p *peer, i int) { p.frame("UNSUBSCRIBE", fmt.Sprintf("id:%1024d", i)) }},
		"transactions": {(*fixture).dialSTOMP, func(p *peer, i int) {
			p.frame("BEGIN", fmt.Sprintf("transaction:%1024d", i), "padding:"+padding)
		}, func(p *peer, i int) { p.frame("ABORT", fmt.Sprintf("transaction:%1024d", i)) }},
	} {
		t.Run(name, func(t *testing.T) {
			f := start(t)
			p := shape.dial(f)
			shape.open(p, count+1) // the connection's buffers grow once
			had := f.charged()
			f.check(func() {
				for i := range count {
					shape.open(p, i+1)
				}
			})
			for i := range count {
				shape.close(p, i+1)
			}
			f.awaitRefund(had)
		})
	}
}

func detach(p *peer, i int) { p.perform(0, codec.Detach, uint32(i), true) }
