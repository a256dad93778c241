package pulsar

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/pulsar-client-go/pulsar"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// chunkBytes is the chunk size of a producer with chunks=true.
const chunkBytes = 1000

type producer struct {
	step      harness.Step
	partition atomic.Int32 // of the next messages
	// ready is closed when client is set, or creating it has failed.
	ready  chan struct{}
	client pulsar.Producer
}

// sent is a message that has a receipt.
type sent struct {
	id      pulsar.MessageID
	topic   string
	payload []byte
	// The publish time is between these.
	before, after time.Time
}

var (
	compressions = map[string]pulsar.CompressionType{"lz4": pulsar.LZ4, "zlib": pulsar.ZLib, "zstd": pulsar.ZSTD,
		"snappy": pulsar.SNAPPY}
	accessModes = map[string]pulsar.ProducerAccessMode{"exclusive": pulsar.ProducerAccessModeExclusive,
		"wait": pulsar.ProducerAccessModeWaitForExclusive}
)

// createProducer is "producer LABEL TOPIC". Its options are name, mode, batches, chunks, compression, properties, and
// those of schemaOf and encryptionOf. With mode=wait the outcome is an event.
func (s *session) createProducer(call harness.Call) []string {
	label := call.Arg(0)
	if s.producers[label] != nil {
		return []string{"already open"}
	}
	p := &producer{step: call.Step, ready: make(chan struct{})}
	options := pulsar.ProducerOptions{Topic: s.topicOf(call.Step, call.Arg(1)), Name: call.Option("name"),
		ProducerAccessMode: accessModes[call.Option("mode")], CompressionType: compressions[call.Option("compression")],
		DisableBatching: !call.Bool("batches"), BatchingMaxPublishDelay: time.Hour, Schema: schemaOf(call.Step),
		Properties: pairs(call.Option("properties")), SendTimeout: operationTimeout / 2, BackOffPolicyFunc: newPromptly,
		PartitionsAutoDiscoveryInterval: time.Hour, Encryption: encryptionOf(call.Step),
		MessageRouter: func(_ *pulsar.ProducerMessage, topic pulsar.TopicMetadata) int {
			return int(p.partition.Load()) % int(topic.NumPartitions())
		}}
	if call.Bool("chunks") {
		options.EnableChunking, options.ChunkMaxMessageSize = true, chunkBytes
	}
	client := s.client(call)
	create := func() string {
		defer close(p.ready)
		created, err := client.CreateProducer(options)
		if err != nil {
			return outcome(err)
		}
		p.client = created
		return fmt.Sprint("ok last-sequence=", created.LastSequenceID())
	}
	if call.Option("mode") == "wait" {
		s.producers[label] = p
		return s.awaitQueued(call, p, func() { s.note(label, event{text: create()}) })
	}
	answer := create()
	if p.client != nil {
		s.producers[label] = p
	}
	return []string{answer}
}

func (p *producer) usable() bool {
	select {
	case <-p.ready:
		return p.client != nil
	default:
		return false
	}
}

func (p *producer) close() error {
	if p.usable() {
		p.client.Close()
	}
	return nil
}

// send is "send PRODUCER MESSAGE...". A producer with batches=true sends the messages as one batch. The options are
// partition, key, ordering-key, properties, event-time, delay, sequence (of the first message), size, null, txn
// and local, which turns geo-replication off.
func (s *session) send(call harness.Call) []string {
	p := s.producers[call.Arg(0)]
	if p == nil || !p.usable() {
		return notOpen
	}
	p.partition.Store(int32(call.Int("partition", 0)))
	labels := call.Args()[1:]
	answers, records := make([]string, len(labels)), make([]*sent, len(labels))
	before := time.Now().Truncate(time.Millisecond)
	result := within(call, func() error {
		var pending sync.WaitGroup
		for i, label := range labels {
			pending.Add(1)
			m := message(call, label, i)
			m.Transaction = s.transactions[call.Option("txn")]
			p.client.SendAsync(context.Background(), m, func(id pulsar.MessageID, _ *pulsar.ProducerMessage, err error) {
				defer pending.Done()
				answers[i] = label + " " + receipt(id, err)
				if err == nil && id.EntryID() >= 0 && p.step.Option("persistent") != "false" {
					records[i] = &sent{id: id, topic: unescaped(p.step.Arg(1)), payload: m.Payload,
						before: before, after: time.Now()}
				}
			})
		}
		_ = p.client.FlushWithCtx(call.Context) // each message reports its own error
		pending.Wait()
		return nil
	})
	if result[0] != "ok" {
		return result
	}
	for i, label := range labels {
		if records[i] != nil {
			s.sent[label] = records[i]
		}
	}
	return answers
}

func message(call harness.Call, label string, i int) *pulsar.ProducerMessage {
	m := &pulsar.ProducerMessage{Payload: payload(label, call.Int("size", 0)), Key: call.Option("key"),
		OrderingKey: call.Option("ordering-key"), Properties: pairs(call.Option("properties")),
		DisableReplication: call.Bool("local")}
	m.DeliverAfter, _ = time.ParseDuration(call.Option("delay"))
	if ms := call.Int("event-time", 0); ms != 0 {
		m.EventTime = time.UnixMilli(int64(ms))
	}
	if first := call.Int("sequence", -1); first >= 0 {
		m.SequenceID = new(int64(first + i))
	}
	if call.Bool("null") {
		m.Payload = nil
	}
	return m
}

// payload pads a label with bytes that do not compress.
func payload(label string, size int) []byte {
	if size <= len(label) {
		return []byte(label)
	}
	padding := make([]byte, size-len(label)-1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(padding)
	return append([]byte(label+" "), padding...)
}

func labelOf(payload []byte) string {
	label, _, _ := bytes.Cut(payload, []byte(" "))
	return string(label)
}

func receipt(id pulsar.MessageID, err error) string {
	switch {
	case err != nil:
		return outcome(err)
	case id.EntryID() < 0:
		return "duplicate"
	}
	l := line{"stored"}
	add(&l, "partition", max(id.PartitionIdx(), 0))
	add(&l, "index", max(id.BatchIdx(), 0))
	return l.String()
}

// named returns the label of the message that has an ID. Servers choose their IDs freely.
func (s *session) named(topic string, ledger, entry int64, index int32) string {
	if entry < 0 {
		return "none"
	}
	for label, m := range s.sent {
		inTopic := topic == fmt.Sprint(m.topic, "-partition-", m.id.PartitionIdx()) || topic == m.topic
		if inTopic && m.id.LedgerID() == ledger && m.id.EntryID() == entry && max(m.id.BatchIdx(), 0) == max(index, 0) {
			return label
		}
	}
	return "other"
}

// partitions is "partitions TOPIC".
func (s *session) partitions(call harness.Call) []string {
	names, err := s.client(call).TopicPartitions(s.topic(call.Arg(0)))
	return []string{outcome(err) + " " + s.local(strings.Join(names, " "))}
}
