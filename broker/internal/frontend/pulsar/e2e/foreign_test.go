package e2e

import (
	"crypto/rand"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

func incompressible(size int) string {
	b := make([]byte, size)
	rand.Read(b)
	return string(b)
}

func (c cluster) kafkaSend(topic string, records ...*kgo.Record) {
	k, err := kgo.NewClient(kgo.SeedBrokers(c.any().Addr("kafka")), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchMaxBytes(16<<20))
	must(c, err)
	defer k.Close()
	must(c, k.ProduceSync(c.Context(), records...).FirstErr())
}

// The copy of a batch's first record does not join the records that follow it.
func copiedHeaders(c cluster) {
	c.create("copies")
	p := c.at("copies").produce("copies").write(batch(0, "a", "b")).receipts(0)
	copied := kgo.StringRecord("copied")
	for _, h := range c.brokers.ReadAll("copies", 0)[0].Headers {
		copied.Headers = append(copied.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
	}
	c.kafkaSend("copies", copied, kgo.StringRecord("next"))
	p.subscribe("copies").gets("a", "b")
	_, m := p.gets("copied")
	equal(c, m.Producer, "flotilla")
	p.gets("next")
}

func largeRecord(c cluster) {
	c.brokers.CreateTopic("large", 1, 1, "max.message.bytes", "16000000")
	value := incompressible(6 << 20)
	c.kafkaSend("large", kgo.StringRecord(value), kgo.StringRecord("next"))
	p := c.at("large").subscribe("large")
	var joined []byte
	var ids []wire.MessageID
	for i := range int32(2) {
		ids = append(ids, expect[wire.Message](p).ID)
		var m wire.Metadata
		payload, err := m.Decode(p.conn.Content)
		must(c, err)
		equal(c, []int32{*m.Chunk, m.Chunks, m.ChunkedSize}, []int32{i, 2, 6 << 20})
		joined = slices.Concat(joined, payload)
	}
	equal(c, string(joined) == value, true)
	p.gets("next")
	equal(c, expect[wire.ConsumerStatsResponse](p.send(&wire.ConsumerStats{})).Permits, 997)
	for i, backlog := range []int64{2, 1} { // only the last chunk acknowledges the record
		p.send(&wire.Ack{IDs: ids[i : i+1]})
		equal(c, expect[wire.ConsumerStatsResponse](p.send(&wire.ConsumerStats{})).Backlog, backlog)
	}
}

// Only a limit that somebody has set refuses a message of the size that the broker advertises.
func advertisedSize(c cluster) {
	size := expect[wire.Connected](dial(c, c.any().Addr("pulsar"), nil).send(hello("", ""))).MaxMessageSize
	value := incompressible(int(size))
	c.create("unset")
	c.at("unset").produce("unset").write(message(0, value)).receipts(0).subscribe("unset").gets(value)
	c.brokers.CreateTopic("limited", 1, 1, "max.message.bytes", "1048588")
	p := c.at("limited").produce("limited").write(message(0, value), message(1, "next"))
	equal(c, expect[wire.SendError](p).Code, wire.NotAllowed)
	p.receipts(0)
	p.write(message(2, value+value), message(3, "behind a frame that is too large"))
	refusal := expect[wire.SendError](p)
	equal(c, refusal.Code, wire.NotAllowed)
	equal(c, refusal.Sequence, 2)
	p.receipts(1)
}
