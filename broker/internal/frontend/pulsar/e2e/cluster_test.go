package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

type cluster struct {
	testing.TB
	brokers *brokertest.Cluster
}

func startCluster(t testing.TB) cluster {
	return cluster{t, brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.AutoBalanceLeaders = false // the test clients do not follow a leader that moves
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
	}})}
}

func (c cluster) any() *broker.Broker { return c.brokers.Broker(c.brokers.Running()[0]) }

func (c cluster) connect() *peer { return dial(c, c.any().Addr("pulsar"), nil).connect("", "") }

func (c cluster) create(topic string, settings ...string) {
	c.brokers.CreateTopic(topic, 1, int32(len(c.brokers.Running())), settings...)
	c.brokers.Leader(topic, 0)
}

// at connects to a topic's leader.
func (c cluster) at(topic string) *peer {
	found := expect[wire.LookupResponse](c.connect().send(&wire.Lookup{Topic: full(topic)}))
	equal(c, found.Message, "")
	return dial(c, strings.TrimPrefix(found.URL, "pulsar://"), nil).connect("", "")
}

func (c cluster) holds(topic string, want ...string) {
	c.Helper()
	var got []string
	for _, r := range c.brokers.ReadAll(topic, 0) {
		got = append(got, string(r.Value))
	}
	equal(c, got, want)
}

func TestCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	var wg sync.WaitGroup
	for name, test := range map[string]func(cluster){
		"lookups": lookups, "Kafka": kafkaBothWays, "refused sends": refusedSends, "malformed": malformed,
		"access modes": accessModes, "consumer": consumerCommands, "schemas": schemaCommands,
		"refusals by client": refusalsByClient, "lost refusal": lostRefusal, "redirects": redirects,
		"automatic creation": automaticCreation,
	} {
		wg.Go(func() { t.Run(name, func(t *testing.T) { test(cluster{t, c.brokers}) }) })
	}
	wg.Wait()
	leaderChange(c)
}

// These tests create and delete many topics, which can make a larger cluster move partitions.
func TestSingleBroker(t *testing.T) {
	t.Parallel()
	brokers := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
	}})
	for name, test := range map[string]func(cluster){
		"recreated topic": recreatedTopic, "copied headers": copiedHeaders, "large record": largeRecord,
		"advertised size": advertisedSize, "topic watcher": topicWatcher,
	} {
		t.Run(name, func(t *testing.T) { test(cluster{t, brokers}) })
	}
}

func redirects(c cluster) {
	c.create("redirected")
	for _, id := range c.brokers.Running() {
		addr := c.brokers.Broker(id).Addr("pulsar")
		ask := func(client string, redirected bool) *wire.LookupResponse {
			p := dial(c, addr, nil)
			expect[wire.Connected](p.send(&wire.Connect{ClientVersion: client, ProtocolVersion: 21}))
			return expect[wire.LookupResponse](p.send(&wire.Lookup{Topic: full("redirected"), Authoritative: redirected}))
		}
		found := ask("Pulsar-Go-v0.21.0", false)
		equal(c, found.Outcome == wire.LookupRedirect, found.URL != "pulsar://"+addr)
		equal(c, ask("Pulsar-Go-v0.21.0", found.Authoritative).Outcome, wire.LookupConnect)
		equal(c, ask("Pulsar-Java-v4.0.0", false).Outcome, wire.LookupConnect)
	}
}

// automaticCreation has a client ask one broker for the partitions, and another for the leader.
func automaticCreation(c cluster) {
	at := func(id api.BrokerID) *peer { return dial(c, c.brokers.Broker(id).Addr("pulsar"), nil).connect("", "") }
	topic := full("automatic")
	exists := func() bool {
		p := at(1).send(&wire.Partitions{Topic: topic, CreateTopic: new(false)})
		return expect[wire.PartitionsResponse](p).Code == nil
	}
	equal(c, *expect[wire.PartitionsResponse](at(1).send(&wire.Partitions{Topic: topic})), wire.PartitionsResponse{})
	equal(c, exists(), false)
	expect[wire.LookupResponse](at(2).send(&wire.Lookup{Topic: topic}))
	equal(c, exists(), true)
	must(c, c.any().DeleteTopic(c.Context(), api.DeleteTopicRequest{Name: "automatic"}))
	expect[wire.LookupResponse](at(2).send(&wire.Lookup{Topic: topic}))
	equal(c, exists(), false)
}

func lookups(c cluster) {
	c.brokers.CreateTopic("wide", 2, 1)
	p := c.connect()
	ask := func(topic string) *wire.PartitionsResponse {
		return expect[wire.PartitionsResponse](p.send(&wire.Partitions{Topic: topic, CreateTopic: new(false)}))
	}
	equal(c, *ask(full("wide")), wire.PartitionsResponse{Partitions: 2})
	equal(c, *ask(full("wide-partition-1")), wire.PartitionsResponse{})
	equal(c, *ask(full("missing")).Code, wire.TopicNotFound)
	equal(c, *ask("persistent://public").Code, wire.InvalidTopicName)
	topics := expect[wire.GetTopicsResponse](p.send(&wire.GetTopics{Namespace: "public/default"})).Topics
	equal(c, slices.Contains(topics, full("wide-partition-1")), true)
	p.refused(&wire.Producer{Topic: full("wide")}, wire.NotAllowed)
	dial(c, c.brokers.Broker(c.brokers.Leader("wide", 1)%3+1).Addr("pulsar"), nil).connect("", "").
		refused(&wire.Producer{Topic: full("wide-partition-1")}, wire.ServiceNotReady)
	p = c.at("wide-partition-1").produce("wide-partition-1")
	must(c, c.any().DeleteTopic(c.Context(), api.DeleteTopicRequest{Name: "wide"}))
	expect[wire.CloseProducer](p)
}

func kafkaBothWays(c cluster) {
	c.create("mixed")
	properties := []wire.Property{{Key: "colour", Value: []byte("red")}}
	c.at("mixed").produce("mixed").
		write(batch(0, "a", "b"), entry(wire.Metadata{Sequence: 2, Properties: properties}, "c")).receipts(0, 2)
	k, err := kgo.NewClient(kgo.SeedBrokers(c.any().Addr("kafka")), kgo.ConsumeTopics("mixed"))
	must(c, err)
	defer k.Close()
	ctx, cancel := c.brokers.Context()
	defer cancel()
	var got []*kgo.Record
	for len(got) < 3 {
		fetches := k.PollFetches(ctx)
		must(c, fetches.Err())
		got = append(got, fetches.Records()...)
	}
	equal(c, fmt.Sprintf("%s %s %s %s", got[0].Value, got[1].Key, got[1].Value, got[2].Headers[1]), "a k b {colour red}")
	must(c, k.ProduceSync(ctx,
		&kgo.Record{Topic: "mixed", Key: []byte{0xff}, Value: []byte("d"), Headers: got[2].Headers[1:]},
		&kgo.Record{Topic: "mixed", Value: []byte("copied"), Headers: got[0].Headers}).FirstErr())
	p := c.at("mixed").subscribe("mixed")
	p.gets("a", "b")
	p.gets("c")
	d, m := p.gets("d")
	equal(c, []any{d.ID.Entry, string(m.Key), m.Base64Key, m.Properties}, []any{int64(3), "/w==", true, properties})
	p.gets("copied")
}

// An entry that is refused, by the listener or by the partition, does not affect those around it.
func refusedSends(c cluster) {
	c.create("keyed", "cleanup.policy", "compact")
	bad := map[int64]wire.Metadata{
		0: {}, 20: {}, 21: {BatchSize: new(int32(2))}, 25: {Transaction: new(uint64(1))},
		30: {Compression: wire.LZ4, UncompressedSize: 1 << 31}, 35: {Compression: wire.Zstd, UncompressedSize: 9},
	}
	var frames [][]byte
	var want []string
	for i := range int64(50) {
		if m, ok := bad[i]; ok {
			m.Sequence = i
			frames = append(frames, entry(m, "no key"))
		} else {
			frames, want = append(frames, message(i, fmt.Sprint(i))), append(want, fmt.Sprint(i))
		}
	}
	p := c.at("keyed").produce("keyed").write(frames...).send(&wire.CloseProducer{})
	for i := range int64(50) {
		if _, ok := bad[i]; ok {
			equal(c, expect[wire.SendError](p).Code, wire.NotAllowed)
		} else {
			equal(c, expect[wire.SendReceipt](p).Sequence, i)
		}
	}
	expect[wire.Success](p)
	corrupt := message(0, "x")
	corrupt[len(corrupt)-1]++
	equal(c, expect[wire.SendError](p.produce("keyed").write(corrupt, message(1, "later"))).Code, wire.ChecksumError)
	expect[wire.CloseProducer](p)
	c.holds("keyed", want...)
}

// Later entries are stored only for a client that will not resend them, and a chunked message is refused to its end.
func refusalsByClient(c cluster) {
	c.create("strict", "cleanup.policy", "compact")
	as := func(version string) *peer {
		p := dial(c, c.brokers.Broker(c.brokers.Leader("strict", 0)).Addr("pulsar"), nil)
		expect[wire.Connected](p.send(&wire.Connect{ClientVersion: version, ProtocolVersion: 21}))
		return p.produce("strict")
	}
	p := as("unknown").write(entry(wire.Metadata{}, "no key"), message(1, "resent"))
	equal(c, expect[wire.SendError](p).Code, wire.NotAllowed)
	expect[wire.CloseProducer](p)

	short := &wire.Metadata{Sequence: 4, BatchSize: new(int32(3))}
	p = as("Pulsar-Java-v4.0.0").write(wire.AppendWith(nil, &wire.Send{Sequence: 4, HighestSequence: 6}, short.Append))
	equal(c, expect[wire.SendError](p).Sequence, 6)

	chunk := func(i int32, key []byte) []byte {
		return entry(wire.Metadata{Key: key, UUID: "p-0", Chunks: 2, Chunk: &i}, fmt.Sprint(i))
	}
	key := []byte("k")
	p = as("Pulsar-CPP-v4.2.0").write(chunk(0, nil), chunk(1, key), chunk(0, key), chunk(1, key))
	for range 2 {
		equal(c, expect[wire.SendError](p).Code, wire.ChecksumError)
	}
	p.receipts(0, 1)
	c.holds("strict", "0", "1")
}

// A client that never read a refusal resends the message, which must not pass for a duplicate.
func lostRefusal(c cluster) {
	_, err := c.any().CreateTopic(c.Context(), api.CreateTopicRequest{Name: "lost", Partitions: 1, ReplicationFactor: 3,
		Settings: map[string]string{"cleanup.policy": "compact"},
		Objects:  []api.ObjectWrite{{Kind: "pulsar.topic", Value: []byte(`{"deduplicationEnabled":true}`)}}})
	must(c, err)
	c.brokers.Leader("lost", 0)
	p, create := c.at("lost"), &wire.Producer{Topic: full("lost"), Name: "p"}
	for range 2 {
		equal(c, expect[wire.ProducerSuccess](p.send(create)).LastSequence, -1)
		equal(c, expect[wire.SendError](p.write(entry(wire.Metadata{}, "no key"), message(1, "later"))).Sequence, 0)
		expect[wire.CloseProducer](p)
	}
	expect[wire.ProducerSuccess](p.send(create))
	p.write(message(1, "later")).receipts(0)
	c.holds("lost", "later")
}

func malformed(c cluster) {
	addr := c.any().Addr("pulsar")
	dial(c, addr, nil).send(&wire.Ping{}).closed()
	dial(c, addr, nil).write([]byte("GET / HTTP/1.1\r\n")).closed()
	dial(c, addr, nil).refused(&wire.Connect{}, wire.UnsupportedVersion)
	for _, frame := range [][]byte{
		make([]byte, 8), {0x7f, 0, 0, 0, 0, 0, 0, 1}, {0, 0, 0, 5, 0, 0, 0, 9, 1}, wire.Append(nil, hello("", "")),
		wire.AppendAs(nil, 99, &wire.Ping{}), wire.AppendAs(nil, 5, &wire.Ping{}), message(0, "no producer"),
	} {
		c.connect().write(frame).closed()
	}
	p := c.connect().send(&wire.Flow{}).send(&wire.Ack{})
	p.refused(&wire.Seek{}, wire.ConsumerNotFound)
	expect[wire.Pong](p.send(&wire.Ping{}))
}

func accessModes(c cluster) {
	c.create("modes")
	as := func(name string, mode wire.AccessMode) *wire.Producer {
		return &wire.Producer{Topic: full("modes"), Name: name, Mode: mode}
	}
	a, b := c.at("modes"), c.at("modes")
	expect[wire.ProducerSuccess](a.send(as("a", wire.Shared)))
	b.refused(as("a", wire.Shared), wire.ProducerBusy)
	b.refused(as("b", wire.Exclusive), wire.ProducerFenced)
	equal(c, expect[wire.ProducerSuccess](b.send(as("b", wire.WaitForExclusive))).Ready, false)
	expect[wire.Success](a.send(&wire.CloseProducer{}))
	again := as("b", wire.WaitForExclusive)
	again.TopicEpoch = expect[wire.ProducerSuccess](b).TopicEpoch
	a.refused(as("a", wire.Shared), wire.ProducerBusy)
	equal(c, *expect[wire.ProducerSuccess](a.send(as("a", wire.ExclusiveWithFencing))).TopicEpoch, 1)
	expect[wire.CloseProducer](b)
	b.write(message(0, "fenced")).refused(again, wire.ProducerFenced)
	a.write(message(0, "a")).receipts(0)
}

func consumerCommands(c cluster) {
	c.create("read")
	p := c.at("read").produce("read").write(message(0, "a"), batch(1, "b", "c")).receipts(0, 1).subscribe("read")
	first, _ := p.gets("a")
	second, _ := p.gets("b", "c")
	c.at("read").refused(subscription("read"), wire.ConsumerBusy)
	last := expect[wire.GetLastIDResponse](p.send(&wire.GetLastID{})).ID
	equal(c, fmt.Sprint(last.Entry, *last.Index), "1 1")
	equal(c, expect[wire.ConsumerStatsResponse](p.send(&wire.ConsumerStats{})).Backlog, 3)
	second.ID.AckSet = []int64{0b10}
	p.send(&wire.Ack{IDs: []wire.MessageID{first.ID, second.ID}, RequestID: new(uint64(7))})
	equal(c, *expect[wire.AckResponse](p), wire.AckResponse{RequestID: 7})
	again, _ := p.send(&wire.Redeliver{}).gets("b", "c")
	equal(c, again.AckSet, second.ID.AckSet)
	expect[wire.CloseConsumer](p.send(&wire.Seek{ID: &first.ID}))
	expect[wire.Success](p)
	p.subscribe("read").gets("a")
	p.gets("b", "c")
	expect[wire.Success](p.send(&wire.Unsubscribe{}))
	expect[wire.Success](p.send(&wire.CloseConsumer{}))
}

func schemaCommands(c cluster) {
	c.create("typed")
	p, topic, text := c.at("typed"), full("typed"), wire.Schema{Type: 1}
	equal(c, *expect[wire.GetSchemaResponse](p.send(&wire.GetSchema{Topic: topic})).Code, wire.TopicNotFound)
	version := expect[wire.AddSchemaResponse](p.send(&wire.AddSchema{Topic: topic, Schema: text})).Version
	equal(c, expect[wire.GetSchemaResponse](p.send(&wire.GetSchema{Topic: topic, Version: version})).Schema.Type, 1)
	p.refused(&wire.Producer{Topic: topic, Schema: &wire.Schema{Type: 9}}, wire.IncompatibleSchema)
	equal(c, expect[wire.ProducerSuccess](p.send(&wire.Producer{Topic: topic, Schema: &text})).SchemaVersion, version)

	// Earlier releases have registered unions, which are no valid AVRO schemas.
	c.create("union")
	union := &wire.Schema{Type: 4, Data: []byte(`["null","int"]`)}
	p = c.at("union")
	p.refused(&wire.Producer{Topic: full("union"), Schema: union}, wire.IncompatibleSchema)
	_, err := schemas.Client(c.any()).RegisterSchema(c.Context(), schemas.RegisterRequest{Subject: "union-value",
		Schema: schemas.Schema{Type: schemas.Avro, Text: string(union.Data)}})
	must(c, err)
	expect[wire.ProducerSuccess](p.send(&wire.Producer{Topic: full("union"), Schema: union, ProducerID: 1}))
	subscribe := subscription("union")
	subscribe.Schema = union
	expect[wire.Success](p.send(subscribe))
}

// Sequence IDs, an incomplete chunked message and the topic's epoch survive the leader.
func leaderChange(c cluster) {
	_, err := c.any().CreateTopic(c.Context(), api.CreateTopicRequest{Name: "once", Partitions: 1, ReplicationFactor: 3,
		Objects: []api.ObjectWrite{{Kind: "pulsar.topic", Value: []byte(`{"deduplicationEnabled":true}`)}}})
	must(c, err)
	c.brokers.Leader("once", 0)
	now := time.Now().UnixMilli()
	chunk := func(i int32) []byte {
		return entry(wire.Metadata{Sequence: 3, PublishTime: now, UUID: "p-3", Chunks: 2, Chunk: &i}, fmt.Sprint(i))
	}
	p, create := c.at("once"), &wire.Producer{Topic: full("once"), Name: "p", Mode: wire.Exclusive}
	equal(c, expect[wire.ProducerSuccess](p.send(create)).LastSequence, -1)
	p.write(message(0, "a"), message(0, "a"), batch(1, "b", "c"), chunk(0)).receipts(0, -1, 1, 3)
	k := c.at("once")
	expect[wire.Success](k.send(subscription("once")))

	c.brokers.KeepInService()
	old := c.brokers.Leader("once", 0)
	c.brokers.Isolate(old)
	expect[wire.CloseProducer](p.write(chunk(1)))
	expect[wire.CloseConsumer](k)
	c.brokers.Crash(old)
	p = c.at("once")
	reply := expect[wire.ProducerSuccess](p.send(create))
	equal(c, fmt.Sprint(reply.LastSequence, *reply.TopicEpoch), "2 1")
	p.write(batch(1, "b", "c"), chunk(0), chunk(1), chunk(1), message(4, "d")).receipts(-1, -1, 4, -1, 5)
	c.holds("once", "a", "b", "c", "0", "1", "d")
}

// BenchmarkProduce pipelines batches of 100 messages to a partition with three replicas.
func BenchmarkProduce(b *testing.B) {
	c := startCluster(b)
	c.create("fast")
	for _, size := range []int{100, 1024} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			p := cluster{b, c.brokers}.at("fast").produce("fast")
			frame := batch(0, slices.Repeat([]string{strings.Repeat("x", size)}, 100)...)
			b.SetBytes(int64(100 * size))
			b.ResetTimer()
			var wg sync.WaitGroup
			defer wg.Wait()
			wg.Go(func() {
				for range b.N {
					_, _ = p.conn.Socket.Write(frame) // the reader reports a failure
				}
			})
			for range b.N {
				expect[wire.SendReceipt](p)
			}
		})
	}
}
