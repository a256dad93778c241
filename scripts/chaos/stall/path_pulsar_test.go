package stall

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

var pulsarPaths = []path{
	{listener: "pulsar", name: "exclusive", send: pulsarSend("persistent"), receive: pulsarConsumer{}.receive,
		stallSenders: true},
	{listener: "pulsar", name: "failover", receive: pulsarConsumer{kind: 2}.receive},
	{listener: "pulsar", name: "shared", receive: pulsarConsumer{kind: 1, together: true}.receive, competing: true},
	{listener: "pulsar", name: "key-shared", receive: pulsarConsumer{kind: 3}.receive},
	{listener: "pulsar", name: "reader", receive: pulsarConsumer{reader: true}.receive},
	{listener: "pulsar", name: "non-persistent", send: pulsarSend("non-persistent"), create: createNonPersistent,
		receive: pulsarConsumer{nonPersistent: true}.receive, live: true},
	{listener: "pulsar-http", name: "peek", receive: pulsarPeek},
	{listener: "pulsar-http", name: "schema", send: pulsarPostSchema, stallSenders: true},
}

// A command's type is also the number of the field that has it.
const (
	pulsarConnect, pulsarConnected, pulsarSubscribe, pulsarProducer, pulsarPublish = 2, 3, 4, 5, 6
	pulsarReceipt, pulsarFlow, pulsarSuccess, pulsarProducerSuccess, pulsarPing    = 7, 11, 13, 17, 18
)

// pulsarFields is a protobuf message of numbers, strings and bytes.
type pulsarFields map[int]any

func (f pulsarFields) encode() (b []byte) {
	for _, number := range slices.Sorted(maps.Keys(f)) {
		if n, ok := f[number].(int); ok {
			b = protowire.AppendVarint(protowire.AppendTag(b, protowire.Number(number), protowire.VarintType), uint64(n))
		} else {
			b = protowire.AppendBytes(protowire.AppendTag(b, protowire.Number(number), protowire.BytesType), pack(f[number]))
		}
	}
	return b
}

func pulsarFrame(kind int, command pulsarFields, content ...any) []byte {
	return sized32(sized32(pulsarFields{1: kind, kind: command.encode()}.encode()), pack(content...))
}

type pulsarConn struct{ *pushConn }

func (c pulsarConn) expect(kind byte) {
	const kindAt = 5 // after the command's size and the field's tag
	for c.err == nil {
		if frame := c.read(max(c.readSize(), kindAt+1)); frame[kindAt] != pulsarPing {
			c.require(frame[kindAt] == kind, frame)
			return
		}
	}
}

func pulsarDial(a *actor) pulsarConn {
	c := pulsarConn{pushDial(a, a.leader("pulsar"), "")}
	c.write(pulsarFrame(pulsarConnect, pulsarFields{1: "stall", 4: 19}))
	c.expect(pulsarConnected)
	return c
}

func pulsarSend(scheme string) func(context.Context, *actor, [][]byte) error {
	return func(_ context.Context, a *actor, bodies [][]byte) error {
		c := pulsarDial(a)
		c.write(pulsarFrame(pulsarProducer, pulsarFields{1: scheme + "://public/default/" + a.destination, 2: 1, 3: 1}))
		c.expect(pulsarProducerSuccess)
		var frames []byte
		for i, body := range bodies {
			content := pack(sized32(pulsarFields{1: a.id, 2: i, 3: int(time.Now().UnixMilli())}.encode()), body)
			sum := crc32.Checksum(content, crc32.MakeTable(crc32.Castagnoli))
			frames = append(frames, pulsarFrame(pulsarPublish, pulsarFields{1: 1, 2: i}, "\x0e\x01", sum, content)...)
		}
		c.write(frames)
		for range bodies {
			c.expect(pulsarReceipt)
		}
		return c.err
	}
}

// createNonPersistent lets a producer create the topic, which any broker may lead at first.
func createNonPersistent(ctx context.Context, a *actor) error {
	err := pulsarSend("non-persistent")(ctx, a, nil)
	if err != nil && strings.Contains(err.Error(), "does not lead") {
		return nil
	}
	return err
}

// pulsarConsumer has a subscription of its own, unless together is set.
type pulsarConsumer struct {
	kind                            int
	together, reader, nonPersistent bool
}

func (k pulsarConsumer) receive(_ context.Context, a *actor) error {
	const topic, subscription, kind, consumer, request, durable, earliest = 1, 2, 3, 4, 5, 8, 13
	c := pulsarDial(a)
	command := pulsarFields{topic: "persistent://public/default/" + a.destination, subscription: a.id, kind: k.kind,
		consumer: 1, request: 1, earliest: 1}
	switch {
	case k.together:
		command[subscription] = "all"
	case k.reader:
		command[durable] = 0
	case k.nonPersistent:
		command[topic] = "non-persistent://public/default/" + a.destination
	}
	c.write(pulsarFrame(pulsarSubscribe, command))
	c.expect(pulsarSuccess)
	c.write(pulsarFrame(pulsarFlow, pulsarFields{1: 1, 2: 1 << 30}))
	return c.listen()
}

func pulsarPeek(_ context.Context, a *actor) error {
	position := 0
	return httpDial(a, "pulsar-http").poll(nil, 20, func() httpRequest {
		position++
		return httpRequest{line: fmt.Sprintf("GET /admin/v2/persistent/public/default/%s/subscription/all/position/%d",
			a.destination, position)}
	})
}

// pulsarPostSchema sends the largest request of the API, which takes no messages.
func pulsarPostSchema(_ context.Context, a *actor, bodies [][]byte) error {
	schema := jsonObject{"type": "STRING", "schema": "", "padding": string(slices.Concat(bodies...))}
	return httpDial(a, "pulsar-http").call(
		httpRequest{line: "POST /admin/v2/schemas/public/default/" + a.destination + "/schema", body: schema}, nil)
}
