package dispatch_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// topic is one test's partition, with its subscription "s".
type topic struct {
	testing.TB
	pulsar.Ref
	cluster *brokertest.Cluster
	ctx     context.Context
}

func newTopic(t testing.TB, c *brokertest.Cluster, name string) *topic {
	c.CreateTopic(name, 1, 3, "segment.bytes", "1048576")
	c.AwaitPreferred(name)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return &topic{t, pulsar.Ref{TopicPartition: api.TopicPartition{Topic: name}, Subscription: "s"}, c, ctx}
}

func (t *topic) ok(err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func (t *topic) equal(got any, want string) {
	if t.Helper(); fmt.Sprint(got) != want {
		t.Fatalf("got %v, want %s", got, want)
	}
}

func (t *topic) fails(err error, code api.Code) {
	if t.Helper(); err == nil || api.CodeOf(err) != code {
		t.Fatalf("got %v, want %s", err, code)
	}
}

func (t *topic) leader() api.Broker { return t.cluster.Broker(t.cluster.Leader(t.Topic, 0)) }

func (t *topic) anyBroker() api.Broker { return t.cluster.Broker(t.cluster.Running()[0]) }

func singles(n int) []record.Record { return make([]record.Record, n) }

func batch(n int) []record.Record {
	return append(with(pulsar.BatchHeader, strconv.Itoa(n)), singles(n-1)...)
}

func with(header, value string) []record.Record {
	return []record.Record{{Headers: []record.HeaderField{{Key: header, Value: []byte(value)}, pulsar.Writer(-1, -1)}}}
}

// send appends one record batch.
func (t *topic) send(entries ...[]record.Record) {
	t.Helper()
	builder := record.NewBuilder(record.BuilderOptions{})
	for _, r := range slices.Concat(entries...) {
		r.Timestamp = cmp.Or(r.Timestamp, time.Now().UnixMilli())
		t.ok(builder.Append(r))
	}
	b, err := builder.Build()
	t.ok(err)
	_, err = t.anyBroker().AppendAnywhere(t.ctx, api.AppendRequest{TopicPartition: t.TopicPartition, Batch: b})
	t.ok(err)
}

type option = func(*pulsar.SubscribeRequest)

func (t *topic) try(kind pulsar.Type, options ...option) (pulsar.Consumer, error) {
	req := pulsar.SubscribeRequest{Ref: t.Ref, Type: kind, Durable: true, Start: pulsar.Position{Entry: pulsar.Earliest}}
	for _, o := range options {
		o(&req)
	}
	return pulsar.Subscribe(t.ctx, t.leader(), req)
}

func (t *topic) refuses(code api.Code, kind pulsar.Type, options ...option) {
	t.Helper()
	_, err := t.try(kind, options...)
	t.fails(err, code)
}

func (t *topic) subscribe(kind pulsar.Type, permits uint32, options ...option) pulsar.Consumer {
	t.Helper()
	c, err := t.try(kind, options...)
	t.ok(err)
	t.Cleanup(c.Close)
	c.Flow(permits)
	return c
}

func (t *topic) next(c pulsar.Consumer) pulsar.Delivery {
	t.Helper()
	d, err := c.Next(t.ctx)
	t.ok(err)
	return d
}

// expect takes entries, each written as its ID, its ack set in binary, and a quote for each redelivery.
func (t *topic) expect(c pulsar.Consumer, want string) {
	t.Helper()
	var got []string
	for len(got) < len(strings.Fields(want)) {
		for _, e := range t.next(c).Entries {
			text := strings.TrimSuffix(fmt.Sprintf("%d%b", e.ID, e.AckSet), "[]")
			got = append(got, text+strings.Repeat("'", int(e.Redeliveries)))
		}
	}
	t.equal(strings.Join(got, " "), want)
}

func ack(c pulsar.Consumer, cumulative bool, id record.Offset, ackSet ...int64) error {
	done := make(chan error, 1)
	c.Ack([]pulsar.Ack{{Entry: id, AckSet: ackSet}}, cumulative, func(err error) { done <- err })
	return <-done
}

func (t *topic) alter(req pulsar.AlterRequest) error {
	req.Ref = t.Ref
	return pulsar.Alter(t.ctx, t.anyBroker(), req)
}

func (t *topic) stats() pulsar.Stats {
	t.Helper()
	stats, err := pulsar.Describe(t.ctx, t.anyBroker(), t.TopicPartition)
	t.ok(err)
	return stats
}

func (t *topic) await(what string, done func(pulsar.Stats) bool) {
	for t.Helper(); !done(t.stats()); {
		if !wake.Pause(t.ctx, 5*time.Millisecond) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
