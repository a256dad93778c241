package dispatch_test

import (
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/proto/record"
)

func dueIn(delay time.Duration, n int) []record.Record {
	return slices.Repeat([]record.Record{{Headers: []record.HeaderField{record.Due(time.Now().Add(delay))}}}, n)
}

func TestPagedMessages(test *testing.T) {
	cluster := brokertest.Start(test, brokertest.Options{Tune: func(c *broker.Config) { c.Seams.PulsarDelayedMax = 4 }})
	t := newTopic(test, cluster, "paged")
	t.send(dueIn(time.Hour, 5000), singles(1), dueIn(time.Hour, 5000), dueIn(time.Second, 1))
	c := t.subscribe(pulsar.Shared, 10)
	t.expect(c, "5000 10001")
	for _, id := range []record.Offset{5000, 10001, 5003} {
		t.ok(ack(c, false, id))
	}
	t.await("the eviction", func(s pulsar.Stats) bool { return s.Subscriptions[0].AckedRanges == 0 })
	t.ok(c.Flush(t.ctx))

	cluster.Crash(cluster.Leader(t.Topic, 0))
	s := t.stats().Subscriptions[0]
	t.equal([]any{s.Backlog, s.Delayed, s.MarkDelete}, "[9999 9999 -1]")
	t.ok(t.alter(pulsar.AlterRequest{Action: pulsar.Skip, Count: 5001}))
	t.equal(t.stats().Subscriptions[0].Backlog, "4998")
	t.expect(t.subscribe(pulsar.Exclusive, 3), "5002 5004 5005")
	t.ok(t.alter(pulsar.AlterRequest{Action: pulsar.Expire, To: pulsar.Position{Entry: pulsar.Latest}}))
	t.equal(t.stats().Subscriptions[0].Backlog, "0")
}
