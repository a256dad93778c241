package charges

import (
	"encoding/binary"
	"io"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// command sends a command of OpenWire, and waits for its response.
func (p *peer) command(cmd codec.Command) {
	p.Helper()
	*cmd.Head() = codec.Header{CommandID: 1, ResponseRequired: true}
	p.write(string(codec.Append(nil, codec.MaxVersion, cmd)))
	for {
		var size uint32
		p.must(binary.Read(p.in, binary.BigEndian, &size))
		frame := make([]byte, size)
		p.must(errorOf(io.ReadFull(p.in, frame)))
		reply, err := codec.Decode(frame, codec.MaxVersion)
		p.must(err)
		switch reply.(type) {
		case *codec.Response:
			return
		case *codec.ExceptionResponse, *codec.ConnectionError:
			p.Fatalf("%+v", reply)
		}
	}
}

func (f *fixture) dialOpenWire() *peer {
	p := f.dial("openwire")
	offer := &codec.WireFormatInfo{Version: codec.MaxVersion, Options: codec.AppendMap(nil, nil, false)}
	p.write(string(codec.Append(nil, codec.MaxVersion, offer)))
	p.command(&codec.ConnectionInfo{ID: codec.ID{Type: codec.ConnectionID, Connection: "ID:c-1"}})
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
