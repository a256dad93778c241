package access

import (
	"crypto/tls"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/flotilla-log/flotilla/broker/api"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

var kafkaWays = ways{listener: "kafka", in: []path{
	{name: "produce", kinds: aLog | anAMQPQueue, open: func(t *trial) func() {
		k := t.kafka(t.certificate)
		return func() { t.produceWith(k, t.body) }
	}},
	{name: "transaction", kinds: aLog, open: func(t *trial) func() {
		begin, commit := t.kafkaTransactions()
		return func() {
			begin(t.body)
			commit()
		}
	}},
	// As in Kafka, the records are in the log before the commit, which needs only the transactional ID.
	{name: "open transaction", kinds: aLog, after: outlives, open: func(t *trial) func() {
		return t.ahead(t.kafkaTransactions())
	}},
	{name: "dead letters of a share group", kinds: aLog, after: outlives, open: func(t *trial) func() {
		t.createTopic(t.own, nil)
		reject := t.rejectingShareGroup(t.own)
		t.copyDeadLetters(t.name)
		return func() {
			t.produce(t.own, t.body)
			reject()
		}
	}},
}, out: []path{
	{name: "fetch session", kinds: aLog | anAMQPQueue | aTopic, open: fetching()},
	{name: "fetch without a session", kinds: aLog, open: fetching(kgo.DisableFetchSessions())},
	{name: "fetch by topic name", kinds: aLog, open: fetching(kgo.MaxVersions(kversion.V2_8_0()))},
	{name: "queue of another user's subscription", kinds: aTopic, delegated: true,
		open: func(t *trial) func() { return t.fetcher(t.foreignSubscription()) }},
	{name: "share group", kinds: aLog, open: func(t *trial) func() {
		t.shareFromStart()
		return t.fetcher(t.name, kgo.ShareGroup(t.own))
	}},
	{name: "dead letters of another user's share group", kinds: aLog, after: outlives, open: func(t *trial) func() {
		receive, reject := t.ownQueue(), t.rejectingShareGroup(t.name)
		t.put("starts the group")
		reject()
		t.copyDeadLetters(t.own)
		return func() {
			reject()
			receive()
		}
	}},
}}

func (t *trial) kafka(config *tls.Config, options ...kgo.Opt) *kgo.Client {
	if t.sendsPassword(config) {
		options = append(options, kgo.SASL(plain.Auth{User: t.plain.user, Pass: t.plain.password}.AsMechanism()))
	}
	k, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(t.broker.Addr("kafka")), kgo.DialTLSConfig(config),
		kgo.ProducerLinger(0), kgo.FetchMaxWait(200 * time.Millisecond), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.KeepRetryableFetchErrors()}, options...)...)
	must(t.T, err)
	t.Cleanup(k.Close)
	return k
}

func (t *trial) produceWith(k *kgo.Client, body string) {
	t.note(k.ProduceSync(t.ctx, &kgo.Record{Topic: t.name, Value: []byte(body)}).FirstErr())
}

func (t *trial) kafkaTransactions() (begin func(body string), commit func()) {
	t.grant(t.acl(api.OpAll, api.ResourceTransactionalID, t.own))
	k := t.kafka(t.certificate, kgo.TransactionalID(t.own))
	begin = func(body string) {
		must(t.T, k.BeginTransaction())
		t.produceWith(k, body)
	}
	return begin, func() { t.note(k.EndTransaction(t.ctx, kgo.TransactionEndTry(t.failure == nil))) }
}

func fetching(options ...kgo.Opt) func(*trial) func() {
	return func(t *trial) func() { return t.fetcher(t.queue(), options...) }
}

func (t *trial) fetcher(topic string, options ...kgo.Opt) func() {
	k := t.kafka(t.certificate, append([]kgo.Opt{kgo.ConsumeTopics(topic)}, options...)...)
	return func() {
		t.receiveEventually(func() (any, error) {
			fetches, values := k.PollFetches(t.ctx), ""
			for _, r := range fetches.Records() {
				values += string(r.Value)
			}
			return values, fetches.Err()
		})
	}
}

func (t *trial) shareFromStart() {
	must(t.T, t.broker.AlterGroup(t.ctx,
		api.AlterGroupRequest{Group: t.own, Set: map[string]string{"share.auto.offset.reset": "earliest"}}))
}

// rejectingShareGroup returns a function with which a super user rejects the next record in the user's group.
func (t *trial) rejectingShareGroup(topic string) (reject func()) {
	t.shareFromStart()
	k := t.kafka(t.broker.root, kgo.ConsumeTopics(topic), kgo.ShareGroup(t.own))
	return func() {
		var got []*kgo.Record
		for len(got) == 0 {
			must(t.T, t.ctx.Err())
			got = k.PollFetches(t.ctx).Records()
		}
		got[0].Ack(kgo.AckReject)
		must(t.T, k.FlushAcks(t.ctx))
	}
}

func (t *trial) copyDeadLetters(to string) {
	t.note(errorOf(pb.NewQueuesClient(t.grpc()).AlterSubscription(t.ctx, &pb.AlterSubscriptionRequest{
		Subscription: t.own,
		Set: map[string]string{
			"errors.deadletterqueue.topic.name": to, "errors.deadletterqueue.copy.record.enable": "true",
		},
	})))
}
