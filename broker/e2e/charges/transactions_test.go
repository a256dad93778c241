package charges

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// publish sends an empty message of AMQP 0-9-1 to the queue q, and waits until the broker has read it.
func (p *peer) publish(headers mq.Table) {
	p.method(1, 60, 40, "\x00\x00\x00\x01q\x00")
	header := mq.AppendProperties([]byte("\x00\x3c"+strings.Repeat("\x00", 10)), &mq.Properties{Headers: headers})
	p.write(string(binary.BigEndian.AppendUint32([]byte{2, 0, 1}, uint32(len(header)))) + string(header) + "\xce")
	p.method(1, 60, 10, strings.Repeat("\x00", 7)) // basic.qos
	p.expectMethod(60, 11)
}

func beginAMQP(f *fixture) *peer {
	p := f.dialAMQP()
	p.method(1, 20, 10, "\x00")
	p.expectMethod(20, 11)
	p.method(1, 90, 10, "") // tx.select
	p.expectMethod(90, 11)
	return p
}

func beginSTOMP(f *fixture) *peer {
	p := f.dialSTOMP()
	p.frame("BEGIN", "transaction:t")
	return p
}

var openWireTransaction = codec.TransactionID{Type: codec.LocalTransaction, Value: 1}

func beginOpenWire(f *fixture) *peer {
	p := f.dialOpenWire()
	p.command(&codec.TransactionInfo{Transaction: openWireTransaction, Operation: codec.Begin})
	return p
}

func (p *peer) sendOpenWire(properties map[string]any) {
	producer := codec.ID{Type: codec.ProducerID, Connection: "c"}
	p.command(&codec.Message{Kind: codec.TextMessage, Producer: producer, ID: codec.MessageID{Producer: producer},
		Destination: openWireQueue, Transaction: openWireTransaction, Properties: codec.AppendMap(nil, properties, false)})
}

func TestUncommittedMessages(t *testing.T) {
	send := []string{"SEND", "destination:q", "transaction:t"}
	withHeaders, repeated, properties := send, append(send[:3:3], "a:b", "a:"+padding), map[string]any{}
	for i := range 57 { // just past a doubling of the map
		withHeaders = append(withHeaders, fmt.Sprint("h", i, ":"))
		properties[fmt.Sprint("h", i)] = nil
	}
	for name, shape := range map[string]struct {
		count int
		begin func(*fixture) *peer
		send  func(*peer)
	}{
		"empty over AMQP":            {2000, beginAMQP, func(p *peer) { p.publish(nil) }},
		"headers over AMQP":          {100, beginAMQP, func(p *peer) { p.publish(nested()) }},
		"empty over STOMP":           {2000, beginSTOMP, func(p *peer) { p.frame(send...) }},
		"headers over STOMP":         {500, beginSTOMP, func(p *peer) { p.frame(withHeaders...) }},
		"ignored headers over STOMP": {1000, beginSTOMP, func(p *peer) { p.frame(repeated...) }},
		"empty over OpenWire":        {2000, beginOpenWire, func(p *peer) { p.sendOpenWire(nil) }},
		"properties over OpenWire":   {500, beginOpenWire, func(p *peer) { p.sendOpenWire(properties) }},
	} {
		t.Run(name, func(t *testing.T) {
			f := start(t)
			p := shape.begin(f)
			shape.send(p) // the connection's buffers grow once
			f.checkGauges(func() {
				for range shape.count {
					shape.send(p)
				}
			})
		})
	}
}

// A durable queue is also a partition, which the limits on partitions bound. Its arguments make that the smaller part.
func TestDurableQueueDefinitions(t *testing.T) {
	f := start(t)
	f.checkGauges(func() {
		for i := range 20 {
			definition := mq.QueueDefinition{Name: named(fmt.Sprint("d", i)), Durable: true, Arguments: nested()}
			f.must(errorOf(f.DeclareQueue(f.Context(), mq.DeclareQueue{Owner: f.owner, QueueDefinition: definition})))
		}
	})
}
