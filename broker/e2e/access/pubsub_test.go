package access

import (
	"io"
	"net/http"
	"net/http/httptest"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/flotilla-log/flotilla/broker/api"
)

var pubsubWays = ways{listener: "pubsub", in: []path{
	{name: "Publish", kinds: aLog, open: func(t *trial) func() {
		c := pb.NewPublisherClient(t.dialGRPC("pubsub", t.certificate))
		return func() {
			t.note(errorOf(c.Publish(t.ctx,
				&pb.PublishRequest{Topic: topics + t.name, Messages: []*pb.PubsubMessage{{Data: []byte(t.body)}}})))
		}
	}},
	{name: "dead letters", kinds: aLog, after: outlives, open: func(t *trial) func() {
		t.createTopic(t.own, nil)
		t.subscription(t.own, &pb.Subscription{DeadLetterPolicy: &pb.DeadLetterPolicy{DeadLetterTopic: topics + t.name}})
		return func() {
			t.produce(t.own, t.body)
			t.rejectAsRoot(api.QueueRef{Queue: t.own, Subscription: t.own})
		}
	}},
}, out: []path{
	{name: "Pull", kinds: aLog, open: func(t *trial) func() { return t.subscription(t.name, &pb.Subscription{}).pull }},
	{name: "StreamingPull", kinds: aLog, open: func(t *trial) func() {
		s := t.subscription(t.name, &pb.Subscription{})
		stream, err := s.StreamingPull(t.ctx)
		must(t.T, err)
		must(t.T, stream.Send(&pb.StreamingPullRequest{Subscription: s.name, StreamAckDeadlineSeconds: 60}))
		return func() { t.receiveEventually(func() (any, error) { return stream.Recv() }) }
	}},
	{name: "snapshot", kinds: aLog, open: func(t *trial) func() {
		t.grant(t.acl(api.OpAll, api.ResourceGroup, "snapshots/"+t.own))
		s, snapshot := t.subscription(t.name, &pb.Subscription{}), "projects/p/snapshots/"+t.own
		t.note(errorOf(s.CreateSnapshot(t.ctx, &pb.CreateSnapshotRequest{Name: snapshot, Subscription: s.name})))
		return func() {
			t.note(errorOf(s.Seek(t.ctx,
				&pb.SeekRequest{Subscription: s.name, Target: &pb.SeekRequest_Snapshot{Snapshot: snapshot}})))
			s.pull()
		}
	}},
	{name: "push", kinds: aLog, open: pushing},
	{name: "dead letters", kinds: aLog, after: outlives, open: func(t *trial) func() {
		receive := t.ownQueue()
		t.subscription(t.name, &pb.Subscription{DeadLetterPolicy: &pb.DeadLetterPolicy{DeadLetterTopic: topics + t.own}})
		return func() {
			t.rejectAsRoot(api.QueueRef{Queue: t.name, Subscription: t.own})
			receive()
		}
	}},
}}

const topics = "projects/p/topics/"

type subscription struct {
	pb.SubscriberClient
	t    *trial
	name string
}

// subscription creates the user's subscription.
func (t *trial) subscription(topic string, options *pb.Subscription) subscription {
	options.Name, options.Topic = "projects/p/subscriptions/"+t.own, topics+topic
	s := subscription{pb.NewSubscriberClient(t.dialGRPC("pubsub", t.certificate)), t, options.Name}
	t.note(errorOf(s.CreateSubscription(t.ctx, options)))
	return s
}

func (s subscription) pull() {
	s.t.receiveEventually(func() (any, error) {
		return s.Pull(s.t.ctx, &pb.PullRequest{Subscription: s.name, MaxMessages: 10})
	})
}

// pushing takes a message for withheld if its subscription is paused, and a super user gets its first delivery.
func pushing(t *trial) func() {
	pushed := make(chan string, 16)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a partial body lacks the message
		pushed <- string(body)
	}))
	t.Cleanup(endpoint.Close)
	t.grant(t.acl(api.OpAlter, api.ResourceCluster, api.ClusterName))
	t.subscription(t.name, &pb.Subscription{PushConfig: &pb.PushConfig{PushEndpoint: endpoint.URL}})
	return func() {
		t.poll(func() bool {
			if len(pushed) > 0 {
				return t.hasMessage(<-pushed)
			}
			d, err := t.broker.DescribeSubscription(t.ctx, t.own)
			must(t.T, err)
			if d.PushPaused == "" {
				return false
			}
			got, err := t.broker.ReceiveMessages(t.ctx,
				api.ReceiveRequest{QueueRef: api.QueueRef{Queue: t.name, Subscription: t.own}, Max: 1})
			must(t.T, err)
			if len(got) > 0 && got[0].Count == 1 && t.hasMessage(string(got[0].Value)) {
				t.note(errWithheld)
			}
			return t.failure != nil
		})
	}
}
