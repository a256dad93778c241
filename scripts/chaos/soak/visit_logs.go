package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
	"github.com/flotilla-log/flotilla/client"
)

func (v visit) viaClassicGroup(ctx context.Context) error {
	return v.joinGroup(ctx, kgo.Balancers(kgo.CooperativeStickyBalancer()))
}

func (v visit) viaConsumerGroup(ctx context.Context) error {
	return v.joinGroup(ctx, kgo.ServerSideBalancer())
}

// joinGroup leaves committed offsets to expire. A static member stays in its group when its client closes.
func (v visit) joinGroup(ctx context.Context, protocol kgo.Opt) error {
	opts := []kgo.Opt{protocol, kgo.ClientID(v.id), kgo.ConsumerGroup(v.id), kgo.ConsumeTopics(lastingTopic),
		kgo.DisableAutoCommit(), kgo.SessionTimeout(6 * time.Second), kgo.HeartbeatInterval(time.Second)}
	if v.abandons {
		opts = append(opts, kgo.InstanceID(v.id))
	}
	k, err := v.kafka(opts...)
	if err != nil {
		return err
	}
	if err := k.PollFetches(ctx).Err(); err != nil {
		return err
	}
	return k.CommitUncommittedOffsets(ctx)
}

// viaShareGroup has an idempotent producer and a topic of its own. As in Kafka, a share group does not expire.
func (v visit) viaShareGroup(ctx context.Context) error {
	if err := v.createTopic(ctx, v.id, 1, nil); err != nil {
		return err
	}
	if err := v.shareRecord(ctx); err != nil {
		return err
	}
	return errors.Join(v.admin.DeleteTopic(ctx, v.id), v.admin.DeleteGroup(ctx, v.id))
}

func (v visit) shareRecord(ctx context.Context) error {
	k, err := v.dialKafka(appUser, kgo.ClientID(v.id), kgo.ShareGroup(v.id), kgo.ConsumeTopics(v.id))
	if err != nil {
		return err
	}
	defer k.Close()
	if err := k.ProduceSync(ctx, &kgo.Record{Topic: v.id, Value: []byte(v.id)}).FirstErr(); err != nil {
		return err
	}
	fetches := k.PollFetches(ctx)
	for _, r := range fetches.Records() {
		r.Ack(kgo.AckAccept)
		err = v.expect(string(r.Value))
	}
	return errors.Join(err, fetches.Err(), k.FlushAcks(ctx))
}

// viaTransaction leaves its transactional ID to expire, and an abandoned transaction to time out.
func (v visit) viaTransaction(ctx context.Context) error {
	k, err := v.kafka(kgo.ClientID(v.id), kgo.TransactionalID(v.id), kgo.TransactionTimeout(10*time.Second))
	if err != nil {
		return err
	}
	if err := k.BeginTransaction(); err != nil {
		return err
	}
	err = k.ProduceSync(ctx, &kgo.Record{Topic: lastingTopic, Key: []byte(v.id), Value: []byte(v.id)}).FirstErr()
	if err != nil || v.abandons {
		return err
	}
	return k.EndTransaction(ctx, kgo.TryCommit)
}

func (v visit) viaGo(ctx context.Context) error {
	c, err := v.dialGo(appUser, v.procs.Addrs()...)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	q := c.Queue(lastingQueue)
	if err := q.Send(ctx, &client.Record{Key: []byte(v.id), Value: []byte(v.id)}); err != nil {
		return err
	}
	messages, err := q.Receive(ctx, 10, visitEvery)
	if v.abandons { // a later visit gets the messages
		return err
	}
	for _, m := range messages {
		err = errors.Join(err, m.Accept(ctx))
	}
	return err
}

// viaACLs writes enough to the metadata log for an hour to cover several truncations.
func (v visit) viaACLs(ctx context.Context) error {
	for i := range 2 {
		acl := appACL("topic", fmt.Sprint(v.id, "-", i), "read")
		if err := v.admin.CreateACLs(ctx, acl); err != nil {
			return err
		}
		if _, err := v.admin.DeleteACLs(ctx, acl); err != nil {
			return err
		}
	}
	return nil
}

// viaPulsar abandons a non-durable subscription, or deletes a durable one.
func (v visit) viaPulsar(context.Context) error {
	const topic = "persistent://public/default/" + lastingPulsar
	c := v.dialPulsarLeader(topic)
	defer c.Close()
	pulsar.Ask[pulsar.Success](c, &pulsar.Subscribe{Topic: topic, Subscription: v.id, Type: pulsar.Exclusive, Name: v.id,
		Durable: new(!v.abandons)})
	pulsar.Ask[pulsar.ProducerSuccess](c, &pulsar.Producer{Topic: topic, RequestID: 1, Name: v.id})
	c.Publish(pulsar.Metadata{Producer: v.id}, v.id)
	pulsar.Await[pulsar.SendReceipt](c)
	pulsar.Ask[pulsar.Message](c, &pulsar.Flow{Permits: 1})
	if c.Err != nil {
		return c.Err
	}
	body := c.Payload()
	if !v.abandons {
		pulsar.Ask[pulsar.Success](c, &pulsar.Unsubscribe{RequestID: 2})
	}
	return errors.Join(c.Err, v.expect(body))
}
