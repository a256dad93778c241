package metadata

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestSubscriptionQueueNames(t *testing.T) {
	m := machineBeforeCatalog(t)
	topic := func(name string, id byte) *CreateTopic {
		return &CreateTopic{Name: name, ID: [16]byte{id}, ReplicationFactor: 1, Assignment: [][]api.BrokerID{{1}}}
	}
	queue := func(name string, more map[string]string) *AlterGroup {
		set := map[string]string{api.SubscriptionTopic: api.TopicAndID("orders", [16]byte{1}),
			api.SubscriptionQueue: strings.Repeat("ab", 16)}
		maps.Copy(set, more)
		return &AlterGroup{Group: name, Set: set}
	}
	refused := func(what string, cmd Command, code api.Code) {
		t.Helper()
		s := m.state.Load()
		if _, _, err := Next(s, s.Version+1, cmd); err == nil || api.CodeOf(err) != code {
			t.Errorf("%s: %v, want %v", what, err, code)
		}
	}
	m.must(topic("orders", 1))
	m.must(&RaiseLevel{To: feature.TopicQueues - 1})
	refused("before the level", queue("billing", nil), api.CodePolicyViolation)
	m.must(&RaiseLevel{To: feature.TopicQueues})
	m.must(queue("billing", nil))
	m.must(queue("audit", nil))
	m = m.restarted()

	refused("a topic with a queue's name", topic("billing", 2), api.CodeTopicAlreadyExists)
	refused("a queue with a topic's name", queue("orders", nil), api.CodeTopicAlreadyExists)
	const reserved = "__routing amq.gen-1 ActiveMQ.DLQ jms.subscription.a Consumer.a.VirtualTopic.b a/b"
	for name := range strings.FieldsSeq(reserved) {
		refused(name, queue(name, nil), api.CodeInvalidTopic)
	}
	for key, value := range map[string]string{
		api.PushEndpoint: "http://localhost/", api.SubscriptionDetached: "true", api.SubscriptionQueue: "ab",
		api.SubscriptionTopic: api.TopicAndID("orders", [16]byte{2}),
	} {
		refused(key, queue("billing", map[string]string{key: value}), api.CodeInvalidConfig)
	}
	refused("no longer a queue", &AlterGroup{Group: "billing", Unset: []string{api.SubscriptionQueue}},
		api.CodeInvalidConfig)

	m.must(&AlterGroup{Group: "audit", Set: map[string]string{api.SubscriptionDetached: api.SubscriptionDeleting}})
	m.must(topic("audit", 3))
	refused("revived", &AlterGroup{Group: "audit", Unset: []string{api.SubscriptionDetached}}, api.CodeTopicAlreadyExists)
	s := m.state.Load()
	if list := slices.Collect(s.SubscriptionQueues(s.Topic("orders"))); len(list) != 1 || list[0].Name != "billing" {
		t.Errorf("the queues of the topic are %v", list)
	}
	if q, _ := s.SubscriptionQueue("billing"); fmt.Sprintf("%x", q.ID()) != "721c5a195df8be203f75204e02d62ada" {
		t.Errorf("the ID is now %x", q.ID())
	}

	m.must(&DeleteTopic{Name: "orders", KeepBacklog: true})
	m.must(topic("billing", 4))
	if s := m.restarted().state.Load(); s.GroupCount() != 0 || s.Topic(api.RetainedTopic("orders", [16]byte{1})) != nil {
		t.Errorf("the deleted topic was kept, or its subscriptions %v", s.GroupNames())
	}
}
