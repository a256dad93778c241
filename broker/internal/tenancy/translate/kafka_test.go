package translate_test

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
)

func (u *user) kafka(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(u.broker.Addr("kafka")), kgo.DialTLSConfig(u.anonymous),
		kgo.SASL(scram.Auth{User: u.login, Pass: u.mark}.AsSha256Mechanism()), kgo.ClientID(u.mark),
		kgo.FetchMaxWait(100*time.Millisecond))...)
	u.must(err)
	u.Cleanup(cl.Close)
	return cl
}

func (u *user) kafkaWrite() {
	for _, name := range []string{"orders", "only-" + u.mark} {
		u.ok(u.native.Admin().CreateTopic(u.ctx, client.TopicSpec{Name: name, Partitions: 1}))
	}
	u.must(u.broker.AlterGroup(u.ctx, api.AlterGroupRequest{Group: u.key.Qualify("share"),
		Set: map[string]string{"share.auto.offset.reset": "earliest"}}))
	cl := u.kafka(kgo.TransactionalID("txn"))
	u.must(cl.BeginTransaction())
	u.must(cl.ProduceSync(u.ctx, &kgo.Record{Topic: "orders", Value: []byte(u.mark)}).FirstErr())
	u.has(u.ok(u.native.Admin().ListTransactions(u.ctx)), "orders")
	u.must(cl.EndTransaction(u.ctx, kgo.TryCommit))
}

func (u *user) kafkaRead() {
	all, committed := kgo.ConsumeTopics(".*orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted())
	for group, cl := range map[string]*kgo.Client{
		"classic":  u.kafka(kgo.ConsumerGroup("classic"), all, kgo.ConsumeRegex(), committed),
		"consumer": u.kafka(kgo.ConsumerGroup("consumer"), all, kgo.ConsumeRegex(), kgo.ServerSideBalancer()),
		"share":    u.kafka(kgo.ShareGroup("share"), kgo.ConsumeTopics("orders")),
	} {
		var records []*kgo.Record
		for len(records) == 0 {
			fetches := cl.PollFetches(u.ctx)
			if records = fetches.Records(); fetches.Err() != nil {
				u.Fatalf("%s, group %s: %v", u.mark, group, fetches.Err())
			}
		}
		if r := records[0]; len(records) != 1 || r.Topic != "orders" || r.Offset != 0 || string(r.Value) != u.mark {
			u.Errorf("%s, group %s: %d records, first %+v", u.mark, group, len(records), r)
		}
		if group != "share" {
			u.must(cl.CommitRecords(u.ctx, records...))
		}
		u.has(u.ok(u.native.Admin().DescribeGroup(u.ctx, group)), "orders")
	}
	u.has(u.ok(u.native.Admin().ListClients(u.ctx)), u.mark)
	u.has(u.ok(kmsg.NewPtrDescribeLogDirsRequest().RequestWith(u.ctx, u.kafka())), "only-"+u.mark)
}

// fetch reads the topic "orders" of owner by its ID, or continues a session if owner is nil.
func (u *user) fetch(owner *user, session, epoch int32) *kmsg.FetchResponse {
	req := kmsg.NewPtrFetchRequest()
	req.SessionID, req.SessionEpoch = session, epoch
	if owner != nil {
		id := u.broker.Metadata([]string{owner.key.Qualify("orders")}).Topics[0].ID
		req.Topics = []kmsg.FetchRequestTopic{
			{TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	}
	resp, err := req.RequestWith(u.ctx, u.kafka().SeedBrokers()[0])
	u.must(err)
	return resp
}

func (u *user) kafkaSessions() {
	session := u.fetch(u, 0, 0).SessionID
	for _, other := range u.all {
		if other == u {
			continue
		}
		if code := other.fetch(nil, session, 1).ErrorCode; code != kerr.FetchSessionIDNotFound.Code {
			u.Errorf("%s continues a session of %s: code %d", other.mark, u.mark, code)
		}
		other.fetch(nil, session, -1) // must not close it
	}
	u.must(kerr.ErrorForCode(u.fetch(nil, session, 1).ErrorCode))
}

func (u *user) kafkaTopicIDs() {
	for _, owner := range u.all {
		want := kerr.UnknownTopicID.Code
		if owner == u {
			want = 0
		}
		if code := u.fetch(owner, 0, -1).Topics[0].Partitions[0].ErrorCode; code != want {
			u.Errorf("%s fetches a topic of %s: code %d, want %d", u.mark, owner.mark, code, want)
		}
	}
}
