package acl

import (
	"context"
	"reflect"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/api/apitest"
)

// open are the methods that reach the broker whoever calls, and why nobody learns from them what he should not.
var open = map[string]string{
	"AutoCreateTopics":     "a setting; CreateTopic checks who may",
	"MetadataChanged":      "tells only that something has changed",
	"ListSubscriptions":    "leaves out some afterwards: TestWhatIsLeftOut",
	"SyncMetadata":         "tells nothing",
	"AwaitCurrent":         "tells nothing",
	"Metadata":             "leaves out topics afterwards: TestWhatIsLeftOut",
	"TopicName":            "the same",
	"ListTopics":           "the same",
	"ListQueues":           "the same",
	"ListGroups":           "the same",
	"ListGroupsHere":       "the same",
	"History":              "the same",
	"ListTransactions":     "the same",
	"ListTransactionsHere": "the same",
	"Throttled":            "tells callers about themselves",
	"Busy":                 "tells nothing",
}

func unheard(api.Caller, api.Operation, api.ResourceType, string) {}

// stranger stands for somebody whom nothing is allowed.
func stranger(next api.Broker) api.Broker {
	rules := NewRules(nil, nil)
	return Guard(api.Open(next), func() *Rules { return rules }, unheard)(api.Caller{Principal: ada, Host: "h"})
}

// Every method of api.Broker is called by somebody who may do nothing. None may pass the call on: there is no broker
// behind the guard, so that would be a panic.
func TestNothingPassesUnchecked(t *testing.T) {
	g := reflect.ValueOf(stranger(nil))
	methods := reflect.TypeFor[api.Broker]()
	for i := range methods.NumMethod() {
		name := methods.Method(i).Name
		m := g.MethodByName(name)
		var args []reflect.Value
		for j := range m.Type().NumIn() {
			args = append(args, apitest.Filled(m.Type().In(j), 3))
		}
		passed := func() (passed bool) {
			defer func() { passed = recover() != nil }()
			m.Call(args)
			return false
		}()
		if _, ok := open[name]; passed != ok {
			t.Errorf("%s: the call of somebody who may do nothing is passed on: %t", name, passed)
		}
	}
}

// lists is a broker with two topics and two groups.
type lists struct{ api.Broker }

func (lists) Metadata(topics []string) api.Metadata {
	if topics == nil {
		topics = []string{"orders", "secret"}
	}
	m := api.Metadata{ClusterID: "c"}
	for _, name := range topics {
		m.Topics = append(m.Topics,
			api.TopicMetadata{Name: name, Unknown: name == "nowhere", Partitions: make([]api.PartitionMetadata, 1)})
	}
	return m
}
func (lists) ListTopics(context.Context, bool) ([]api.TopicSummary, error) {
	return []api.TopicSummary{{Name: "orders"}, {Name: "secret"}}, nil
}
func (lists) ListQueues(context.Context) ([]api.QueueDescription, error) {
	return []api.QueueDescription{{Name: "orders"}, {Name: "secret"}}, nil
}
func (lists) ListSubscriptions(context.Context) ([]api.SubscriptionDescription, error) {
	return []api.SubscriptionDescription{{Name: "billing"}, {Name: "secret"}}, nil
}
func (lists) ListSubscribers(context.Context, string) ([]string, error) {
	return []string{"billing", "secret"}, nil
}
func (lists) ListGroups(context.Context) ([]api.GroupSummary, error) {
	return []api.GroupSummary{{Group: "billing"}, {Group: "secret"}}, nil
}
func (l lists) ListGroupsHere(ctx context.Context) ([]api.GroupSummary, error) {
	return l.ListGroups(ctx)
}
func (lists) History(_ context.Context, req api.HistoryRequest) ([]api.Series, error) {
	if req.Type == api.ResourceGroup {
		return []api.Series{{Name: "billing", Topic: "orders"}, {Name: "billing", Topic: "secret"},
			{Name: "secret", Topic: "orders"}}, nil
	}
	return []api.Series{{Name: "orders"}, {Name: "secret"}}, nil
}
func (lists) TopicName([16]byte) (string, bool) { return "secret", true }
func (lists) Fetch(_ context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	var out []api.FetchResult
	for _, p := range req.Partitions {
		r := api.FetchResult{TopicPartition: p.TopicPartition}
		r.Next = p.Offset + 1
		out = append(out, r)
	}
	return out, nil
}

// Of what there is, callers see what they may describe; and what they may not see looks the same whether it is there
// or not.
func TestWhatIsLeftOut(t *testing.T) {
	rules := rulesOf(t, "allow User:ada * read topic orders", "allow User:ada * describe group billing")
	b := Guard(api.Open(lists{}), func() *Rules { return rules }, unheard)(api.Caller{Principal: ada, Host: "h"})
	ctx := t.Context()
	if m := b.Metadata(nil); len(m.Topics) != 1 || m.Topics[0].Name != "orders" {
		t.Errorf("all topics: %+v", m.Topics)
	}
	m := b.Metadata([]string{"secret", "orders", "nowhere"}).Topics
	if want := []api.TopicMetadata{{Name: "secret", Denied: true},
		{Name: "orders", Partitions: make([]api.PartitionMetadata, 1)},
		{Name: "nowhere", Denied: true}}; !reflect.DeepEqual(m, want) {
		t.Errorf("named topics: %+v", m)
	}
	if topics, err := b.ListTopics(ctx, true); err != nil || len(topics) != 1 || topics[0].Name != "orders" {
		t.Errorf("topics: %+v, %v", topics, err)
	}
	if queues, err := b.ListQueues(ctx); err != nil || len(queues) != 1 || queues[0].Name != "orders" {
		t.Errorf("queues: %+v, %v", queues, err)
	}
	if subs, err := b.ListSubscriptions(ctx); err != nil || len(subs) != 1 || subs[0].Name != "billing" {
		t.Errorf("subscriptions: %+v, %v", subs, err)
	}
	if names, err := b.ListSubscribers(ctx, "orders"); err != nil || len(names) != 1 || names[0] != "billing" {
		t.Errorf("subscribers: %q, %v", names, err)
	}
	if groups, err := b.ListGroups(ctx); err != nil || len(groups) != 1 || groups[0].Group != "billing" {
		t.Errorf("groups: %+v, %v", groups, err)
	}
	if groups, err := b.ListGroupsHere(ctx); err != nil || len(groups) != 1 || groups[0].Group != "billing" {
		t.Errorf("groups of this broker: %+v, %v", groups, err)
	}
	for kind, want := range map[api.ResourceType]string{api.ResourceTopic: "orders", api.ResourceGroup: "billing"} {
		if series, err := b.History(ctx, api.HistoryRequest{Type: kind}); err != nil || len(series) != 1 ||
			series[0].Name != want {
			t.Errorf("history: %+v, %v", series, err)
		}
	}
	if series, err := b.History(ctx, api.HistoryRequest{Type: api.ResourceUser}); err == nil {
		t.Errorf("clients that write: %+v", series)
	}
	if name, ok := b.TopicName([16]byte{1}); ok || name != "" {
		t.Errorf("an ID tells the name %q", name)
	}
	req := api.FetchRequest{}
	for i, topic := range []string{"secret", "orders", "secret", "orders"} {
		p := api.FetchPartition{Offset: 5}
		p.Topic, p.Partition = topic, int32(i)
		req.Partitions = append(req.Partitions, p)
	}
	results, err := b.Fetch(ctx, req)
	if err != nil || len(results) != 4 {
		t.Fatalf("%+v, %v", results, err)
	}
	for i, r := range results {
		if r.Partition != int32(i) || (r.Err == nil) != (r.Topic == "orders") || r.Err == nil && r.Next != 6 {
			t.Errorf("result %d: %+v", i, r)
		}
	}
}

// settings takes all changes. The group "billing" is a subscription to the topic "secret", and "own" to "mine".
type settings struct{ api.Broker }

func (settings) AlterGroup(context.Context, api.AlterGroupRequest) error { return nil }
func (settings) AlterTopic(context.Context, api.AlterTopicRequest) (d api.TopicDescription, err error) {
	return d, nil
}
func (settings) DescribeSubscription(_ context.Context, name string) (d api.SubscriptionDescription, err error) {
	topic := map[string]string{"billing": "secret", "own": "mine"}[name]
	if topic == "" {
		return d, api.Errorf(api.CodeUnknownGroup, "there is none")
	}
	set := map[string]string{api.SubscriptionTopic: topic + "/00"}
	return api.SubscriptionDescription{Name: name, Topic: topic, Settings: set}, nil
}

// TestDeadLettersAreRead: who has them sent to a topic of her own reads them, so she needs the right to.
func TestDeadLettersAreRead(t *testing.T) {
	allow := func(op api.Operation, kind api.ResourceType, name string) api.ACL {
		return api.ACL{Type: kind, Name: name, Pattern: api.PatternLiteral, Principal: ada.String(), Host: "*",
			Operation: op, Permission: api.Allow}
	}
	alters := []api.ACL{allow(api.OpAll, api.ResourceTopic, "mine"), allow(api.OpAlterConfigs, api.ResourceTopic, "*"),
		allow(api.OpAlterConfigs, api.ResourceGroup, "*")}
	groups, secret := allow(api.OpRead, api.ResourceGroup, "*"), allow(api.OpRead, api.ResourceTopic, "secret")
	dead := map[string]string{"queue.dead.letter.topic": "mine"}
	both := map[string]string{"queue.dead.letter.topic": "mine", api.SubscriptionTopic: "secret/00"}
	for name, c := range map[string]struct {
		topic, group string
		set          map[string]string
		needs        []api.ACL
	}{
		"topic":            {topic: "secret", set: dead, needs: []api.ACL{secret}},
		"group":            {group: "shares", set: dead, needs: []api.ACL{groups}},
		"subscription":     {group: "billing", set: dead, needs: []api.ACL{groups, secret}},
		"another topic":    {group: "own", set: both, needs: []api.ACL{groups, secret}},
		"new subscription": {group: "new", set: both, needs: []api.ACL{groups, secret}},
	} {
		for given := range len(c.needs) + 1 {
			rules := NewRules(slices.Concat(alters, c.needs[:given]), nil)
			g := Guard(api.Open(settings{}), func() *Rules { return rules }, unheard)(api.Caller{Principal: ada, Host: "h"})
			_, err := g.AlterTopic(t.Context(), api.AlterTopicRequest{Name: c.topic, Set: c.set})
			if c.group != "" {
				err = g.AlterGroup(t.Context(), api.AlterGroupRequest{Group: c.group, Set: c.set})
			}
			if (err == nil) != (given == len(c.needs)) {
				t.Errorf("%s, with %d of %d rights: %v", name, given, len(c.needs), err)
			}
		}
	}
}

// A group may have a push endpoint or a dead-letter topic already. Who gives it a topic has that topic's messages sent
// there, so she needs the right to read it.
func TestNewTopicOfSubscriptionIsRead(t *testing.T) {
	rules := NewRules([]api.ACL{
		{Type: api.ResourceGroup, Name: "*", Principal: ada.String(), Host: "*", Operation: api.OpAll},
		{Type: api.ResourceTopic, Name: "orders", Principal: ada.String(), Host: "*", Operation: api.OpRead},
	}, nil)
	g := Guard(api.Open(settings{}), func() *Rules { return rules }, unheard)(api.Caller{Principal: ada, Host: "h"})
	for _, c := range []struct {
		group, topic string
		allowed      bool
	}{
		{"own", "secret/00", false}, {"new", "secret/00", false}, {"new", "orders/00", true},
		{"billing", "secret/00", true}, // it has this topic already
		{"billing", "secret/01", false},
	} {
		set := map[string]string{api.SubscriptionTopic: c.topic}
		if err := g.AlterGroup(t.Context(), api.AlterGroupRequest{Group: c.group, Set: set}); (err == nil) != c.allowed {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func (settings) WriteMarker(context.Context, api.TopicPartition, api.TransactionMarker) error {
	return nil
}

// TestMarkersOfOperators: kafka-transactions aborts with the right to alter the cluster (KIP-1037).
func TestMarkersOfOperators(t *testing.T) {
	for op, allowed := range map[api.Operation]bool{api.OpAlter: true, api.OpClusterAction: true, api.OpDescribe: false} {
		rules := NewRules([]api.ACL{{Type: api.ResourceCluster, Name: api.ClusterName, Pattern: api.PatternLiteral,
			Principal: ada.String(), Host: "*", Operation: op, Permission: api.Allow}}, nil)
		g := Guard(api.Open(settings{}), func() *Rules { return rules }, unheard)(api.Caller{Principal: ada, Host: "h"})
		err := g.WriteMarker(t.Context(), api.TopicPartition{Topic: "t"}, api.TransactionMarker{})
		if (err == nil) != allowed {
			t.Errorf("with the right to %s: %v", op, err)
		}
	}
}

// pushed has one subscription, with these settings.
type pushed struct {
	api.Broker
	set map[string]string
}

func (p pushed) DescribeSubscription(context.Context, string) (api.SubscriptionDescription, error) {
	return api.SubscriptionDescription{Name: "billing", Settings: p.set}, nil
}

func (p pushed) ListSubscriptions(context.Context) ([]api.SubscriptionDescription, error) {
	return []api.SubscriptionDescription{{Name: "billing", Settings: p.set}}, nil
}

// The URL of a push endpoint often has the password or token that the endpoint asks for.
func TestPushEndpointIsASetting(t *testing.T) {
	const whole, shown = "https://ada:secret@example.com/in/secret?token=secret", "https://example.com"
	b := pushed{set: map[string]string{api.PushEndpoint: whole}}
	for op, want := range map[api.Operation]string{
		api.OpDescribe: shown, api.OpRead: shown, api.OpDescribeConfigs: whole, api.OpAlterConfigs: whole,
	} {
		rules := NewRules([]api.ACL{
			{Type: api.ResourceGroup, Name: "*", Principal: ada.String(), Host: "*", Operation: api.OpDescribe},
			{Type: api.ResourceGroup, Name: "billing", Principal: ada.String(), Host: "*", Operation: op},
		}, nil)
		g := Guard(api.Open(b), func() *Rules { return rules }, unheard)(api.Caller{Principal: ada, Host: "h"})
		one, err := g.DescribeSubscription(t.Context(), "billing")
		if err != nil || one.Settings[api.PushEndpoint] != want {
			t.Errorf("described with %v: %v, %v", op, one.Settings, err)
		}
		all, err := g.ListSubscriptions(t.Context())
		if err != nil || len(all) != 1 || all[0].Settings[api.PushEndpoint] != want {
			t.Errorf("listed with %v: %v, %v", op, all, err)
		}
	}
	if b.set[api.PushEndpoint] != whole {
		t.Errorf("the broker's own settings are %v", b.set)
	}
}

func (settings) PurgeQueue(context.Context, api.QueueRef) error { return nil }

// Purging a subscription needs no permission to delete from the topic, so the audit log must not show a refusal.
func TestAllowedPurgeReportsNoRefusal(t *testing.T) {
	rules := rulesOf(t, "allow User:ada * read topic orders", "allow User:ada * delete group billing")
	refused := func(_ api.Caller, op api.Operation, _ api.ResourceType, name string) {
		t.Errorf("refused: %s %s", op, name)
	}
	g := Guard(api.Open(settings{}), func() *Rules { return rules }, refused)(api.Caller{Principal: ada, Host: "h"})
	if err := g.PurgeQueue(t.Context(), api.QueueRef{Queue: "orders", Subscription: "billing"}); err != nil {
		t.Error(err)
	}
}

// firstCommit is a group that commits its first offset, in the topic "secret", just after the guard has looked.
type firstCommit struct {
	api.Broker
	reset *bool
}

func (firstCommit) FetchOffsets(context.Context, string, []api.TopicPartition) ([]api.OffsetCommit, error) {
	return nil, nil
}

func (f firstCommit) ResetOffsets(_ context.Context, req api.ResetOffsetsRequest) ([]api.OffsetReset, error) {
	*f.reset = !req.DryRun
	return []api.OffsetReset{{TopicPartition: api.TopicPartition{Topic: "secret"}}}, nil
}

func TestResetLeavesUncheckedTopicsAlone(t *testing.T) {
	rules, b := rulesOf(t, "allow User:ada * read group billing"), firstCommit{reset: new(bool)}
	g := Guard(api.Open(b), func() *Rules { return rules }, unheard)(api.Caller{Principal: ada, Host: "h"})
	resets, err := g.ResetOffsets(t.Context(), api.ResetOffsetsRequest{Group: "billing"})
	if *b.reset || len(resets) != 0 || err != nil {
		t.Errorf("reset: %t, result %v, %v", *b.reset, resets, err)
	}
}

// Whoever may see the settings of a subscription finds its topic among them.
func TestTopicOfSubscriptionIsASetting(t *testing.T) {
	for op, allowed := range map[api.Operation]bool{
		api.OpRead: false, api.OpDescribeConfigs: true, api.OpAlterConfigs: true,
	} {
		rules := NewRules([]api.ACL{
			{Type: api.ResourceGroup, Name: "*", Principal: ada.String(), Host: "*", Operation: api.OpDescribe},
			{Type: api.ResourceGroup, Name: "billing", Principal: ada.String(), Host: "*", Operation: op},
		}, nil)
		g := Guard(api.Open(settings{}), func() *Rules { return rules }, unheard)(api.Caller{Principal: ada, Host: "h"})
		d, err := g.DescribeSubscription(t.Context(), "billing")
		if (err == nil) != allowed || (d.Topic == "secret") != allowed {
			t.Errorf("described with %v: %+v, %v", op, d, err)
		}
	}
}
