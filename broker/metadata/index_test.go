package metadata

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
)

var indexTenant = tenancy.NewKey("acme")

var indexNames = []string{"a.b", "a_b", "c", "d", indexTenant.Qualify("c"), indexTenant.Qualify("d")}

// randomChange returns a command that usually succeeds.
func randomChange(r *rand.Rand, s *State) Command {
	name, group := pick(r, indexNames), pick(r, indexNames)
	brokers := func() []api.BrokerID { return []api.BrokerID{api.BrokerID(r.IntN(2)), api.BrokerID(2 + r.IntN(2))} }
	t := s.Topic(name)
	if s.Tenant(indexTenant) == nil {
		return &CreateTenant{AlterTenant: AlterTenant{Key: indexTenant}}
	} else if t == nil {
		create := CreateTopic{Name: name, ID: [16]byte{byte(s.NextGroup), byte(s.NextGroup >> 8)}, ReplicationFactor: 2,
			Assignment: [][]api.BrokerID{brokers(), brokers()}}
		return pick(r, []Command{&create, &RestoreTopic{Topic: create, Mirror: &TopicMirror{Link: "link"}}})
	} else if r.IntN(60) == 0 {
		return &DeleteTenant{Key: indexTenant, Force: true}
	}
	p, to := pick(r, t.Partitions), brokers()
	report := &Report{[]PartitionReport{{TP: p.TP(), Group: p.Group, Leader: pick(r, p.Replicas).Broker,
		Epoch: p.LeaderEpoch + 1, Voters: p.Replicas, Revision: p.Revision}}}
	subscribe := &AlterGroup{Group: group, Set: map[string]string{api.SubscriptionTopic: t.SubscribedAs(),
		DeadLetterTopic:            pick(r, indexNames),
		catalog.RetentionExtension: catalog.FormatExtension(name, time.Duration(r.IntN(4))*time.Hour)}}
	return pick(r, []Command{report, report, report, subscribe, subscribe, subscribe,
		&DeleteTopic{Name: name, KeepBacklog: true},
		&GrowTopic{Name: name, From: int32(len(t.Partitions)), Assignment: [][]api.BrokerID{to}},
		&AlterTopic{Name: name, Set: map[string]string{DeadLetterTopic: group}},
		&SetReplicas{[]ReplicaChange{{TP: p.TP(), Group: p.Group, Revision: p.Revision,
			Replicas: []Replica{{Broker: to[1]}, {Broker: to[0]}}}}},
		&QuarantineReplica{TP: p.TP(), Group: p.Group, ServerID: p.Replicas[0].ServerID},
		&FinishRestore{TopicIDs: [][16]byte{t.ID}}, &ResumeRetention{Topic: name},
		&AlterGroup{Group: group, Set: map[string]string{api.SubscriptionDetached: api.SubscriptionDeleting}},
		&AlterGroup{Group: group, Unset: slices.Sorted(maps.Keys(s.Group(group)))},
	})
}

// facts are the answers of a State, as counts by description.
type facts map[string]int

func (f facts) add(n int, what ...any) {
	if n != 0 {
		f[fmt.Sprintln(what...)] += n
	}
}

func (f facts) note(holds bool, what ...any) {
	if holds {
		f.add(1, what...)
	}
}

// scanned reads only the exported maps.
func scanned(s *State) facts {
	f := facts{}
	for name, t := range s.Topics {
		f.note(!api.IsRetainedTopic(name), "id", name)
		f.note(t.Origin != nil && t.Origin.Pending, "pending", name)
		f.note(t.RetentionPaused(), "paused", name)
		f.note(t.Mirror != nil && t.Mirror.Link == "link", "mirror", name)
		f.note(t.Settings[DeadLetterTopic] == "c", "source", name)
		f.note(name == "a.b", "collision")
		f.add(len(t.Partitions), "partitions")
		f.add(len(t.Partitions), "tenant", tenancy.Of(name))
		for _, p := range t.Partitions {
			f.add(1, "group", p.Group, p, p.Revision, p.LeaderEpoch)
			f.note(p.unsettled(), "unsettled", p)
			f.add(1, "leaders", p.Leader)
			f.add(1, "preferred", p.Replicas[0].Broker)
			for id := range s.Brokers {
				f.note(p.On(id), "on", id, p)
				f.note(hasBroker(p.Replicas, id), "desired", id)
			}
		}
		var longest time.Duration
		for group, set := range s.GroupSettings {
			if set[api.SubscriptionTopic] != t.SubscribedAs() {
				continue
			}
			f.add(1, "subscription", name, group, set)
			f.note(set[DeadLetterTopic] == "c", "dead", name)
			if _, age := catalog.ParseExtension(set[catalog.RetentionExtension]); set[api.SubscriptionDetached] == "" {
				f.add(1, "delivering", name)
				longest = max(longest, age)
			}
		}
		f.add(int(longest.Hours()), "extension", name)
	}
	for name, set := range s.GroupSettings {
		f.add(1, "groups", tenancy.Of(name))
		f.add(settingsBytes(name, set), "bytes", tenancy.Of(name))
	}
	return f
}

// queried reads the indexes.
func queried(s *State) facts {
	f := facts{}
	for what, topics := range map[string]iter.Seq2[string, *Topic]{"pending": s.PendingTopics(),
		"paused": s.PausedTopics(), "source": s.DeadLetterSources("c"), "mirror": s.labelled(labelMirror("link"))} {
		for _, t := range topics {
			f.add(1, what, t.Name)
		}
	}
	f.note(s.Colliding("a_b") != "", "collision")
	f.add(s.PartitionCount(), "partitions")
	for _, k := range []tenancy.Key{tenancy.Default, indexTenant} {
		f.add(s.TenantPartitions(k), "tenant", k)
		f.add(storedTables(s).tenantGroups.At(k), "groups", k)
		f.add(storedTables(s).tenantGroupBytes.At(k), "bytes", k)
	}
	for p := range s.AllPartitions() {
		f.add(1, "group", p.Group, p, p.Revision, p.LeaderEpoch)
	}
	for p := range s.Unsettled() {
		f.add(1, "unsettled", p)
	}
	for _, id := range append(slices.Collect(maps.Keys(s.Brokers)), api.NoBroker) {
		f.add(s.CountsOf(id).Leaders, "leaders", id)
		f.add(s.CountsOf(id).Preferred, "preferred", id)
		f.add(s.CountsOf(id).Desired, "desired", id)
		for p := range s.PartitionsOn(id) {
			f.add(1, "on", id, p)
		}
	}
	for name, t := range s.AllTopics() {
		byID, ok := s.TopicName(t.ID)
		f.note(ok, "id", byID)
		f.add(int(s.Extension(t).Hours()), "extension", name)
		f.add(subscribersOf(s, t).delivering, "delivering", name)
		f.add(subscribersOf(s, t).deadLetters.At("c"), "dead", name)
		for group, set := range s.Subscriptions(t.SubscribedAs()) {
			f.add(1, "subscription", name, group, set)
		}
	}
	return f
}

func TestIndexesAgreeWithScans(t *testing.T) {
	r, history := rand.New(rand.NewPCG(1, 1)), []*State{sizedState(t, 4, 0, 0, 0)}
	for s := history[0]; len(history) < 400; {
		if next, _, _ := Next(s, s.Version+1, randomChange(r, s)); next != s {
			s, history = next, append(history, next)
		}
	}
	kinds := map[string]bool{}
	for i, s := range history { // afterwards, so that a change of a published State shows
		want, decoded := scanned(s.Complete()), &State{Catalog: s.Catalog}
		if err := json.Unmarshal(mustJSON(t, s.Complete()), decoded); err != nil {
			t.Fatal(err)
		}
		for _, got := range []facts{queried(s), queried(decoded.Indexed())} {
			if !maps.Equal(got, want) {
				t.Fatalf("state %d: the indexes say\n%v\nand a scan says\n%v", i, got, want)
			}
		}
		for what := range want {
			kinds[strings.Fields(what)[0]] = true
		}
		checkDiffs(t, history[max(0, i-1)], s)
		checkDiffs(t, pick(r, history), s)
	}
	if len(kinds) != 20 {
		t.Errorf("the commands covered only %v", kinds)
	}
}

// checkDiffs applies the differences to old, which must give s.
func checkDiffs(t *testing.T, old, s *State) {
	t.Helper()
	topics, partitions, groups := old.Complete().Topics, old.Groups(), maps.Collect(old.AllGroups())
	patch(t, topics, s.ChangedTopics(old), func(t *Topic) string { return t.Name })
	patch(t, partitions, s.ChangedPartitions(old), func(p *Partition) transport.GroupID { return p.Group })
	for name := range s.ChangedGroups(old) {
		if groups[name] = s.Group(name); groups[name] == nil {
			delete(groups, name)
		}
	}
	if want := s.Complete(); !maps.Equal(topics, want.Topics) || !maps.Equal(partitions, want.Groups()) ||
		!maps.EqualFunc(groups, want.GroupSettings, maps.Equal) {
		t.Fatalf("the differences from version %d to %d are incomplete", old.Version, s.Version)
	}
	extended := slices.Collect(s.ChangedExtensions(old))
	for name, topic := range topics {
		if slices.Contains(extended, topic) != (old.Extension(topic) != s.Extension(topic)) {
			t.Fatalf("from version %d to %d, ChangedExtensions is wrong about %s", old.Version, s.Version, name)
		}
	}
}

func patch[K comparable, V any](t *testing.T, m map[K]*V, changes iter.Seq2[*V, *V], keyOf func(*V) K) {
	t.Helper()
	for before, after := range changes {
		key := keyOf(cmp.Or(before, after))
		if before == after || m[key] != before {
			t.Fatalf("%v did not change from %v to %v", key, before, after)
		}
		if m[key] = after; after == nil {
			delete(m, key)
		}
	}
}

// Programs read the exported maps of Apply's results, and plan with copies that have other maps.
func TestCompleteForm(t *testing.T) {
	s, _, err := Apply(sizedState(t, 3, 2, 1, 2), 9, &SetRebalance{On: true})
	if err != nil || len(s.Topics) != 2 || len(s.GroupSettings) != 2 {
		t.Fatalf("topics %v, groups %v, error %v", s.Topics, s.GroupSettings, err)
	}
	if same, _, _ := Apply(s, 10, &SetRebalance{On: true}); same != s {
		t.Error("a command without effect made another State")
	}
	plan := *s
	plan.Topics = map[string]*Topic{"topic-0": s.Topics["topic-0"], "other": {Name: "other"}}
	next, _, err := Apply(&plan, 10, &DeleteTopic{Name: "topic-0"})
	if err != nil || len(next.Topics) != 1 || next.Topics["other"] == nil || plan.PartitionOf(2) != nil {
		t.Errorf("topics %v, error %v", next.Topics, err)
	}
}

func TestGroupLimits(t *testing.T) {
	big := strings.Repeat("x", 1<<20)
	for _, c := range []struct {
		level  feature.Level
		tenant tenancy.Key
		full   int
		value  string
	}{
		{feature.FanOut - 1, tenancy.Default, 10_000, "x"},
		{feature.FanOut, tenancy.Default, 127, big},
		{feature.FanOut, indexTenant, 20_000, "x"},
		{feature.FanOut, indexTenant, 15, big},
	} {
		set := map[string]string{"key": c.value}
		s := &State{Level: c.level, GroupSettings: map[string]map[string]string{},
			Tenants: map[string]*Tenant{"acme": {Key: indexTenant}}}
		for i := range c.full - 1 {
			s.GroupSettings[c.tenant.Qualify(fmt.Sprint(i))] = set
		}
		ch := newChange(s.Indexed(), 1)
		for _, name := range []string{"last", "one more", "last"} {
			_, err := (&AlterGroup{Group: c.tenant.Qualify(name), Set: set}).apply(ch)
			if (err != nil) != (name == "one more") {
				t.Errorf("room for %d groups, %s: error %v", c.full, name, err)
			}
		}
	}
}
