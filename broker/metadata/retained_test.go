package metadata

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A deleted topic exists exactly while it has an attached subscription, and keeps messages as long as the longest asks.
func TestRetainedTopicsModel(t *testing.T) {
	type attached struct {
		topic [16]byte
		age   time.Duration
	}
	r, m := rand.New(rand.NewPCG(1, 1)), machineBeforeCatalog(t)
	m.must(&RaiseLevel{To: feature.SubscriptionLifetime})
	live, model := [16]byte{}, map[string]attached{}
	create := func() {
		live[0]++
		m.must(&CreateTopic{Name: "t", ID: live, ReplicationFactor: 1, Assignment: [][]api.BrokerID{{1}},
			Settings: map[string]string{"retention.ms": "1", api.SQSFIFO: "true"}})
		m.must(&AlterGroup{Group: "snapshot",
			Set: map[string]string{api.SubscriptionTopic: api.TopicAndID("t", live), api.SubscriptionSaved: "1"}})
	}
	create()
	for step := range 800 {
		group := pick(r, []string{"a", "b", "c"})
		switch r.IntN(6) {
		case 0:
			keep := r.IntN(4) > 0
			m.must(&DeleteTopic{Name: "t", KeepBacklog: keep})
			maps.DeleteFunc(model, func(_ string, a attached) bool { return !keep && a.topic == live })
			create()
		case 1:
			m.must(&AlterGroup{Group: group, Set: map[string]string{api.SubscriptionDetached: "true"}})
			delete(model, group)
		case 2:
			m.must(&AlterGroup{Group: group, Unset: slices.Collect(maps.Keys(m.state.Load().Group(group)))})
			delete(model, group)
		case 3:
			m = m.restarted()
		default:
			model[group] = attached{live, time.Duration(r.IntN(9)) * time.Hour}
			m.must(&AlterGroup{Group: group, Unset: []string{api.SubscriptionDetached}, Set: map[string]string{
				api.SubscriptionTopic:      api.TopicAndID("t", live),
				catalog.RetentionExtension: catalog.FormatExtension("t", model[group].age)}})
		}
		s, want := m.state.Load(), map[[16]byte]time.Duration{live: time.Millisecond}
		for _, a := range model {
			want[a.topic] = max(want[a.topic], a.age, time.Millisecond)
		}
		got := map[[16]byte]time.Duration{}
		for name, topic := range s.AllTopics() {
			got[topic.ID] = s.LogConfig(topic, 1).RetentionAge
			_, visible := s.TopicName(topic.ID)
			if visible != (topic.ID == live) || s.SubscribedTopic(api.TopicAndID("t", topic.ID)) != name {
				t.Fatalf("step %d: %s is visible: %t, or its subscriptions do not find it", step, name, visible)
			}
		}
		if !maps.Equal(got, want) {
			t.Fatalf("step %d: got %v, want %v", step, got, want)
		}
	}
}

func FuzzRetainedNames(f *testing.F) {
	f.Add("orders")
	f.Add("orders/99999999999999999999")
	f.Fuzz(func(t *testing.T, s string) {
		if _, age := catalog.ParseExtension(s); age < 0 || age > 31*24*time.Hour {
			t.Errorf("%q extends retention to %v", s, age)
		}
		retained := api.RetainedTopic(s, [16]byte{1})
		if ValidateTopicName(retained) == nil ||
			ValidateTopicName(s) == nil && (api.IsRetainedTopic(s) || api.OriginalTopic(retained) != s) {
			t.Errorf("%q is confused with %q", s, retained)
		}
	})
}
