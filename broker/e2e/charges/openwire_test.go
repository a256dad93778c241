package charges

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/openwire"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// command sends a command of OpenWire, and waits for its response.
func (p *peer) command(cmd codec.Command) {
	p.Helper()
	p.must(p.openWire.Call(codec.Append(nil, codec.MaxVersion, cmd)))
}

func (f *fixture) dialOpenWire() *peer {
	p := f.dial("openwire")
	c, err := openwire.Connect(p.conn, "", "", "")
	p.must(err)
	p.openWire = c
	return p
}

var openWireQueue = jms.ParseDestination("q", jms.Queue)

func TestOpenWireObjects(t *testing.T) {
	const count = 1000
	producer := func(id codec.ID) codec.Command { return &codec.ProducerInfo{ID: id, Window: 1} }
	consumer := func(id codec.ID) codec.Command { return &codec.ConsumerInfo{ID: id, Destination: openWireQueue} }
	longID := strings.Repeat("c", codec.IDBytesMax)
	for name, shape := range map[string]struct {
		kind       byte
		connection string
		open       func(codec.ID) codec.Command
	}{
		"producers":               {codec.ProducerID, "c", producer},
		"producers with long IDs": {codec.ProducerID, longID, producer},
		"consumers":               {codec.ConsumerID, "c", consumer},
		"consumers with long IDs": {codec.ConsumerID, longID, consumer},
	} {
		t.Run(name, func(t *testing.T) {
			f := start(t)
			p := f.dialOpenWire()
			id := func(kind byte, i int) codec.ID {
				return codec.ID{Type: kind, Connection: shape.connection, Session: int64(i), Value: int64(i)}
			}
			p.command(shape.open(id(shape.kind, count))) // the connection's buffers grow once
			had := f.charged()
			f.check(func() {
				for i := range count { // each has a session of its own, for which the broker keeps nothing
					p.command(&codec.SessionInfo{ID: id(codec.SessionID, i)})
					p.command(shape.open(id(shape.kind, i)))
				}
			})
			for i := range count {
				p.command(&codec.RemoveInfo{ID: id([]byte{shape.kind, codec.SessionID}[i%2], i)})
			}
			f.awaitRefund(had)
		})
	}
}
