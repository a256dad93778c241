package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/audit"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/pubsub"
	"github.com/flotilla-log/flotilla/client"
)

func withPubSub(cfg *broker.Config) { cfg.PubSubAddr = "127.0.0.1:0" }

// pubsubClient asks one broker as Google's clients do.
type pubsubClient struct {
	t *testing.T
	pb.PublisherClient
	pb.SubscriberClient
}

func newPubSubClient(t *testing.T, c *brokertest.Cluster, id api.BrokerID) *pubsubClient {
	t.Helper()
	return dialPubSub(t, c.Broker(id).PubSubAddr())
}

func dialPubSub(t *testing.T, addr string) *pubsubClient {
	t.Helper()
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &pubsubClient{t, pb.NewPublisherClient(conn), pb.NewSubscriberClient(conn)}
}

const (
	ordersTopic = "projects/p/topics/orders"
	billingSub  = "projects/p/subscriptions/billing"
)

func (c *pubsubClient) create(ctx context.Context, s *pb.Subscription) {
	c.t.Helper()
	s.Name, s.Topic = billingSub, ordersTopic
	if _, err := c.CreateSubscription(ctx, s); err != nil {
		c.t.Fatal(err)
	}
}

func (c *pubsubClient) publish(ctx context.Context, key string, texts ...string) {
	c.t.Helper()
	req := &pb.PublishRequest{Topic: ordersTopic}
	for _, text := range texts {
		req.Messages = append(req.Messages, &pb.PubsubMessage{Data: []byte(text), OrderingKey: key})
	}
	if _, err := c.Publish(ctx, req); err != nil {
		c.t.Fatal(err)
	}
}

// stream opens a StreamingPull for up to so many messages at a time.
func (c *pubsubClient) stream(ctx context.Context, most int64) pb.Subscriber_StreamingPullClient {
	c.t.Helper()
	s, err := c.StreamingPull(ctx)
	if err == nil {
		err = s.Send(&pb.StreamingPullRequest{Subscription: billingSub, StreamAckDeadlineSeconds: 600,
			MaxOutstandingMessages: most, ProtocolVersion: 1})
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return s
}

// next returns the acknowledgement IDs of the messages that come next on a stream, whatever their order.
func (c *pubsubClient) next(s pb.Subscriber_StreamingPullClient, texts ...string) (ids []string) {
	c.t.Helper()
	var got []string
	for len(got) < len(texts) {
		resp, err := s.Recv()
		if err != nil {
			c.t.Fatalf("after %q: %v", got, err)
		}
		for _, m := range resp.GetReceivedMessages() {
			got, ids = append(got, string(m.GetMessage().GetData())), append(ids, m.GetAckId())
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, texts) {
		c.t.Fatalf("got %q, not %q", got, texts)
	}
	return ids
}

func (c *pubsubClient) ack(ctx context.Context, ids ...string) {
	c.t.Helper()
	if _, err := c.Acknowledge(ctx, &pb.AcknowledgeRequest{Subscription: billingSub, AckIds: ids}); err != nil {
		c.t.Fatal(err)
	}
}

// TestPubSubStream: a client gets no more than it has room for, and what did not reach it goes to another one at once.
func TestPubSubStream(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	a, b := newPubSubClient(t, c, 1), newPubSubClient(t, c, 2)
	c.CreateTopic("orders", 1, 3)
	a.publish(ctx, "", "too early")
	a.create(ctx, &pb.Subscription{})
	a.publish(ctx, "", "1", "2", "3", "4")
	broken, breaks := context.WithCancel(ctx)
	first := b.stream(broken, 2)
	ids := b.next(first, "1", "2")
	if err := first.Send(&pb.StreamingPullRequest{}); err != nil {
		t.Fatal(err)
	}
	if resp, err := first.Recv(); err != nil || len(resp.GetReceivedMessages()) > 0 { // it has no room
		t.Fatalf("the answer to a ping is %v, %v", resp, err)
	}
	b.ack(ctx, ids[1])
	b.next(first, "3")
	if _, err := b.ModifyAckDeadline(ctx, &pb.ModifyAckDeadlineRequest{Subscription: billingSub, AckIds: ids[:1],
		AckDeadlineSeconds: 600}); err != nil {
		t.Fatal(err)
	}
	breaks()
	second := a.stream(ctx, 0)
	got := append(a.next(second, "3", "4"), ids[0]) // 1 arrived at the first client, which may still be at it
	a.ack(ctx, got...)
	if n, err := c.Broker(3).CountMessages(ctx, api.QueueRef{Queue: "orders", Subscription: "billing"}); err != nil ||
		n != (api.QueueCounts{}) {
		t.Errorf("there are %+v, %v", n, err)
	}
	if _, err := b.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: billingSub}); err != nil {
		t.Fatal(err)
	}
	a.publish(ctx, "", "nobody hears")
	if _, err := second.Recv(); status.Code(err) != codes.NotFound {
		t.Errorf("a stream of a deleted subscription ends with %v", err)
	}
	b.create(ctx, &pb.Subscription{})
	a.publish(ctx, "", "5")
	a.next(a.stream(ctx, 0), "5")
}

// TestPubSubDetach: a stream that is open when its subscription is detached ends, and does not begin it anew.
func TestPubSubDetach(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	a := newPubSubClient(t, c, 1)
	c.CreateTopic("orders", 1, 1)
	a.create(ctx, &pb.Subscription{})
	a.publish(ctx, "", "1")
	s := a.stream(ctx, 0)
	a.ack(ctx, a.next(s, "1")...)
	if _, err := a.DetachSubscription(ctx, &pb.DetachSubscriptionRequest{Subscription: billingSub}); err != nil {
		t.Fatal(err)
	}
	if resp, err := s.Recv(); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("the stream goes on with %v, %v", resp, err)
	}
}

// TestPubSubRequests: each method refuses a stranger, and leaves a line in the audit log if it changes something.
func TestPubSubRequests(t *testing.T) {
	t.Parallel()
	files := newAuthority(t)
	path := filepath.Join(t.TempDir(), "audit.log")
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withPubSub(cfg)
		cfg.TLSDir, cfg.SuperUsers, cfg.AuditLog = filepath.Join(files, "1"), brokers, path
	}})
	ctx, cancel := c.Context()
	defer cancel()
	dial := func(dir string) *grpc.ClientConn {
		cfg, err := client.LoadTLS(filepath.Join(files, dir))
		if err != nil {
			t.Fatal(err)
		}
		conn, err := grpc.NewClient(c.Broker(1).PubSubAddr(), grpc.WithTransportCredentials(credentials.NewTLS(cfg)))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	alice, admin := dial("client"), dial("1")
	const snapshot = "projects/p/snapshots/noon"
	labels := &fieldmaskpb.FieldMask{Paths: []string{"labels"}}
	ack := strings.Repeat("A", 22)
	missing := map[string]bool{}
	for _, name := range []string{"Publisher", "Subscriber"} {
		methods := pb.File_google_pubsub_v1_pubsub_proto.Services().ByName(protoreflect.Name(name)).Methods()
		for i := range methods.Len() {
			missing[name+"/"+string(methods.Get(i).Name())] = true
		}
	}
	for _, try := range []struct {
		method string
		req    proto.Message
		action string // in the audit log; empty: nothing changes
	}{
		{"Publisher/CreateTopic", &pb.Topic{Name: ordersTopic}, "CreateTopic"},
		{"Publisher/UpdateTopic", &pb.UpdateTopicRequest{Topic: &pb.Topic{Name: ordersTopic}, UpdateMask: labels},
			"AlterTopic"},
		{"Publisher/GetTopic", &pb.GetTopicRequest{Topic: ordersTopic}, ""},
		{"Subscriber/CreateSubscription", &pb.Subscription{Name: billingSub, Topic: ordersTopic}, "AlterGroup"},
		{"Subscriber/GetSubscription", &pb.GetSubscriptionRequest{Subscription: billingSub}, ""},
		{"Subscriber/UpdateSubscription", &pb.UpdateSubscriptionRequest{Subscription: &pb.Subscription{Name: billingSub},
			UpdateMask: labels}, "AlterGroup"},
		{"Subscriber/ModifyPushConfig", &pb.ModifyPushConfigRequest{Subscription: billingSub}, ""},
		{"Subscriber/CreateSnapshot", &pb.CreateSnapshotRequest{Name: snapshot, Subscription: billingSub}, "AlterGroup"},
		{"Subscriber/GetSnapshot", &pb.GetSnapshotRequest{Snapshot: snapshot}, ""},
		{"Subscriber/UpdateSnapshot", &pb.UpdateSnapshotRequest{Snapshot: &pb.Snapshot{Name: snapshot}, UpdateMask: labels},
			"AlterGroup"},
		{"Publisher/ListTopicSubscriptions", &pb.ListTopicSubscriptionsRequest{Topic: ordersTopic}, ""},
		{"Publisher/ListTopicSnapshots", &pb.ListTopicSnapshotsRequest{Topic: ordersTopic}, ""},
		{"Publisher/ListTopics", &pb.ListTopicsRequest{Project: "projects/p"}, ""},
		{"Subscriber/ListSubscriptions", &pb.ListSubscriptionsRequest{Project: "projects/p"}, ""},
		{"Subscriber/ListSnapshots", &pb.ListSnapshotsRequest{Project: "projects/p"}, ""},
		{"Publisher/Publish", &pb.PublishRequest{Topic: ordersTopic, Messages: []*pb.PubsubMessage{{Data: []byte("x")}}}, ""},
		{"Subscriber/Pull", &pb.PullRequest{Subscription: billingSub, MaxMessages: 1}, ""},
		{"Subscriber/StreamingPull", &pb.StreamingPullRequest{Subscription: billingSub, StreamAckDeadlineSeconds: 10,
			AckIds: []string{ack}}, ""},
		{"Subscriber/Acknowledge", &pb.AcknowledgeRequest{Subscription: billingSub, AckIds: []string{ack}}, ""},
		{"Subscriber/ModifyAckDeadline", &pb.ModifyAckDeadlineRequest{Subscription: billingSub, AckIds: []string{ack}}, ""},
		{"Subscriber/Seek", &pb.SeekRequest{Subscription: billingSub, Target: &pb.SeekRequest_Time{Time: timestamppb.Now()}},
			"SeekQueue"},
		{"Subscriber/DeleteSnapshot", &pb.DeleteSnapshotRequest{Snapshot: snapshot}, "DropSubscription"},
		{"Publisher/DetachSubscription", &pb.DetachSubscriptionRequest{Subscription: billingSub}, "DropSubscription"},
		{"Subscriber/DeleteSubscription", &pb.DeleteSubscriptionRequest{Subscription: billingSub}, "DropSubscription"},
		{"Publisher/DeleteTopic", &pb.DeleteTopicRequest{Topic: ordersTopic}, "DeleteTopic"},
	} {
		delete(missing, try.method)
		resp, err := askPubSub(ctx, alice, try.method, try.req)
		isList := strings.Contains(try.method, "/List") && !strings.Contains(try.method, "ListTopicS")
		if isList && (err != nil || proto.Size(resp) > 0) || !isList && status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: a stranger gets %v, %v", try.method, resp, err)
		}
		before, err := auditLog(path)
		if err != nil {
			t.Fatal(err)
		}
		if resp, err := askPubSub(ctx, admin, try.method, try.req); err != nil || isList && proto.Size(resp) == 0 {
			t.Errorf("%s: an administrator gets %v, %v", try.method, resp, err)
		}
		if try.action == "" {
			continue
		}
		c.Eventually("a line about "+try.method, func() error {
			events, err := auditLog(path)
			for _, e := range events[min(len(before), len(events)):] {
				if e.Kind == audit.Change && e.Action == try.action && e.Principal == "User:broker-1" {
					return nil
				}
			}
			return errors.Join(err, fmt.Errorf("no %s", try.action))
		})
	}
	if len(missing) > 0 {
		t.Errorf("not tried: %v", missing)
	}
}

// askPubSub makes a call, or sends the first message of a stream, and returns the first answer.
func askPubSub(ctx context.Context, conn *grpc.ClientConn, method string, req proto.Message) (proto.Message, error) {
	service, name, _ := strings.Cut(method, "/")
	m := pb.File_google_pubsub_v1_pubsub_proto.Services().ByName(protoreflect.Name(service)).Methods().
		ByName(protoreflect.Name(name))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	desc := &grpc.StreamDesc{ClientStreams: m.IsStreamingClient(), ServerStreams: m.IsStreamingServer()}
	s, err := conn.NewStream(ctx, desc, "/google.pubsub.v1."+method)
	out := dynamicpb.NewMessage(m.Output())
	if err == nil {
		_ = s.SendMsg(req) // an error shows in what is received
		if !m.IsStreamingClient() {
			_ = s.CloseSend()
		}
		err = s.RecvMsg(out)
	}
	return out, err
}

// TestPubSubOrder: a client fails with the first of three messages that have the same key, and has acknowledged the
// others. It gets all of them again, in order.
func TestPubSubOrder(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	a := newPubSubClient(t, c, 1)
	c.CreateTopic("orders", 3, 1)
	a.create(ctx, &pb.Subscription{EnableMessageOrdering: true})
	a.publish(ctx, "k", "1", "2", "3")
	s := a.stream(ctx, 0)
	ids := a.next(s, "1", "2", "3")
	a.ack(ctx, ids[1:]...)
	a.nack(ctx, ids[0])
	var again []string
	for len(again) < len(ids) { // the first comes alone, unless the broker has had to wait for memory
		resp, err := s.Recv()
		if err != nil {
			t.Fatalf("after %q: %v", again, err)
		}
		for _, m := range resp.GetReceivedMessages() {
			again = append(again, string(m.GetMessage().GetData()))
			a.ack(ctx, m.GetAckId())
		}
	}
	if !slices.Equal(again, []string{"1", "2", "3"}) {
		t.Errorf("the messages come again as %q", again)
	}
	if n, err := c.Broker(1).CountMessages(ctx, api.QueueRef{Queue: "orders", Subscription: "billing"}); err != nil ||
		n != (api.QueueCounts{}) {
		t.Errorf("there are %+v, %v", n, err)
	}
}

// TestPubSubPush: an endpoint gets each message until it has taken it, and those with the same key in order.
func TestPubSubPush(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	var mu sync.Mutex
	tries, taken := map[string]int{}, ""
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var got struct {
			Message struct {
				Data        []byte
				OrderingKey string
			}
			Subscription string
		}
		err := json.NewDecoder(r.Body).Decode(&got)
		if err != nil || got.Subscription != billingSub || got.Message.OrderingKey != "k" {
			t.Errorf("%+v, %v", got, err)
		}
		mu.Lock()
		defer mu.Unlock()
		text := string(got.Message.Data)
		switch tries[text]++; tries[text] {
		case 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case 2: // a busy machine may be so slow that it comes once more
			taken += text
		}
	}))
	t.Cleanup(endpoint.Close)
	a := newPubSubClient(t, c, 1)
	c.CreateTopic("orders", 1, 3)
	a.create(ctx, &pb.Subscription{EnableMessageOrdering: true, PushConfig: &pb.PushConfig{PushEndpoint: endpoint.URL}})
	a.publish(ctx, "k", "1", "2", "3")
	c.Eventually("all messages are taken", func() error {
		n, err := c.Broker(1).CountMessages(ctx, api.QueueRef{Queue: "orders", Subscription: "billing"})
		mu.Lock()
		defer mu.Unlock()
		if err != nil || n != (api.QueueCounts{}) || taken != "123" {
			return fmt.Errorf("%q were taken, and there are %+v, %w", taken, n, err)
		}
		return nil
	})
	_, err := a.Pull(ctx, &pb.PullRequest{Subscription: billingSub, MaxMessages: 1})
	if status.Code(err) != codes.FailedPrecondition {
		t.Errorf("pulling from a push subscription: %v", err)
	}
}

func (c *pubsubClient) nack(ctx context.Context, ids ...string) {
	c.t.Helper()
	if _, err := c.ModifyAckDeadline(ctx,
		&pb.ModifyAckDeadlineRequest{Subscription: billingSub, AckIds: ids}); err != nil {
		c.t.Fatal(err)
	}
}

// TestPubSubKeepsSettings: an update by Google's clients leaves alone what others have set.
func TestPubSubKeepsSettings(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	a := newPubSubClient(t, c, 1)
	c.CreateTopic("orders", 1, 1)
	a.create(ctx, &pb.Subscription{Filter: "attributes:x", Labels: map[string]string{"team": "mail"}})
	own := map[string]string{"queue.delay.ms": "5000", "share.auto.offset.reset": "earliest"}
	if err := c.Broker(1).AlterGroup(ctx, api.AlterGroupRequest{Group: "billing", Set: own}); err != nil {
		t.Fatal(err)
	}
	before, err := c.Broker(1).DescribeSubscription(ctx, "billing")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.UpdateSubscription(ctx, &pb.UpdateSubscriptionRequest{Subscription: &pb.Subscription{Name: billingSub},
		UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"labels"}}}); err != nil {
		t.Fatal(err)
	}
	after, err := c.Broker(1).DescribeSubscription(ctx, "billing")
	want := maps.Clone(before.Settings)
	if delete(want, "tag.team"); err != nil || !maps.Equal(after.Settings, want) {
		t.Errorf("there is %v, %v, and should be %v", after.Settings, err, want)
	}
}

// TestNewSubscriptionIsNotDenied: a leader that has not heard of a new subscription does not say that there is none.
// Google's clients would give up.
func TestNewSubscriptionIsNotDenied(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	ctx, cancel := c.Context()
	defer cancel()
	c.CreateTopic("orders", 1, 1)
	leader := c.Leader("orders", 0)
	other := c.Broker(leader%3 + 1)
	topic := api.TopicAndID("orders", other.Metadata([]string{"orders"}).Topics[0].ID)
	c.Isolate(leader)
	defer c.Heal(leader)
	c.Eventually("the others know of it", func() error { // they may have lost their controller
		return other.AlterGroup(ctx, api.AlterGroupRequest{Group: "billing",
			Set: map[string]string{api.SubscriptionTopic: topic}})
	})
	_, err := c.Broker(leader).ReceiveMessages(ctx, api.ReceiveRequest{Max: 1, Subscribed: true,
		QueueRef: api.QueueRef{Queue: "orders", Subscription: "billing"}})
	if err == nil || !api.CodeOf(err).Retriable() {
		t.Errorf("the leader says: %v", err)
	}
}

// TestPubSubSubscription: a subscription has only what its filter lets through, gives up after five attempts, and says
// of each acknowledgement whether it counts.
func TestPubSubSubscription(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	a := newPubSubClient(t, c, 1)
	c.CreateTopic("orders", 3, 1)
	c.CreateTopic("dead", 1, 1)
	const graves = "projects/p/subscriptions/graves"
	if _, err := a.CreateSubscription(ctx, &pb.Subscription{Name: graves, Topic: "projects/p/topics/dead"}); err != nil {
		t.Fatal(err)
	}
	a.create(ctx, &pb.Subscription{EnableExactlyOnceDelivery: true, Filter: `attributes.colour = "red"`,
		DeadLetterPolicy: &pb.DeadLetterPolicy{DeadLetterTopic: "projects/p/topics/dead", MaxDeliveryAttempts: 5}})
	if _, err := a.Publish(ctx, &pb.PublishRequest{Topic: ordersTopic, Messages: []*pb.PubsubMessage{
		{Data: []byte("1"), Attributes: map[string]string{"colour": "blue"}},
		{Data: []byte("2"), Attributes: map[string]string{"colour": "red"}},
	}}); err != nil {
		t.Fatal(err)
	}
	s := a.stream(ctx, 0)
	var last string
	for range 5 {
		last = a.next(s, "2")[0]
		a.nack(ctx, last)
	}
	_, err := a.Acknowledge(ctx, &pb.AcknowledgeRequest{Subscription: billingSub, AckIds: []string{last}})
	details := status.Convert(err).Details()
	if info, ok := slices.Concat(details, []any{nil})[0].(*errdetails.ErrorInfo); !ok ||
		info.GetMetadata()[last] != "PERMANENT_FAILURE_INVALID_ACK_ID" {
		t.Errorf("an acknowledgement after the message was given back: %v, %v", err, details)
	}
	got, err := a.Pull(ctx, &pb.PullRequest{Subscription: graves, MaxMessages: 5})
	if err != nil || len(got.GetReceivedMessages()) != 1 {
		t.Fatalf("%v, %v", got, err)
	}
	want := map[string]string{"colour": "red", "CloudPubSubDeadLetterSourceSubscription": "billing",
		"CloudPubSubDeadLetterSourceDeliveryCount": "5", "CloudPubSubDeadLetterSourceSubscriptionProject": "p"}
	const published = "CloudPubSubDeadLetterSourceTopicPublishTime" // the conformance test checks its value
	want[published] = got.GetReceivedMessages()[0].GetMessage().GetAttributes()[published]
	if m := got.GetReceivedMessages()[0].GetMessage(); string(m.GetData()) != "2" || !maps.Equal(m.GetAttributes(), want) {
		t.Errorf("the dead letter is %v", m)
	}
}

// TestPubSubRetention: a topic keeps messages for as long as its subscriptions say.
func TestPubSubRetention(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	a := newPubSubClient(t, c, 1)
	topic, err := a.CreateTopic(ctx, &pb.Topic{Name: ordersTopic, MessageRetentionDuration: durationpb.New(time.Hour)})
	if err != nil || topic.GetMessageRetentionDuration().AsDuration() != 7*day {
		t.Errorf("created: %v, %v", topic, err)
	}
	update := func(to *durationpb.Duration, want time.Duration) {
		t.Helper()
		topic, err := a.UpdateTopic(ctx, &pb.UpdateTopicRequest{
			Topic:      &pb.Topic{Name: ordersTopic, MessageRetentionDuration: to},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"message_retention_duration"}},
		})
		if err != nil || topic.GetMessageRetentionDuration().AsDuration() != want {
			t.Errorf("updated to %v: %v, %v", to, topic, err)
		}
	}
	update(durationpb.New(30*day), 30*day)
	a.create(ctx, &pb.Subscription{MessageRetentionDuration: durationpb.New(20 * day)})
	update(durationpb.New(time.Hour), 20*day)
	update(nil, 20*day)
	lower := api.AlterTopicRequest{Name: "orders", Set: map[string]string{"retention.ms": "3600000"}}
	if _, err := c.Broker(1).AlterTopic(ctx, lower); err != nil {
		t.Fatal(err)
	}
	sub, err := a.GetSubscription(ctx, &pb.GetSubscriptionRequest{Subscription: billingSub})
	if err != nil || sub.GetMessageRetentionDuration().AsDuration() != time.Hour {
		t.Errorf("after an operator has lowered it: %v, %v", sub, err)
	}
}

// withSubscription starts a broker with a topic of one partition, and a subscription to it.
func withSubscription(t *testing.T, s *pb.Subscription) (context.Context, *pubsubClient) {
	t.Helper()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
	ctx, cancel := c.Context()
	t.Cleanup(cancel)
	a := newPubSubClient(t, c, 1)
	c.CreateTopic("orders", 1, 1)
	a.create(ctx, s)
	return ctx, a
}

// confirm acknowledges messages on a stream, and returns what became of that.
func (c *pubsubClient) confirm(
	s pb.Subscriber_StreamingPullClient, ids ...string,
) *pb.StreamingPullResponse_AcknowledgeConfirmation {
	c.t.Helper()
	if err := s.Send(&pb.StreamingPullRequest{AckIds: ids}); err != nil {
		c.t.Fatal(err)
	}
	resp, err := s.Recv()
	if err != nil {
		c.t.Fatal(err)
	}
	return resp.GetAcknowledgeConfirmation()
}

// TestPubSubConfirms: with exactly-once delivery a stream tells what became of each acknowledgement, and goes on.
func TestPubSubConfirms(t *testing.T) {
	t.Parallel()
	ctx, a := withSubscription(t, &pb.Subscription{EnableExactlyOnceDelivery: true})
	a.publish(ctx, "", "1")
	s := a.stream(ctx, 0)
	late := a.next(s, "1")
	a.nack(ctx, late...)
	good := a.next(s, "1")
	got := a.confirm(s, slices.Concat(late, good)...)
	if !slices.Equal(got.GetAckIds(), good) || !slices.Equal(got.GetInvalidAckIds(), late) {
		t.Fatalf("%v", got)
	}
	a.publish(ctx, "", "2")
	a.next(s, "2")
}

// TestPubSubConfirmsInOrder: with an order, too, an acknowledgement fails for the time being if it overtakes another.
func TestPubSubConfirmsInOrder(t *testing.T) {
	t.Parallel()
	ctx, a := withSubscription(t, &pb.Subscription{EnableExactlyOnceDelivery: true, EnableMessageOrdering: true})
	a.publish(ctx, "k", "1", "2")
	s := a.stream(ctx, 0)
	ids := a.next(s, "1", "2")
	if got := a.confirm(s, ids[1]); !slices.Equal(got.GetTemporaryFailedAckIds(), ids[1:]) {
		t.Fatalf("out of turn: %v", got)
	}
	if got := a.confirm(s, ids...); !slices.Equal(got.GetAckIds(), ids) {
		t.Fatalf("in turn: %v", got)
	}
}

// TestPubSubPing: the answer to a ping has the properties of the subscription, as clients go by the latest answer.
func TestPubSubPing(t *testing.T) {
	t.Parallel()
	ctx, a := withSubscription(t, &pb.Subscription{EnableExactlyOnceDelivery: true, EnableMessageOrdering: true})
	s := a.stream(ctx, 0)
	if err := s.Send(&pb.StreamingPullRequest{}); err != nil {
		t.Fatal(err)
	}
	resp, err := s.Recv()
	if got := resp.GetSubscriptionProperties(); !got.GetExactlyOnceDeliveryEnabled() || !got.GetMessageOrderingEnabled() {
		t.Errorf("the answer is %v, %v", resp, err)
	}
}

// slowSeeks is a broker at which something else happens before each seek. If that fails, so does the seek.
type slowSeeks struct {
	api.Broker
	before func() error
}

func (b slowSeeks) SeekQueue(ctx context.Context, q api.QueueRef, to api.QueuePosition) error {
	if err := b.before(); err != nil {
		return err
	}
	return b.Broker.SeekQueue(ctx, q, to)
}

// TestPubSubCreateAgain: a client gives up on CreateSubscription half way, and asks again. The subscription has what is
// published from then on and nothing else, whether the first call fails or goes on late.
func TestPubSubCreateAgain(t *testing.T) {
	t.Parallel()
	for name, fate := range map[string]error{"fails": context.Canceled, "goes on": nil} {
		t.Run(name, func(t *testing.T) {
			c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
			ctx, cancel := c.Context()
			defer cancel()
			a, sub := newPubSubClient(t, c, 1), &pb.Subscription{Name: billingSub, Topic: ordersTopic}
			c.CreateTopic("orders", 1, 1)
			a.publish(ctx, "", "old")
			slow := servePubSub(ctx, t, slowSeeks{c.Broker(1), func() error {
				if _, err := a.CreateSubscription(ctx, sub); err != nil {
					t.Errorf("the second call: %v", err)
				}
				_, err := c.Broker(1).SendMessages(ctx, "orders", []api.Message{{Value: []byte("new")}})
				return errors.Join(err, fate)
			}})
			if _, err := slow.CreateSubscription(ctx, sub); err == nil {
				t.Fatal("the first call succeeds")
			}
			a.publish(ctx, "", "newer")
			a.next(a.stream(ctx, 0), "new", "newer")
		})
	}
}

// alterBrokers sets a default of the whole cluster.
func alterBrokers(ctx context.Context, t *testing.T, c *brokertest.Cluster, key, value string) {
	t.Helper()
	if err := c.Broker(1).AlterBroker(ctx,
		api.AlterBrokerRequest{Broker: api.NoBroker, Set: map[string]string{key: value}}); err != nil {
		t.Fatal(err)
	}
}

// TestPubSubTopicIsNotCompacted: by the brokers' default, only the last message of each ordering key would stay.
func TestPubSubTopicIsNotCompacted(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	a := newPubSubClient(t, c, 1)
	alterBrokers(ctx, t, c, "log.cleanup.policy", "compact")
	if _, err := a.CreateTopic(ctx, &pb.Topic{Name: ordersTopic}); err != nil {
		t.Fatal(err)
	}
	settings, err := c.Broker(1).TopicSettings(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range settings {
		if s.Key == "cleanup.policy" && s.Value != "delete" {
			t.Errorf("the topic has %s=%s", s.Key, s.Value)
		}
	}
	a.publish(ctx, "", "without a key")
}

// TestPubSubTopicIsNotTrimmedBySize: subscriptions are promised a time, whatever the brokers' default is.
func TestPubSubTopicIsNotTrimmedBySize(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	alterBrokers(ctx, t, c, "log.retention.bytes", "1000")
	if _, err := newPubSubClient(t, c, 1).CreateTopic(ctx, &pb.Topic{Name: ordersTopic}); err != nil {
		t.Fatal(err)
	}
	settings, err := c.Broker(1).TopicSettings(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range settings {
		if s.Key == "retention.bytes" && s.Value != "-1" {
			t.Errorf("the topic has %s=%s", s.Key, s.Value)
		}
	}
}

// TestPubSubNewPartition: a subscription gets all of a partition that was added, also if a member of its share group
// comes there first.
func TestPubSubNewPartition(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	c.CreateTopic("orders", 1, 1)
	newPubSubClient(t, c, 1).create(ctx, &pb.Subscription{})
	if _, err := c.Broker(1).CreatePartitions(ctx, api.CreatePartitionsRequest{Name: "orders", Total: 2}); err != nil {
		t.Fatal(err)
	}
	c.Produce("orders", 1, "first")
	var got api.SharedMessages
	c.Eventually("the partition answers", func() (err error) {
		got, err = c.Broker(1).ReceiveShared(ctx, api.SharedRequest{Group: "billing", Max: 1, MaxBytes: 1 << 20,
			Partitions: []api.TopicPartition{{Topic: "orders", Partition: 1}}})
		if err == nil && len(got.Partitions) > 0 {
			err = got.Partitions[0].Err
		}
		return err
	})
	if len(got.Partitions) != 1 || len(got.Partitions[0].Messages) != 1 {
		t.Errorf("the member gets %+v", got)
	}
}

// TestPubSubWithoutDeadLetters: the brokers' dead-letter topic for share groups takes no messages from a subscription
// that has no dead-letter policy.
func TestPubSubWithoutDeadLetters(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	a := newPubSubClient(t, c, 1)
	c.CreateTopic("orders", 1, 1)
	c.CreateTopic("dead", 1, 1)
	alterBrokers(ctx, t, c, "group.errors.deadletterqueue.topic.name", "dead")
	a.create(ctx, &pb.Subscription{})
	a.publish(ctx, "", "1")
	for range 5 {
		got, err := a.Pull(ctx, &pb.PullRequest{Subscription: billingSub, MaxMessages: 1})
		if err != nil || len(got.GetReceivedMessages()) != 1 {
			t.Fatalf("%v, %v", got, err)
		}
		a.nack(ctx, got.GetReceivedMessages()[0].GetAckId())
	}
	n, err := c.Broker(1).CountMessages(ctx, api.QueueRef{Queue: "orders", Subscription: "billing"})
	if err != nil || n.Ready+n.Waiting != 1 {
		t.Errorf("after five deliveries there are %+v, %v", n, err)
	}
}

// TestPubSubChangesInTurn: each change goes to another broker, as behind a load balancer, and builds on the one before.
func TestPubSubChangesInTurn(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	at := []*pubsubClient{newPubSubClient(t, c, 1), newPubSubClient(t, c, 2), newPubSubClient(t, c, 3)}
	must := func(_ any, err error) {
		t.Helper()
		if at = append(at[1:], at[0]); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 { // of 7 steps each, so each step comes to each broker
		must(at[0].CreateTopic(ctx, &pb.Topic{Name: ordersTopic}))
		must(at[0].CreateSubscription(ctx, &pb.Subscription{Name: billingSub, Topic: ordersTopic}))
		must(at[0].update(ctx, &pb.Subscription{AckDeadlineSeconds: 77}, "ack_deadline_seconds"))
		must(at[0].update(ctx, &pb.Subscription{RetainAckedMessages: true}, "retain_acked_messages"))
		s, err := at[0].update(ctx, &pb.Subscription{}, "labels")
		if must(s, err); s.GetTopic() != ordersTopic || s.GetAckDeadlineSeconds() != 77 || !s.GetRetainAckedMessages() {
			t.Fatalf("the subscription is %v", s)
		}
		must(at[0].DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: billingSub}))
		must(at[0].DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: ordersTopic}))
	}
}

// update changes a field of the subscription.
func (c *pubsubClient) update(ctx context.Context, s *pb.Subscription, path string) (*pb.Subscription, error) {
	s.Name = billingSub
	return c.UpdateSubscription(ctx,
		&pb.UpdateSubscriptionRequest{Subscription: s, UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{path}}})
}

// slowChanges is a broker at which something else happens before each change of a group's settings.
type slowChanges struct {
	api.Broker
	before func()
}

func (b slowChanges) AlterGroup(ctx context.Context, req api.AlterGroupRequest) error {
	b.before()
	return b.Broker.AlterGroup(ctx, req)
}

// TestPubSubUpdateAfterDeletion: a subscription is deleted while it is updated. It does not come back, with all of its
// topic's messages.
func TestPubSubUpdateAfterDeletion(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withPubSub})
	ctx, cancel := c.Context()
	defer cancel()
	c.CreateTopic("orders", 1, 1)
	a := newPubSubClient(t, c, 1)
	a.create(ctx, &pb.Subscription{})
	slow := servePubSub(ctx, t, slowChanges{c.Broker(1), func() {
		if _, err := a.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: billingSub}); err != nil {
			t.Error(err)
		}
	}})
	for _, want := range []codes.Code{codes.Unavailable, codes.NotFound} { // Google's clients ask again
		if _, err := slow.update(ctx, &pb.Subscription{}, "labels"); status.Code(err) != want {
			t.Fatalf("%v; it should be %v", err, want)
		}
	}
}

// servePubSub gives a broker a front end of its own.
func servePubSub(ctx context.Context, t *testing.T, b api.Broker) *pubsubClient {
	t.Helper()
	s := pubsub.New(api.Open(b), pubsub.Options{})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { s.Stop(ctx) })
	return dialPubSub(t, l.Addr().String())
}
