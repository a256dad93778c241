package translate_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	amqp "github.com/rabbitmq/amqp091-go"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/client"
)

func (u *user) grpcWrite() {
	u.ok(u.native.Admin().CreateTopic(u.ctx, client.TopicSpec{Name: "jobs", Partitions: 1,
		Settings: map[string]string{"queue": "true", "subscriptions.only": "a,b"}}))
	u.must(u.native.Queue("jobs").Send(u.ctx, &client.Record{Value: []byte(u.mark)}))
}

func (u *user) grpcRead() {
	admin := u.native.Admin()
	messages, err := u.native.Subscription("jobs", "a").Receive(u.ctx, 10, time.Minute)
	u.must(err)
	u.has(string(messages[0].Value), u.mark)
	u.has(u.ok(u.native.Queue("jobs").Subscriptions(u.ctx)), "[a b]")
	group, err := u.native.NewGroupConsumer("native", []string{"jobs"}, client.WithStart(client.Earliest()))
	u.must(err)
	defer func() { u.must(group.Close(u.ctx)) }()
	records, err := group.Poll(u.ctx)
	u.must(err)
	u.has(string(records[0].Value), u.mark)
	u.has(u.ok(admin.ListTopics(u.ctx, true)), "jobs")
	u.has(u.ok(admin.DescribeTopic(u.ctx, "jobs")), "a,b")
	u.has(u.ok(admin.ListGroups(u.ctx)), "native")
	u.has(u.ok(admin.ListUsers(u.ctx)), "ada")
	u.has(u.ok(admin.ListACLs(u.ctx, client.ACL{})), "User:ada")
	u.ok(admin.Status(u.ctx))
	_, err = admin.CreateTopic(u.ctx, client.TopicSpec{Name: "jobs"})
	u.has(u.ok(err, nil), "jobs")
	for _, other := range u.all[1:] {
		_, existing := admin.DescribeTopic(u.ctx, other.key.Qualify("jobs"))
		_, missing := admin.DescribeTopic(u.ctx, other.key.Qualify("none"))
		if existing == nil || existing.Error() != strings.ReplaceAll(fmt.Sprint(missing), "none", "jobs") {
			u.Errorf("%s tells stored names apart: %v, %v", u.mark, existing, missing)
		}
	}
}

func (u *user) sqs(action, format string, args ...any) string {
	u.Helper()
	return u.ok(u.request("sqs", http.MethodPost, "/", fmt.Sprintf(format, args...), awsjson.SQS.Header(action)))
}

const deadARN = "arn:aws:sqs:us-east-1:000000000000:dead"

func (u *user) queueURL(name string) string {
	return "https://" + u.broker.Addr("sqs") + "/000000000000/" + name
}

func (u *user) sqsWrite() {
	u.sqs("CreateQueue", `{"QueueName":"dead"}`)
	u.sqs("CreateQueue", `{"QueueName":"work","tags":{"of":%q},"Attributes":{"RedrivePolicy":%q}}`, u.mark,
		`{"maxReceiveCount":1,"deadLetterTargetArn":"`+deadARN+`"}`)
	u.sqs("SendMessage", `{"QueueUrl":%q,"MessageBody":%q}`, u.queueURL("work"), u.mark)
}

func (u *user) sqsRead() {
	received := func(queue string) bool {
		return strings.Contains(u.sqs("ReceiveMessage", `{"QueueUrl":%q,"VisibilityTimeout":0,"AttributeNames":["All"]}`,
			u.queueURL(queue)), `"Body":"`+u.mark)
	}
	for !received("dead") {
		received("work")
	}
	u.sqs("StartMessageMoveTask", `{"SourceArn":%q}`, deadARN)
	for !received("work") {
		u.sqs("ListMessageMoveTasks", `{"SourceArn":%q}`, deadARN)
	}
	u.has(u.sqs("ListQueues", "{}"), "/work")
	u.has(u.sqs("GetQueueAttributes", `{"QueueUrl":%q,"AttributeNames":["All"]}`, u.queueURL("work")), deadARN)

	u.sqs("CreateQueue", `{"QueueName":"queue-%s"}`, u.mark)
	parts, ada := inspect.Of(u.broker), api.Principal{Type: api.UserPrincipal, Name: u.key.Qualify("ada")}
	objects, err := parts.Catalog.Read(u.ctx, parts.Access("sqs")(api.Caller{Principal: ada}),
		catalog.Owner{Scope: catalog.TopicScope, Name: "queue-" + u.mark})
	if len(objects) != 1 {
		u.Errorf("%s reads the catalog: %v, %v", u.mark, objects, err)
	}
}

const events, audit = "projects/p/topics/events", "projects/p/subscriptions/audit"

func (u *user) pubsub() (pubsubpb.PublisherClient, pubsubpb.SubscriberClient) {
	conn, err := grpc.NewClient(u.broker.Addr("pubsub"), grpc.WithTransportCredentials(credentials.NewTLS(u.certified)))
	u.must(err)
	u.Cleanup(func() { _ = conn.Close() })
	return pubsubpb.NewPublisherClient(conn), pubsubpb.NewSubscriberClient(conn)
}

func (u *user) pubsubWrite() {
	pub, sub := u.pubsub()
	u.ok(pub.CreateTopic(u.ctx, &pubsubpb.Topic{Name: events}))
	u.ok(pub.CreateTopic(u.ctx, &pubsubpb.Topic{Name: events + "-dead"}))
	u.ok(sub.CreateSubscription(u.ctx, &pubsubpb.Subscription{Name: audit, Topic: events,
		MessageRetentionDuration: durationpb.New(20 * 24 * time.Hour),
		DeadLetterPolicy:         &pubsubpb.DeadLetterPolicy{DeadLetterTopic: events + "-dead"}}))
	u.ok(pub.Publish(u.ctx,
		&pubsubpb.PublishRequest{Topic: events, Messages: []*pubsubpb.PubsubMessage{{Data: []byte(u.mark)}}}))
}

func (u *user) pubsubRead() {
	const snapshot = "projects/p/snapshots/saved"
	pub, sub := u.pubsub()
	u.has(u.ok(sub.ListSubscriptions(u.ctx, &pubsubpb.ListSubscriptionsRequest{Project: "projects/p"})), "events-dead")
	u.ok(sub.CreateSnapshot(u.ctx, &pubsubpb.CreateSnapshotRequest{Name: snapshot, Subscription: audit}))
	pulled, err := sub.Pull(u.ctx, &pubsubpb.PullRequest{Subscription: audit, MaxMessages: 10})
	u.has(u.ok(pulled, err), u.mark)
	for _, m := range pulled.ReceivedMessages {
		u.ok(sub.Acknowledge(u.ctx, &pubsubpb.AcknowledgeRequest{Subscription: audit, AckIds: []string{m.AckId}}))
	}
	u.ok(sub.Seek(u.ctx,
		&pubsubpb.SeekRequest{Subscription: audit, Target: &pubsubpb.SeekRequest_Snapshot{Snapshot: snapshot}}))
	u.ok(pub.DeleteTopic(u.ctx, &pubsubpb.DeleteTopicRequest{Topic: events})) // the backlog stays
	stream, err := sub.StreamingPull(u.ctx)
	u.must(err)
	u.must(stream.Send(&pubsubpb.StreamingPullRequest{Subscription: audit, StreamAckDeadlineSeconds: 60}))
	u.has(u.ok(stream.Recv()), u.mark)
	u.ok(sub.DeleteSubscription(u.ctx, &pubsubpb.DeleteSubscriptionRequest{Subscription: audit}))
}

func (u *user) channel() *amqp.Channel {
	conn, err := amqp.DialConfig("amqps://"+u.broker.Addr("amqp"), amqp.Config{TLSClientConfig: u.anonymous.Clone(),
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: u.login, Password: u.mark}}})
	u.must(err)
	u.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	u.must(err)
	return ch
}

func (u *user) amqpWrite() {
	ch := u.channel()
	u.must(ch.ExchangeDeclare("news", "fanout", true, false, false, false, nil))
	u.ok(ch.QueueDeclare("inbox", true, false, false, false, amqp.Table{"x-dead-letter-exchange": "amq.fanout"}))
	u.ok(ch.QueueDeclare("rejected", false, false, false, false, nil))
	u.must(ch.QueueBind("inbox", "", "news", false, nil))
	u.must(ch.QueueBind("rejected", "", "amq.fanout", false, nil))
	u.must(ch.Confirm(false))
	confirm, err := ch.PublishWithDeferredConfirm("news", "", true, false,
		amqp.Publishing{MessageId: u.mark, UserId: u.login})
	u.must(err)
	u.has(u.ok(confirm.WaitContext(u.ctx)), "true")
}

func (u *user) amqpRead() {
	ch := u.channel()
	reply, err := ch.QueueDeclare("", false, true, true, false, nil)
	u.ok(reply, err)
	for _, other := range u.all {
		if other != u {
			_, err := other.channel().QueueDeclarePassive(reply.Name, false, true, true, false, nil)
			other.has(other.ok(err, nil), "NOT_FOUND")
		}
	}
	u.must(ch.Publish("", reply.Name, true, false, amqp.Publishing{MessageId: u.mark}))
	for _, queue := range []string{"inbox", "rejected", reply.Name} {
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		u.must(err)
		select {
		case d := <-deliveries:
			u.has(u.ok(d, d.Reject(false)), "MessageId:"+u.mark)
		case <-u.ctx.Done():
			u.Fatalf("%s gets nothing from %s", u.mark, queue)
		}
	}
	for path, want := range map[string]string{"queues": "inbox", "queues/%2F/inbox": "inbox", "exchanges": "news",
		"bindings": "news", "connections": "ada", "consumers": "inbox", "vhosts": `"/"`, "whoami": u.login,
		"channels": "ada", "overview": "Flotilla", "nodes": "broker-1", "definitions": "inbox"} {
		u.has(u.ok(u.get("rabbitmq-http", "/api/"+path)), want)
	}
}

func (u *user) console() {
	for path, want := range map[string]string{"/": u.login, "/clients": u.login, "/topics": "only-" + u.mark,
		"/topic?name=orders": "orders", "/records?topic=orders": "orders", "/groups": "classic",
		"/group?name=classic": "orders", "/queues": "queue-" + u.mark, "/queue?name=work": "dead", "/routing": "inbox",
		"/operate": u.login} {
		u.has(u.ok(u.get("console", path)), want)
	}
}

func (u *user) metrics() {
	text, err := u.get("console", "/metrics")
	if u.key != tenancy.Default {
		u.has(fmt.Sprint(err), "403")
		return
	}
	u.has(text, "acme") // DESCRIBE on the cluster is the permission of a monitoring system
	u.ok(u.broker.DeleteACLs(u.ctx, []api.ACLFilter{
		{Type: api.ResourceCluster, Pattern: api.PatternAny, Operation: api.OpAny, Permission: api.PermissionAny}}))
	u.has(u.ok(u.get("console", "/metrics")), "orders")
}

func (u *user) importDefinitions() {
	file := `{"vhosts":[{"name":"shop"}],"queues":[{"vhost":"shop","name":"cart-MARK","durable":true}],
		"parameters":[{"vhost":"shop","component":"operator_policy","name":"cap-MARK",
			"value":{"pattern":"","definition":{"max-length":4}}}],
		"global_parameters":[{"name":"owner","value":"MARK"}],
		"policies":[{"vhost":"shop","name":"MARK","pattern":".*","apply-to":"queues","definition":{"max-length":5}}]}`
	u.ok(u.admin.ImportDefinitions(u.ctx, []byte(strings.ReplaceAll(file, "MARK", u.mark)), client.ImportOptions{}))
}

func (u *user) administer() {
	u.has(u.ok(u.get("rabbitmq-http", "/api/queues/shop")), `"policy":"`+u.mark)
	u.has(u.ok(u.get("rabbitmq-http", "/api/policies")), u.mark)
	u.has(u.ok(u.get("rabbitmq-http", "/api/operator-policies/shop")), "cap-"+u.mark)
	u.has(u.ok(u.get("rabbitmq-http", "/api/global-parameters/owner")), u.mark)
	_, err := u.admin.Rebalance(u.ctx, true)
	if u.key != tenancy.Default {
		u.has(fmt.Sprint(err), "not available to the users of a tenant")
		return
	}
	u.must(err)
	errs, err := u.admin.Reassign(u.ctx, []client.PartitionTarget{
		{TopicPartition: client.TopicPartition{Topic: u.all[1].key.Qualify("orders")}, Replicas: []int32{1}}})
	u.must(errors.Join(append(errs, err)...))
}
