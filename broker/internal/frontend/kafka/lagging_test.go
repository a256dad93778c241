package kafka

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// lagging is a broker that has not heard yet of what has changed: "orders" was deleted and made anew, with a
// retention of its own. Its first attempt to catch up fails, as during an election.
type lagging struct {
	*fakeBroker
	attempts atomic.Int32
	deleted  atomic.Bool
	unset    atomic.Bool // retention.ms was
}

var remadeID = [16]byte{4, 5, 6}

func (l *lagging) current() bool                     { return l.attempts.Load() > 1 }
func (l *lagging) SyncMetadata(context.Context) bool { return l.attempts.Add(1) > 1 }

func (l *lagging) AwaitCurrent(context.Context) error {
	l.attempts.Add(2)
	return nil
}

func (l *lagging) TopicName(id [16]byte) (string, bool) {
	if l.current() {
		return "orders", id == remadeID
	}
	return "orders", id == topicID
}

// DeleteTopic goes by current metadata, as a broker does.
func (l *lagging) DeleteTopic(_ context.Context, req api.DeleteTopicRequest) error {
	l.attempts.Add(2)
	if req.ID == topicID {
		return api.Errorf(api.CodeUnknownTopicOrPartition, "it has another ID")
	}
	l.deleted.Store(true)
	return nil
}

func (l *lagging) TopicSettings(context.Context, string) ([]api.TopicSetting, error) {
	return []api.TopicSetting{{Key: "retention.ms", IsDefault: !l.current()}}, nil
}

func (l *lagging) AlterTopic(_ context.Context, req api.AlterTopicRequest) (api.TopicDescription, error) {
	l.unset.Store(slices.Contains(req.Unset, "retention.ms"))
	return l.description(), nil
}

// A request to delete a topic by its ID leaves a later topic of the same name alone.
func TestDeleteByIDSparesTheSuccessor(t *testing.T) {
	b := &lagging{fakeBroker: newFake()}
	_, addr := serve(t, b, Options{})
	w := dial(t, addr)
	remove := func(id [16]byte) int16 {
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.Version, req.TimeoutMillis, req.Topics = 6, 60_000, []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}
		return ask[*kmsg.DeleteTopicsResponse](w, req).Topics[0].ErrorCode
	}
	if code := remove(topicID); code != errUnknownTopicID || b.deleted.Load() {
		t.Fatalf("by the ID of the earlier topic: error %d, deleted: %v", code, b.deleted.Load())
	}
	if code := remove(remadeID); code != errNone || !b.deleted.Load() {
		t.Errorf("by its own ID: error %d, deleted: %v", code, b.deleted.Load())
	}
}

// A setting is unset also by way of a broker that has not heard yet that it was set.
func TestUnsetWhatWasJustSet(t *testing.T) {
	incremental := kmsg.NewPtrIncrementalAlterConfigsRequest()
	incremental.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "retention.ms", Op: kmsg.IncrementalAlterConfigOpDelete}},
	}}
	replace := kmsg.NewPtrAlterConfigsRequest()
	replace.Resources = []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders"}}
	for _, req := range []kmsg.Request{incremental, replace} {
		b := &lagging{fakeBroker: newFake()}
		_, addr := serve(t, b, Options{})
		if resp := ask[kmsg.Response](dial(t, addr), req); !b.unset.Load() {
			t.Errorf("%s: retention.ms stays, and the answer is %+v", kmsg.NameForKey(req.Key()), resp)
		}
	}
}

func (l *lagging) DescribeSubscription(ctx context.Context, name string) (api.SubscriptionDescription, error) {
	if !l.SyncMetadata(ctx) {
		return api.SubscriptionDescription{}, api.Errorf(api.CodeLeaderNotAvailable, "it cannot tell")
	}
	return api.SubscriptionDescription{}, api.Errorf(api.CodeUnknownGroup, "there is no subscription %q", name)
}

// All settings of a group are not replaced while nobody can tell whether that would end a subscription.
func TestAlterConfigsOfGroupWaitsForMetadata(t *testing.T) {
	_, addr := serve(t, &lagging{fakeBroker: newFake()}, Options{})
	w := dial(t, addr)
	replace := func() int16 {
		return ask[*kmsg.AlterConfigsResponse](w, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "billing"}}}).Resources[0].ErrorCode
	}
	if first, second := replace(), replace(); first == errNone || second != errNone {
		t.Errorf("error %d while the broker lags, and then %d", first, second)
	}
}
