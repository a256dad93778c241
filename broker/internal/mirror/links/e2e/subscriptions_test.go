package e2e

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
)

type settings = map[string]string

// subscribe makes a Pub/Sub subscription to the topic orders.
func (s *site) subscribe(name string, set settings) {
	set[api.SubscriptionTopic] = api.TopicAndID("orders", s.b().Metadata([]string{"orders"}).Topics[0].ID)
	s.configure(name, set)
}

func (s *site) configure(group string, set settings) {
	s.t.Helper()
	equal(s.t, s.b().AlterGroup(s.ctx, api.AlterGroupRequest{Group: group, Set: set, Replace: true}), nil)
}

func (s *site) setting(group, key string) string {
	for _, c := range try(s.b().GroupSettings(s.ctx, group)).must(s.t) {
		if c.Key == key {
			return c.Value
		}
	}
	return ""
}

func (s *site) awaitGroupSetting(group, key, value string) {
	s.t.Helper()
	s.until(group+": "+key+"="+value, func() bool { return s.setting(group, key) == value })
}

func (s *site) rewind(topic, subscription string) {
	ref := api.QueueRef{Queue: topic, Subscription: subscription}
	equal(s.t, s.b().SeekQueue(s.ctx, ref, api.QueuePosition{Kind: api.PositionEarliest}), nil)
}

func (s *site) receive(subscription string, wait time.Duration) []api.Delivery {
	ref := api.QueueRef{Queue: "orders", Subscription: subscription}
	return try(s.b().ReceiveMessages(s.ctx, api.ReceiveRequest{QueueRef: ref, Max: 1, Wait: wait})).must(s.t)
}

func (s *site) awaitRounds(n int) {
	s.t.Helper()
	for range n {
		last := s.status().LastSync
		s.until("another round", func() bool { return s.status().LastSync.After(last) })
	}
}

func TestSubscriptionsFollow(t *testing.T) {
	const filter, dead = "queue.filter", "queue.dead.letter.topic"
	from, to := pair(t)
	to.subscribe("local", settings{filter: "attributes:ours"})
	to.configure("taken", settings{filter: "attributes:ours"})
	to.topic("own", nil)
	to.rewind("own", "reader")
	from.topic("orders-dead", nil)
	for _, name := range []string{"named", "taken", "reader"} {
		from.rewind("orders", name)
		from.configure(name, settings{filter: "attributes:a"})
	}
	from.configure("unrelated", settings{filter: "attributes:a"})
	from.subscribe("gone", settings{filter: "attributes:a"})
	from.subscribe("billing", settings{filter: "attributes:a", dead: "orders-dead", "pubsub.exactly.once": "true"})
	to.awaitGroupSetting("billing", dead, "orders-dead")
	equal(t, to.setting("billing", "pubsub.exactly.once"), "true")
	equal(t, try(to.b().DescribeSubscription(to.ctx, "billing")).must(t).Topic, "orders")
	to.awaitGroupSetting("named", filter, "attributes:a")
	to.awaitGroupSetting("gone", filter, "attributes:a")
	to.awaitWarning(`subscription "taken"`)
	to.awaitWarning(`subscription "reader"`)

	from.configure("gone", nil)
	from.configure("named", nil)
	from.subscribe("billing", settings{filter: "attributes:b"})
	try(to.promote(switchover)).fails(t, `subscription "taken"`)
	try(to.promote(lossySwitchover)).must(t)
	equal(t, strings.Join(try(to.b().GroupsWithSettings(to.ctx)).must(t), " "), "billing local taken")
	equal(t, to.setting("taken", filter), "attributes:ours")
	equal(t, to.setting("billing", filter)+to.setting("billing", dead), "attributes:b")
	equal(t, len(to.receive("billing", 0)), 0)

	to.subscribe("billing", settings{filter: "attributes:c"})
	from.awaitGroupSetting("billing", filter, "attributes:c")
	to.configure("billing", nil)
	from.awaitGroupSetting("billing", filter, "")
}

func TestDeletionBeforeTheFirstReverseRoundFollows(t *testing.T) {
	const filter = "queue.filter"
	from, to := pair(t)
	from.subscribe("gone", settings{filter: "attributes:a"})
	from.subscribe("kept", settings{filter: "attributes:a"})
	to.failAt(switchover, mirror.StepReverse, false)
	from.subscribe("uncopied", settings{filter: "attributes:a"})
	from.fault.Store(&fault{text: `"Inspect"`}) // no round of the reverse link succeeds
	try(to.promote(switchover)).must(t)
	to.configure("gone", nil)
	from.fault.Store(nil)
	from.awaitGroupSetting("gone", filter, "")
	from.awaitRounds(2)
	equal(t, strings.Join(try(from.b().GroupsWithSettings(from.ctx)).must(t), " "), "kept uncopied")
}

// Only the target has the Pub/Sub listener, so only it can push.
func TestPushesAndExpiryWaitForPromotion(t *testing.T) {
	var pushes atomic.Int32
	endpoint := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { pushes.Add(1) }))
	t.Cleanup(endpoint.Close)
	from, to := pair(t, func(cfg *broker.Config) { cfg.PubSubAddr = "127.0.0.1:0" })
	to.subscribe("idle", settings{catalog.IdleTTL: "500", catalog.LastActive: "1"})
	from.subscribe("hook", settings{api.PushEndpoint: endpoint.URL})
	to.awaitGroupSetting("hook", api.PushEndpoint, endpoint.URL)
	to.awaitRounds(6) // longer than a broker takes to start pushing
	equal(t, pushes.Load(), 0)
	equal(t, to.setting("idle", catalog.IdleTTL), "500")
	try(to.promote(force)).must(t)
	to.until("the messages are pushed", func() bool { return pushes.Load() >= 3 })
	to.awaitGroupSetting("idle", catalog.IdleTTL, "")
}

func TestCopiedPushNeedsPermissions(t *testing.T) {
	from, to, source := securedPair(t)
	from.topic("orders", nil)
	from.subscribe("hook", settings{api.PushEndpoint: "http://" + from.b().GRPCAddr()})
	try(to.b().CreateMirror(to.ctx, mirror.CreateRequest{Name: link.Name, Source: source, Topics: "orders"})).must(t)
	to.until("the subscription is paused", func() bool {
		d, _ := to.b().DescribeSubscription(to.ctx, "hook")
		return strings.Contains(d.PushPaused, "may not read")
	})
}

func TestDemotedSourceDeliversNothing(t *testing.T) {
	from, to := pair(t)
	from.subscribe("work", settings{})
	held := from.receive("work", 20*time.Second)[0]
	to.failAt(switchover, mirror.StepReverse, false)
	equal(t, from.status().State, mirror.Demoted)
	equal(t, len(from.receive("work", 100*time.Millisecond)), 0)
	ref, done := api.QueueRef{Queue: "orders", Subscription: "work"}, api.Settlement{Verb: api.SettleAccept}
	try(0, from.settleOne(ref, held, done)).fails(t, "read-only")
	try(from.promote(force)).must(t)
	equal(t, from.settleOne(ref, held, done), nil)
	equal(t, string(from.receive("work", 20*time.Second)[0].Value), "b")
}
