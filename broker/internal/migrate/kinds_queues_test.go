package migrate_test

import (
	"fmt"
	"slices"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

const hourMs = 3_600_000

// take receives up to count messages, and locks them for an hour.
func (s *session) take(queue *pb.QueueRef, count int32) []*pb.Message {
	req := &pb.TakeMessagesRequest{Queue: queue, LockMs: hourMs, MaxMessages: count, WaitMs: 10_000}
	return try(pb.NewQueuesClient(s.dial(s.at.grpc)).Take(s.ctx, req)).must(s).GetMessages()
}

func writeQueue(s *session, name string) {
	s.createTopic(name+"-dead", nil)
	s.createTopic(name, settings{"queue": "true", "queue.dead.letter.topic": name + "-dead", "queue.priorities": "true",
		"queue.backoff.ms": "0"})
	q := s.client.Queue(name)
	send := func(value string, headers ...client.Header) {
		ok(s, q.Send(s.ctx, &client.Record{Value: []byte(value), Headers: headers}))
	}
	deliver := func(value string) *client.Message {
		send(value)
		m := try(q.Receive(s.ctx, 1, time.Hour)).must(s)[0]
		equal(s, "message", string(m.Value), value)
		return m
	}
	send("purged")
	ok(s, q.Purge(s.ctx))
	ok(s, deliver("accepted").Accept(s.ctx))
	ok(s, deliver("rejected").Reject(s.ctx, "invalid"))
	released, abandoned := deliver("released"), deliver("abandoned")
	ok(s, released.Release(s.ctx, 0))
	ok(s, abandoned.Extend(s.ctx, time.Second))
	send("scheduled", client.Due(time.Now().Add(century)))
	send("new")
	send("urgent", client.Priority(9))
	s.eventually("the dead letter is moved", func() bool { return try(q.Count(s.ctx)).must(s).Dead == 0 })
}

func checkQueue(s *session, name string) {
	queue := &pb.QueueRef{Queue: name}
	equal(s, "first message", string(s.take(queue, 1)[0].GetRecord().GetValue()), "urgent")
	deliveries := map[string]int32{}
	for len(deliveries) < 3 {
		for _, m := range s.take(queue, 10) {
			deliveries[string(m.GetRecord().GetValue())] = m.GetDeliveries()
		}
	}
	equal(s, "deliveries", deliveries, map[string]int32{"released": 2, "abandoned": 2, "new": 1})
	counts := try(s.client.Queue(name).Count(s.ctx)).must(s)
	equal(s, "counts", counts, client.QueueCounts{Locked: 4, Waiting: 1, Oldest: counts.Oldest})
	equal(s, "dead letters", valuesOf(s.read(name+"-dead", 0, false)), []string{"rejected"})
}

func writePurge(s *session, name string) {
	s.createTopic(name, settings{"queue": "true"})
	s.produceValues(name, "purged")
	ok(s, s.client.Queue(name).PurgeWithID(s.ctx, "first"))
	s.produceValues(name, "kept")
}

func checkPurge(s *session, name string) {
	q := s.client.Queue(name)
	ok(s, q.PurgeWithID(s.ctx, "first"))
	equal(s, "messages after a repeated purge", try(q.Count(s.ctx)).must(s).Ready, 1)
	ok(s, q.PurgeWithID(s.ctx, "second"))
	equal(s, "messages after a new purge", try(q.Count(s.ctx)).must(s).Ready, 0)
}

type object = map[string]any

type sqsResponse struct {
	QueueURL         string
	Attributes, Tags settings
	Messages         []struct {
		Body, ReceiptHandle string
		Attributes          settings
		MessageAttributes   map[string]struct{ StringValue string }
	}
}

func (s *session) sqs(action string, in object) (out sqsResponse) {
	s.Helper()
	ok(s, awsjson.SQS.At("http://"+s.at.sqs).Call(s.ctx, action, in, &out))
	return out
}

func (s *session) sendSQS(url, group, body string) {
	s.sqs("SendMessage", object{"QueueUrl": url, "MessageGroupId": group, "MessageBody": body,
		"MessageAttributes": object{"group": object{"DataType": "String", "StringValue": group}}})
}

var sqsAttributes = settings{"FifoQueue": "true", "ContentBasedDeduplication": "true", "VisibilityTimeout": "3600"}

func writeSQS(s *session, name string) {
	url := s.sqs("CreateQueue",
		object{"QueueName": name + ".fifo", "Attributes": sqsAttributes, "tags": settings{"team": "billing"}}).QueueURL
	try(s.admin.AlterTopic(s.ctx, name+".fifo", settings{"queue.expire.ms": "0", "retention.ms": "-1"}, nil)).must(s)
	receive := object{"QueueUrl": url, "WaitTimeSeconds": 20}
	s.sendSQS(url, "a", "deleted")
	handle := s.sqs("ReceiveMessage", receive).Messages[0].ReceiptHandle
	s.sqs("DeleteMessage", object{"QueueUrl": url, "ReceiptHandle": handle})
	s.sendSQS(url, "a", "abandoned")
	receive["VisibilityTimeout"] = 1
	equal(s, "message", s.sqs("ReceiveMessage", receive).Messages[0].Body, "abandoned")
	s.sendSQS(url, "a", "deleted") // a duplicate
	s.sendSQS(url, "a", "new")
}

func checkSQS(s *session, name string) {
	url := s.sqs("GetQueueUrl", object{"QueueName": name + ".fifo"}).QueueURL
	attributes := s.sqs("GetQueueAttributes", object{"QueueUrl": url, "AttributeNames": []string{"All"}}).Attributes
	for key, value := range sqsAttributes {
		equal(s, key, attributes[key], value)
	}
	equal(s, "tags", s.sqs("ListQueueTags", object{"QueueUrl": url}).Tags, settings{"team": "billing"})
	for _, want := range [][]string{{"abandoned", "2", "a"}, {"new", "1", "a"}} {
		got := s.sqs("ReceiveMessage", object{"QueueUrl": url, "WaitTimeSeconds": 20,
			"AttributeNames": []string{"All"}, "MessageAttributeNames": []string{"All"}}).Messages
		equal(s, "messages", len(got), 1)
		m := got[0]
		equal(s, "message",
			[]string{m.Body, m.Attributes["ApproximateReceiveCount"], m.MessageAttributes["group"].StringValue}, want)
		s.sqs("DeleteMessage", object{"QueueUrl": url, "ReceiptHandle": m.ReceiptHandle})
	}
}

const (
	topicPath        = "projects/p/topics/"
	subscriptionPath = "projects/p/subscriptions/"
	snapshotPath     = "projects/p/snapshots/"
	// Push subscriptions have no messages, so nothing is sent to this address.
	pushEndpoint = "http://127.0.0.1:9/push"
	filter       = `attributes.text != "filtered"`
)

func (s *session) subscriber() pubsubpb.SubscriberClient {
	return pubsubpb.NewSubscriberClient(s.dial(s.at.pubsub))
}

// pull receives and acknowledges exactly these messages, which are sorted.
func (s *session) pull(subscription string, want ...string) {
	s.Helper()
	sub := s.subscriber()
	var got, ids []string
	for len(got) < len(want) {
		resp := try(sub.Pull(s.ctx, &pubsubpb.PullRequest{Subscription: subscription, MaxMessages: 10})).must(s)
		for _, m := range resp.GetReceivedMessages() {
			got, ids = append(got, string(m.GetMessage().GetData())), append(ids, m.GetAckId())
		}
	}
	slices.Sort(got)
	equal(s, "messages", got, want)
	try(sub.Acknowledge(s.ctx, &pubsubpb.AcknowledgeRequest{Subscription: subscription, AckIds: ids})).must(s)
}

func writePubSub(s *session, name string) {
	pub, sub := pubsubpb.NewPublisherClient(s.dial(s.at.pubsub)), s.subscriber()
	topic, subscription, labels := topicPath+name, subscriptionPath+name, settings{"team": "billing"}
	publish := func(text string) {
		try(pub.Publish(s.ctx, &pubsubpb.PublishRequest{Topic: topic,
			Messages: []*pubsubpb.PubsubMessage{{Data: []byte(text), Attributes: settings{"text": text}}}})).must(s)
	}
	try(pub.CreateTopic(s.ctx, &pubsubpb.Topic{Name: topic, Labels: labels})).must(s)
	for _, path := range []string{subscription, subscription + "-rewound"} {
		try(sub.CreateSubscription(s.ctx, &pubsubpb.Subscription{
			Name: path, Topic: topic, Labels: labels, AckDeadlineSeconds: 300, Filter: filter,
		})).must(s)
		s.setConfig(kmsg.ConfigResourceTypeGroupConfig, path[len(subscriptionPath):], "queue.expire.ms", "0")
	}
	publish("a")
	s.pull(subscription, "a")
	publish("b")
	try(sub.CreateSnapshot(s.ctx,
		&pubsubpb.CreateSnapshotRequest{Name: snapshotPath + name, Subscription: subscription, Labels: labels})).must(s)
	s.setConfig(kmsg.ConfigResourceTypeGroupConfig, "snapshots/"+name, api.SubscriptionSaved,
		fmt.Sprint(time.Now().Add(century).UnixMilli())) // the snapshot must not expire
	s.pull(subscription, "b")
	s.pull(subscription+"-rewound", "a", "b")
	s.seek(subscription+"-rewound", snapshotPath+name)
	publish("filtered")
	publish("c")
	try(sub.CreateSubscription(s.ctx, &pubsubpb.Subscription{Name: subscription + "-push", Topic: topic,
		Filter: "attributes:never", PushConfig: &pubsubpb.PushConfig{PushEndpoint: pushEndpoint}})).must(s)
}

func (s *session) seek(subscription, snapshot string) {
	try(s.subscriber().Seek(s.ctx, &pubsubpb.SeekRequest{Subscription: subscription,
		Target: &pubsubpb.SeekRequest_Snapshot{Snapshot: snapshot}})).must(s)
}

func checkPubSub(s *session, name string) {
	pub, sub := pubsubpb.NewPublisherClient(s.dial(s.at.pubsub)), s.subscriber()
	subscription, labels := subscriptionPath+name, settings{"team": "billing"}
	topic := try(pub.GetTopic(s.ctx, &pubsubpb.GetTopicRequest{Topic: topicPath + name})).must(s)
	equal(s, "labels of the topic", topic.GetLabels(), labels)
	snapshot := try(sub.GetSnapshot(s.ctx, &pubsubpb.GetSnapshotRequest{Snapshot: snapshotPath + name})).must(s)
	equal(s, "labels of the snapshot", snapshot.GetLabels(), labels)
	got := try(sub.GetSubscription(s.ctx, &pubsubpb.GetSubscriptionRequest{Subscription: subscription})).must(s)
	equal(s, "subscription", []any{got.GetLabels(), got.GetAckDeadlineSeconds(), got.GetFilter()},
		[]any{labels, int32(300), filter})
	got = try(sub.GetSubscription(s.ctx, &pubsubpb.GetSubscriptionRequest{Subscription: subscription + "-push"})).must(s)
	equal(s, "push endpoint", got.GetPushConfig().GetPushEndpoint(), pushEndpoint)
	s.pull(subscription+"-rewound", "b", "c")
	s.pull(subscription, "c")
	s.seek(subscription, snapshotPath+name)
	s.pull(subscription, "b", "c")
}
