package dispatch_test

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/dispatch"
)

func (t *topic) begin() pulsar.TransactionID {
	t.Helper()
	id, err := pulsar.Begin(t.ctx, t.anyBroker(), 0, 5*time.Minute)
	t.ok(err)
	return id
}

// ackIn acknowledges the first message in a transaction.
func (t *topic) ackIn(id pulsar.TransactionID, c pulsar.Consumer) {
	t.Helper()
	done := make(chan error, 1)
	t.ok(pulsar.AckIn(t.ctx, c, id, []pulsar.Ack{{}}, false, func(err error) { done <- err }))
	t.ok(<-done)
}

// awaitGauges waits for the values of the metrics of transactions.
func (t *topic) awaitGauges(s *dispatch.Service, want string) {
	t.Helper()
	t.cluster.Eventually("the gauges "+want, func() error {
		got := fmt.Sprint(s.PendingRanges(), s.PendingRatio(), s.TransactionBytes(), s.TransactionsInDoubt())
		if got != want {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
}

// The lost batch has never reached the partition, so no marker tells the leader of the transaction's end.
func doubtLastsUntilTheEnd(t *topic) {
	id, b, l := t.begin(), t.leader(), t.term()
	lose := func(context.Context, api.TransactionRef, int32) (int, error) {
		return 1, api.Errorf(api.CodeRequestTimedOut, "the outcome is unknown")
	}
	t.fails(pulsar.AppendIn(t.ctx, b, l, id, lose), api.CodeRequestTimedOut)
	t.fails(pulsar.AppendIn(t.ctx, b, l, id, lose), api.CodeInvalidRequest)
	t.equal(dispatch.ServiceOf(l).TransactionsInDoubt(), "1")
	t.ok(pulsar.End(t.ctx, b, id, false))
	t.awaitGauges(dispatch.ServiceOf(l), "0 0 0 0")
}

// A commit ends the transaction, and does not reach a later subscription or topic of the same name.
func deletionsInTransactions(t *topic) {
	const onePending = "9 9e-05 864 0"
	t.send(singles(1))
	service, id := dispatch.ServiceOf(t.term()), t.begin()
	t.ackIn(id, t.subscribe(pulsar.Shared, 0))
	t.awaitGauges(service, onePending)
	t.ok(t.alter(pulsar.AlterRequest{Action: pulsar.Delete, Force: true}))
	t.awaitGauges(service, "0 0 0 0")
	t.createNamed("s")
	t.commit(id)
	t.equal(t.backlogs(), "map[s:1]")

	id = t.begin()
	t.ackIn(id, t.subscribe(pulsar.Shared, 0))
	t.awaitGauges(service, onePending)
	t.ok(t.anyBroker().DeleteTopic(t.ctx, api.DeleteTopicRequest{Name: t.Topic}))
	t.awaitGauges(service, "0 0 0 0")
	t.awaitDeletion(t.Topic)
	t = newTopic(t.TB, t.cluster, t.Topic)
	t.send(singles(1))
	t.createNamed("s")
	t.commit(id)
	t.equal(t.backlogs(), "map[s:1]")
}

// commit also waits until the coordinator has written all markers.
func (t *topic) commit(id pulsar.TransactionID) {
	t.Helper()
	t.ok(pulsar.End(t.ctx, t.anyBroker(), id, true))
	t.cluster.Eventually("the end of all transactions", func() error {
		all, err := t.anyBroker().ListTransactions(t.ctx)
		for _, d := range all {
			if d.State != "CompleteCommit" && d.State != "CompleteAbort" {
				return fmt.Errorf("%s is in state %s", d.TransactionalID, d.State)
			}
		}
		return err
	})
}

func (t *topic) awaitDeletion(name string) {
	t.Helper()
	for _, broker := range t.cluster.Running() {
		t.cluster.Eventually("the deletion", func() error {
			if !t.cluster.Broker(broker).Metadata([]string{name}).Topics[0].Unknown {
				return fmt.Errorf("broker %d has the topic", broker)
			}
			return nil
		})
	}
}

// The subscription keeps the deleted topic under another name, where the marker has to find it.
func commitReachesARetainedTopic(t *topic) {
	name, b := t.Topic+"-queue", t.anyBroker()
	t.cluster.CreateTopic(name, 1, 3, "queue", "true")
	t.cluster.AwaitPreferred(name)
	d, err := b.DescribeTopic(t.ctx, name)
	t.ok(err)
	t.ok(b.AlterGroup(t.ctx, api.AlterGroupRequest{Group: name,
		Set: map[string]string{api.SubscriptionTopic: api.TopicAndID(name, d.ID)}}))
	kafka, err := kgo.NewClient(kgo.SeedBrokers(t.cluster.Broker(1).KafkaAddr()), kgo.TransactionalID(name))
	t.ok(err)
	defer kafka.Close()
	t.ok(kafka.BeginTransaction())
	t.ok(kafka.ProduceSync(t.ctx, &kgo.Record{Topic: name, Value: []byte("committed")}).FirstErr())
	t.ok(b.DeleteTopic(t.ctx, api.DeleteTopicRequest{Name: name, KeepBacklog: true}))
	t.awaitDeletion(name)
	t.ok(kafka.EndTransaction(t.ctx, kgo.TryCommit))
	ref := api.QueueRef{Queue: api.RetainedTopic(name, d.ID), Subscription: name}
	t.cluster.Eventually("the committed record", func() error {
		got, err := b.ReceiveMessages(t.ctx, api.ReceiveRequest{QueueRef: ref, Max: 1})
		if len(got) == 0 {
			return fmt.Errorf("no message: %v", err)
		}
		t.equal(string(got[0].Record.Value), "committed")
		return nil
	})
}
