package dispatch_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

func startCluster(t testing.TB) *brokertest.Cluster {
	c := brokertest.Start(t, brokertest.Options{Tune: func(c *broker.Config) {
		c.Seams.RetentionEvery, c.Compaction.Every = 50*time.Millisecond, 50*time.Millisecond
	}})
	c.Eventually("the feature level", func() error {
		if level := c.Broker(1).Metadata(nil).Level; level < feature.Pulsar {
			return fmt.Errorf("level %d", level)
		}
		return nil
	})
	return c
}

func TestSubscriptions(t *testing.T) {
	c := startCluster(t)
	for _, test := range []struct {
		name string
		run  func(*topic)
	}{{"exclusive", exclusive}, {"failover", failover}, {"shared", shared}, {"delay", delay}, {"chunks", chunks},
		{"paused", pausedChunks}, {"peek", peekIsCharged},
		{"keys", keys}, {"sticky", sticky}, {"reader", reader}, {"admin", admin}, {"unacked", unacked},
		{"deleted", deleted}, {"aborted", aborted}, {"compacted", compacted},
		{"retention", retention}, {"restart", restart}} {
		t.Run(test.name, func(t *testing.T) { test.run(newTopic(t, c, test.name)) })
	}
}

func exclusive(t *topic) {
	t.send(batch(3), batch(3), singles(1), with(pulsar.OpaqueHeader, "2"), with(pulsar.BatchHeader, "9"))
	c := t.subscribe(pulsar.Exclusive, 4)
	t.refuses(pulsar.CodeBusy, pulsar.Exclusive)
	t.refuses(pulsar.CodeBusy, pulsar.Shared)
	t.expect(c, "0 3")
	c.Flow(3)
	t.expect(c, "6")
	t.ok(ack(c, true, 3, 0b110))
	t.ok(ack(c, false, 6))
	t.ok(ack(c, false, 7, 0b10))
	t.fails(ack(c, true, 9), api.CodeInvalidRequest)
	c.Redeliver(nil, 1)
	c.Flow(10)
	t.expect(c, "3[110] 7 8")
	t.equal(c.Stats().Consumers[0].Permits, "5")
	t.send(singles(1))
	t.equal(t.next(c).Epoch, "1")
	t.ok(c.Unsubscribe(t.ctx, false))
	t.equal(t.stats().Subscriptions, "[]")
}

func failover(t *topic) {
	a, b := t.subscribe(pulsar.Failover, 9), t.subscribe(pulsar.Failover, 9)
	t.equal([]bool{t.next(a).Active, t.next(b).Active}, "[true false]")
	t.send(batch(2), singles(2))
	t.expect(a, "0 2 3")
	t.ok(ack(a, true, 1))
	t.fails(a.Unsubscribe(t.ctx, false), pulsar.CodeBusy)
	a.Close()
	t.expect(b, "2 3")
}

func shared(t *topic) {
	low := t.subscribe(pulsar.Shared, 9, func(r *pulsar.SubscribeRequest) { r.Priority = 1 })
	a, b := t.subscribe(pulsar.Shared, 2), t.subscribe(pulsar.Shared, 2)
	t.send(singles(5))
	t.expect(a, "0 2")
	t.expect(b, "1 3")
	t.expect(low, "4")
	t.fails(ack(a, true, 2), api.CodeInvalidRequest)
	a.Redeliver([]record.Offset{1, 2, 2}, 0)
	t.expect(low, "2'")
	t.ok(ack(b, false, 1))
	b.Close()
	t.expect(low, "3")
	low.Redeliver(nil, 0)
	t.expect(low, "2'' 3' 4'")
}

func delay(t *topic) {
	c, due := t.subscribe(pulsar.Shared, 9), time.Now().UnixMilli()+300
	t.send(with(record.DueHeader, fmt.Sprint(due+3600_000)), singles(1), with(record.DueHeader, fmt.Sprint(due)))
	t.expect(c, "1 2")
	t.equal([]any{time.Now().UnixMilli() >= due, c.Stats().Delayed}, "[true 1]")
	c.Close()
	t.expect(t.subscribe(pulsar.Exclusive, 9), "0 1 2")
}

func chunks(t *topic) {
	a, b := t.subscribe(pulsar.Shared, 1), t.subscribe(pulsar.Shared, 9)
	for _, chunk := range []string{"0/3/x", "1/3/x", "0/2/y", "2/3/x", "1/2/y"} {
		t.send(with(pulsar.ChunkHeader, chunk))
	}
	t.expect(b, "2 4")
	a.Flow(1)
	t.expect(a, "0 1")
	a.Close()
	t.expect(b, "0 1 3")
}

// pausedChunks returns the first chunk of a message, which the second must not overtake.
func pausedChunks(t *topic) {
	c := t.subscribe(pulsar.Shared, 1)
	t.send(with(pulsar.ChunkHeader, "0/2/x"), with(pulsar.ChunkHeader, "1/2/x"), singles(1))
	t.expect(c, "0")
	began := time.Now().UnixMilli()
	c.Redeliver([]record.Offset{0}, 0)
	c.Flow(9)
	t.expect(c, "0' 1 2")
	t.equal(time.Now().UnixMilli()-began >= 300, "true")
}

func peekIsCharged(t *topic) {
	c := t.subscribe(pulsar.Shared, 0)
	large := []record.Record{{Value: make([]byte, 1000)}}
	t.send(large, large, large)
	ref := pulsar.Ref{TopicPartition: t.TopicPartition, Subscription: c.Stats().Name}
	found, err := ops.Invoke(t.ctx, t.anyBroker(), pulsar.OpPeekPulsar, pulsar.Operations.PeekPulsar,
		pulsar.PeekRequest{Ref: ref, Preceding: 2})
	t.ok(err)
	t.equal([]any{found.Entry, found.QuotaBytes() / 1000, pulsar.OpPeekPulsar.Quota == ops.FetchBytes}, "[2 2 true]")
}

// keys moves some of 40 keys to a second consumer, which gets each only when the first has finished with it.
func keys(t *topic) {
	round := singles(40)
	for i := range round {
		round[i].Key = fmt.Append(nil, i)
	}
	a := t.subscribe(pulsar.KeyShared, 99)
	t.send(round)
	t.equal(len(t.next(a).Entries), "40")
	b := t.subscribe(pulsar.KeyShared, 99)
	t.send(round)
	stayed := map[record.Offset]bool{}
	for _, e := range t.next(a).Entries {
		stayed[e.ID-40] = true
	}
	t.equal([]any{len(stayed) > 10 && len(stayed) < 30, b.Stats().Unacked}, "[true 0]")
	for id := range record.Offset(40) {
		if !stayed[id] {
			a.Ack([]pulsar.Ack{{Entry: id}}, false, nil)
			t.expect(b, fmt.Sprint(id+40))
		}
	}
}

func sticky(t *topic) {
	covering := func(start, end int32) option {
		return func(r *pulsar.SubscribeRequest) {
			r.Sticky, r.Ranges = true, []pulsar.HashRange{{Start: start, End: end}}
		}
	}
	t.send(with(pulsar.OrderingKeyHeader, "hello"), []record.Record{{Key: []byte("test")}})
	t.expect(t.subscribe(pulsar.KeyShared, 9, covering(0, 0xd213)), "1")
	t.refuses(pulsar.CodeRanges, pulsar.KeyShared, covering(0xd213, 0xffff))
	t.refuses(pulsar.CodeRanges, pulsar.KeyShared, covering(0xffff, 0x10000))
	t.refuses(pulsar.CodeBusy, pulsar.KeyShared)
	t.expect(t.subscribe(pulsar.KeyShared, 9, covering(0xfa47, 0xfa47)), "0")
}

func reader(t *topic) {
	later := time.Now().UnixMilli() + 60_000
	t.send(batch(3), []record.Record{{Timestamp: later}}, batch(2))
	fromTwo := func(r *pulsar.SubscribeRequest) { r.Durable, r.Start.Entry = false, 2 }
	c := t.subscribe(pulsar.Exclusive, 9, fromTwo)
	t.expect(c, "3 4")
	last, err := c.LastID(t.ctx)
	t.equal([]any{last, err}, "[{4 1 2} <nil>]")
	for want, to := range map[string]pulsar.Position{"0[100] 3 4": {Index: 2}, "3 4": {ByTime: true, TimeMs: later}} {
		t.ok(c.Seek(t.ctx, to))
		t.equal(ack(c, true, 4), pulsar.ErrClosed.Error())
		c.Close()
		c = t.subscribe(pulsar.Exclusive, 9, fromTwo)
		t.expect(c, want)
	}
	c.Close()
	t.equal(t.stats().Subscriptions, "[]")
}

func admin(t *topic) {
	t.send(batch(4), singles(2))
	t.fails(t.alter(pulsar.AlterRequest{Action: pulsar.Skip}), pulsar.CodeNotFound)
	for _, step := range []struct {
		pulsar.AlterRequest
		want string
	}{
		{pulsar.AlterRequest{Action: pulsar.Create}, "[6 map[]]"},
		{pulsar.AlterRequest{Action: pulsar.Skip, Count: 3}, "[3 map[]]"},
		{pulsar.AlterRequest{Action: pulsar.SetProperties, Properties: map[string]string{"a": "b"}}, "[3 map[a:b]]"},
		{pulsar.AlterRequest{Action: pulsar.Expire, To: pulsar.Position{Entry: pulsar.Latest}}, "[0 map[a:b]]"},
		{pulsar.AlterRequest{Action: pulsar.Reset, To: pulsar.Position{Entry: 4}}, "[2 map[a:b]]"},
	} {
		t.ok(t.alter(step.AlterRequest))
		s := t.stats().Subscriptions[0]
		t.equal([]any{s.Backlog, s.Properties}, step.want)
	}
	t.fails(t.alter(pulsar.AlterRequest{Action: pulsar.Create}), pulsar.CodeExists)
	t.refuses(api.CodeInvalidRequest, pulsar.Shared, func(r *pulsar.SubscribeRequest) { r.Durable = false })
	c := t.subscribe(pulsar.Shared, 0)
	t.fails(t.alter(pulsar.AlterRequest{Action: pulsar.Delete}), pulsar.CodeBusy)
	t.ok(t.alter(pulsar.AlterRequest{Action: pulsar.Delete, Force: true}))
	_, err := c.Next(t.ctx)
	t.equal(err, pulsar.ErrClosed.Error())
}

func unacked(t *topic) {
	t.send(with(pulsar.OpaqueHeader, "50000"), singles(1))
	c := t.subscribe(pulsar.Shared, 60_000)
	t.expect(c, "0")
	t.equal(c.Stats().Consumers[0].Blocked, "true")
	t.ok(ack(c, false, 0))
	t.expect(c, "1")
}

func deleted(t *topic) {
	t.send(singles(1), batch(3))
	c := t.subscribe(pulsar.Shared, 9)
	t.expect(c, "0 1")
	_, err := t.leader().DeleteRecords(t.ctx, t.TopicPartition, 2)
	t.ok(err)
	c.Redeliver(nil, 0)
	t.expect(c, "1[110]'")
	t.ok(ack(c, false, 1))
	t.equal(c.Stats().MarkDelete, "3")
}

func aborted(t *topic) {
	kafka, err := kgo.NewClient(kgo.SeedBrokers(t.cluster.Broker(1).KafkaAddr()), kgo.TransactionalID("t"))
	t.ok(err)
	defer kafka.Close()
	c := t.subscribe(pulsar.Shared, 9)
	for _, commit := range []kgo.TransactionEndTry{false, true, false} {
		t.ok(kafka.BeginTransaction())
		t.ok(kafka.ProduceSync(t.ctx, &kgo.Record{Topic: t.Topic}).FirstErr())
		t.ok(kafka.EndTransaction(t.ctx, commit))
	}
	t.expect(c, "2")
	t.ok(ack(c, false, 2))
	t.await("no backlog", func(s pulsar.Stats) bool { return s.End == 6 && s.Subscriptions[0].Backlog == 0 })
	t.equal(t.stats().Last.Entry, "2")
}

// compacted removes the first record of one delivered batch, and the second of another.
func compacted(t *topic) {
	records := append(append(batch(3), batch(3)...), singles(2)...)
	for i, key := range []byte("abcdefae") {
		records[i].Key, records[i].Value = []byte{key}, []byte{key}
	}
	t.send(records)
	t.subscribe(pulsar.Shared, 0)
	c := t.subscribe(pulsar.Shared, 9)
	t.expect(c, "0 3 6 7")
	t.send([]record.Record{{Key: []byte("g"), Value: []byte("g")}}) // replaces the dispatcher's window
	t.expect(c, "8")
	_, err := t.leader().AlterTopic(t.ctx, api.AlterTopicRequest{Name: t.Topic,
		Set: map[string]string{"cleanup.policy": "compact", "segment.ms": "50"}})
	t.ok(err)
	t.await("compaction", func(pulsar.Stats) bool { return len(t.cluster.ReadAll(t.Topic, 0)) == 7 })
	c.Close()
	t.expect(t.subscribe(pulsar.Shared, 9), "1 2 3[101] 6 7 8")
}

func retention(t *topic) {
	c := t.subscribe(pulsar.Exclusive, 0)
	for range 6 {
		t.send([]record.Record{{Timestamp: 1, Value: make([]byte, 600<<10)}})
	}
	t.ok(ack(c, true, 2))
	t.await("retention", func(s pulsar.Stats) bool { return s.Start > 0 })
	c.Flow(9)
	t.expect(c, "3 4 5")
	t.ok(c.Unsubscribe(t.ctx, false))
	t.await("an empty log", func(s pulsar.Stats) bool { return s.Start == 6 && s.Last.Entry == -1 })
}

func restart(t *topic) {
	t.send(singles(2), batch(3), batch(2))
	c := t.subscribe(pulsar.Shared, 0)
	t.ok(ack(c, false, 1))
	t.ok(ack(c, false, 2, 0b101))
	term, err := pulsar.Lead(t.ctx, t.leader(), t.TopicPartition)
	t.ok(err)
	t.ok(term.SaveProducerState(t.ctx, []byte("state")))
	t.cluster.StopAll()
	<-term.Done()
	for id := range api.BrokerID(3) {
		t.cluster.Launch(id + 1)
	}
	for id := range api.BrokerID(3) {
		t.cluster.AwaitReady(id + 1)
	}
	t.cluster.AwaitPreferred(t.Topic)
	t.expect(t.subscribe(pulsar.Shared, 9), "0 2[101] 5")
	term, err = pulsar.Lead(t.ctx, t.leader(), t.TopicPartition)
	t.ok(err)
	t.equal(string(term.ProducerState()), "state")
}
