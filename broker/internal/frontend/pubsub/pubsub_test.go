package pubsub

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/delivery"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestNames(t *testing.T) {
	for name, ok := range map[string]bool{
		"projects/p/topics/orders": true, "projects/p/topics/a.b_c-1": true,
		"orders": false, "projects/p/topics/": false, "projects//topics/orders": false,
		"projects/p/subscriptions/orders": false,
		"projects/p/topics/a/b":           false, "projects/p/topics/ab": false, "projects/p/topics/1ab": false,
		"projects/p/topics/a~b": false, "projects/p/topics/googlers": false,
		"projects/p/topics/" + strings.Repeat("x", 250): false,
	} {
		r, err := newName(name, kindTopic)
		if (err == nil) != ok || ok && r.String() != name || !ok && status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s: %v, %v", name, r, err)
		}
	}
}

// TestLongNames: what is made can be used. No group that receives messages has a longer name.
func TestLongNames(t *testing.T) {
	for kind, most := range map[string]int{kindTopic: 249, kindSubscription: 249, kindSnapshot: 239} {
		for n, want := range map[int]codes.Code{most: codes.OK, most + 1: codes.InvalidArgument} {
			if _, err := newName("projects/p/"+kind+"/"+strings.Repeat("x", n), kind); status.Code(err) != want {
				t.Errorf("%s with %d characters: %v", kind, n, err)
			}
		}
	}
}

// FuzzNames: a name that is taken is given back as it was.
func FuzzNames(f *testing.F) {
	f.Add("projects/p/topics/orders")
	f.Add("projects/p/subscriptions/a%2F")
	f.Fuzz(func(t *testing.T, s string) {
		for _, kind := range []string{kindTopic, kindSubscription, kindSnapshot} {
			if r, err := parseName(s, kind); err == nil && r.String() != s {
				t.Errorf("%q became %q", s, r)
			} else if err != nil && !utf8.ValidString(status.Convert(err).Message()) {
				t.Errorf("%q: the error cannot be sent", s)
			}
		}
	})
}

// FuzzDeliveries: whatever a record has, its message can be sent.
func FuzzDeliveries(f *testing.F) {
	f.Add([]byte("k"), []byte("v"), "name", []byte("value"), int64(1))
	f.Add([]byte{0xFF}, []byte(nil), "\xFF", []byte{0xFF}, int64(math.MinInt64))
	f.Add([]byte{}, []byte{}, "flotilla-dead-deliveries", []byte("5"), int64(math.MaxInt64))
	f.Fuzz(func(t *testing.T, key, value []byte, name string, header []byte, at int64) {
		d := api.Delivery{Token: make(api.MessageToken, api.MessageTokenBytes), Record: record.Record{
			Key: key, Value: value, Timestamp: at, Headers: []record.HeaderField{{Key: name, Value: header}},
		}}
		if _, err := proto.Marshal(fromDelivery(&d)); err != nil {
			t.Error(err)
		}
	})
}

func TestMessages(t *testing.T) {
	in := &pb.PubsubMessage{Data: []byte("x"), OrderingKey: "k", Attributes: map[string]string{"a": "1", "b": ""}}
	m, err := toMessage(in)
	if err != nil {
		t.Fatal(err)
	}
	d := api.Delivery{Partition: 3, Record: record.Record{Offset: 7, Key: m.Key, Value: m.Value, Headers: m.Headers}}
	out := fromDelivery(&d).GetMessage()
	if out.GetMessageId() != fmt.Sprint(3<<45+7) {
		t.Errorf("the message ID is %s", out.GetMessageId())
	}
	out.MessageId, out.PublishTime = "", nil
	if !proto.Equal(in, out) {
		t.Errorf("%v became %v", in, out)
	}
	for name, m := range map[string]*pb.PubsubMessage{
		"empty":                  {OrderingKey: "k"},
		"an attribute of Google": {Attributes: map[string]string{"googleX": "1"}},
		"a long attribute":       {Attributes: map[string]string{"a": strings.Repeat("x", 1025)}},
		"a long key":             {Data: []byte("x"), OrderingKey: strings.Repeat("x", 1025)},
	} {
		if _, err := toMessage(m); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestDeadLetterAttributes: a publisher cannot say that its message has died before.
func TestDeadLetterAttributes(t *testing.T) {
	m, err := toMessage(&pb.PubsubMessage{
		Attributes: map[string]string{"a": "1", "flotilla-dead-queue": "dead", "__dlq.errors.topic": "dead"},
	})
	if err != nil || len(m.Headers) != 1 || m.Headers[0].Key != "a" {
		t.Errorf("%q, %v", m.Headers, err)
	}
}

// TestSettings: what a client sets is told as it was.
func TestSettings(t *testing.T) {
	r := resource{"p", kindSubscription, "billing"}
	sub := &pb.Subscription{
		Name: r.String(), Topic: r.other(kindTopic, "orders"), State: pb.Subscription_ACTIVE, AckDeadlineSeconds: 77,
		EnableMessageOrdering: true, EnableExactlyOnceDelivery: true, RetainAckedMessages: true, Filter: "attributes:x",
		Labels:      map[string]string{"team": "mail"},
		RetryPolicy: &pb.RetryPolicy{MinimumBackoff: durationpb.New(5e9), MaximumBackoff: durationpb.New(60e9)},
		PushConfig: &pb.PushConfig{PushEndpoint: "https://x/y", Attributes: map[string]string{pushVersionKey: pushVersion},
			Wrapper: &pb.PushConfig_NoWrapper_{NoWrapper: &pb.PushConfig_NoWrapper{WriteMetadata: true}}},
		ExpirationPolicy: &pb.ExpirationPolicy{},
	}
	set, err := toSettings(sub)
	if err != nil {
		t.Fatal(err)
	}
	got := toSubscription(r, &api.SubscriptionDescription{Name: "billing", Topic: "orders", Settings: set})
	got.MessageRetentionDuration = nil
	if !proto.Equal(got, sub) {
		t.Errorf("got  %v\nwant %v", got, sub)
	}
	for name, bad := range map[string]*pb.Subscription{
		"deadline": {AckDeadlineSeconds: 9}, "filter": {Filter: "x ="},
		"retry":     {RetryPolicy: &pb.RetryPolicy{MinimumBackoff: durationpb.New(601e9)}},
		"retention": {MessageRetentionDuration: durationpb.New(1e9)},
		"endpoint":  {PushConfig: &pb.PushConfig{PushEndpoint: "file:///etc/passwd"}},
	} {
		if _, err := toSettings(bad); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s: %v", name, err)
		}
	}
	signed := &pb.Subscription{PushConfig: &pb.PushConfig{PushEndpoint: "http://x",
		AuthenticationMethod: &pb.PushConfig_OidcToken_{}}}
	if _, err := toSettings(signed); status.Code(err) != codes.Unimplemented {
		t.Errorf("push with a token: %v", err)
	}
}

func TestPages(t *testing.T) {
	var all []string
	for token, first := "", true; first || token != ""; first = false {
		var names []string
		names, token = page([]string{"d", "a", "c", "b", "e"}, 2, token)
		all = append(all, names...)
	}
	if !slices.Equal(all, []string{"a", "b", "c", "d", "e"}) {
		t.Errorf("the pages have %v", all)
	}
}

// oneTopic has the topic "orders" and nothing else.
type oneTopic struct{ api.Broker }

func (oneTopic) SyncMetadata(context.Context) bool { return true }

func (oneTopic) Metadata(names []string) api.Metadata {
	return api.Metadata{Topics: []api.TopicMetadata{{Name: names[0], Unknown: names[0] != "orders"}}}
}

// TestEmptyMessage: that the topic is missing counts for more than what is wrong with a message.
func TestEmptyMessage(t *testing.T) {
	ctx, _, err := (&grpcdoor.Door{Access: api.Open(oneTopic{})}).Admit(t.Context(), "Publish")
	if err != nil {
		t.Fatal(err)
	}
	for topic, want := range map[string]codes.Code{"orders": codes.InvalidArgument, "none": codes.NotFound} {
		req := &pb.PublishRequest{Topic: "projects/p/topics/" + topic, Messages: []*pb.PubsubMessage{{}}}
		if _, err := new(publisher).Publish(ctx, req); status.Code(err) != want {
			t.Errorf("%s: %v, want %s", topic, err, want)
		}
	}
}

// subscribed has a subscription and nothing else.
type subscribed struct{ api.Broker }

func (subscribed) DescribeSubscription(_ context.Context, name string) (api.SubscriptionDescription, error) {
	return api.SubscriptionDescription{Name: name, Topic: "orders"}, nil
}

// TestManyWrongDeadlines: what a stream ends with does not grow with what is wrong in a request.
func TestManyWrongDeadlines(t *testing.T) {
	p := &pullStream{s: &subscriber{held: newHeld()}, b: subscribed{}, name: "projects/p/subscriptions/billing"}
	req := &pb.StreamingPullRequest{}
	for i := range int32(2000) {
		req.ModifyDeadlineAckIds = append(req.ModifyDeadlineAckIds, "x")
		req.ModifyDeadlineSeconds = append(req.ModifyDeadlineSeconds, deadlineMax+1+i)
	}
	err := p.hear(t.Context(), req)
	if status.Code(err) != codes.InvalidArgument || len(err.Error()) > 1000 {
		t.Errorf("%.100s...", err)
	}
}

// settling has a subscription with settings, and notes what is said about its messages.
type settling struct {
	api.Broker
	set   map[string]string
	verbs []api.SettleVerb
}

func (b *settling) DescribeSubscription(_ context.Context, name string) (api.SubscriptionDescription, error) {
	return api.SubscriptionDescription{Name: name, Topic: "orders", Settings: b.set}, nil
}

func (b *settling) SettleMessages(_ context.Context, _ api.QueueRef, list []api.Settlement) ([]error, error) {
	for _, s := range list {
		b.verbs = append(b.verbs, s.Verb)
	}
	return make([]error, len(list)), nil
}

// endedStream has a context and nothing else.
type endedStream struct {
	pb.Subscriber_StreamingPullServer
}

func (endedStream) Context() context.Context { return context.Background() }

// TestGiveBack: the client of a stream that has ended may have extended a deadline at another broker. It keeps the
// message where a second delivery does harm. Elsewhere the delivery counts.
func TestGiveBack(t *testing.T) {
	for _, c := range []struct {
		set  map[string]string
		want []api.SettleVerb
	}{
		{nil, []api.SettleVerb{api.SettleRelease}},
		{map[string]string{exactlyOnceNote: yes}, nil},
		{map[string]string{orderSetting: orderByKey}, nil},
		{map[string]string{deadSetting: "dead"}, nil},
	} {
		b := &settling{set: c.set}
		p := &pullStream{s: &subscriber{running: t.Context()}, b: b, stream: endedStream{},
			name: "projects/p/subscriptions/billing"}
		if p.giveBack(make([]delivery.Unsettled, 1)); !slices.Equal(b.verbs, c.want) {
			t.Errorf("with %v: %v, not %v", c.set, b.verbs, c.want)
		}
	}
}

// dropping has the settings of one subscription, and partitions that answer a drop with err.
type dropping struct {
	api.Broker
	set map[string]string
	err error
}

func (b *dropping) DropSubscription(context.Context, api.QueueRef) error { return b.err }

func (b *dropping) AlterGroup(_ context.Context, req api.AlterGroupRequest) error {
	if req.Replace {
		clear(b.set)
	}
	maps.Copy(b.set, req.Set)
	return nil
}

// TestRemoveAgain: a subscription that partitions still have can be found, and removed again.
func TestRemoveAgain(t *testing.T) {
	b := &dropping{set: map[string]string{api.SubscriptionTopic: "orders/1"}, err: context.DeadlineExceeded}
	d := &api.SubscriptionDescription{Name: "billing", Topic: "orders", Settings: b.set}
	if err := remove(t.Context(), b, d); err == nil || b.set[api.SubscriptionTopic] == "" || b.set[detachedNote] == "" {
		t.Errorf("after a failure: %v, %v", b.set, err)
	}
	b.err = nil
	if err := remove(t.Context(), b, d); err != nil || len(b.set) > 0 {
		t.Errorf("in the end: %v, %v", b.set, err)
	}
}

// overtaken is a cluster below feature.AsChecked, where AlterGroupRequest.If is checked before a change is proposed.
// Another deletion of the subscription ends between the first check and its change.
type overtaken struct {
	api.Broker
	settings map[string]string
	done     bool
}

func (o *overtaken) AlterGroup(_ context.Context, req api.AlterGroupRequest) error {
	if !maps.Equal(req.If, o.settings) {
		return api.Errorf(api.CodeControllerNotAvailable, "changed meanwhile")
	}
	if !o.done || req.Replace {
		o.settings, o.done = map[string]string{}, true
	}
	maps.Copy(o.settings, req.Set)
	return nil
}

func (*overtaken) DropSubscription(context.Context, api.QueueRef) error { return nil }

// Settings without a topic are no subscription that could be found and deleted, and yet their name is taken.
func TestOvertakenDeletionCanBeRepeated(t *testing.T) {
	set := map[string]string{api.SubscriptionTopic: "t/id", lockSetting: "10000"}
	b := &overtaken{settings: set}
	err := remove(t.Context(), b, &api.SubscriptionDescription{Name: "s", Topic: "t", Settings: set})
	if len(b.settings) > 0 && (err == nil || b.settings[api.SubscriptionTopic] == "") {
		t.Errorf("what is left: %v, after %v", b.settings, err)
	}
}
