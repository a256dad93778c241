package queues

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"time"
	"weak"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// The cache always agrees with a fresh parse, reports each change, and reports only the group for a change of a group.
func TestSettingsCacheFollowsChanges(t *testing.T) {
	rng, q, id := rand.New(rand.NewPCG(1, 2)), &Queues{route: &route.Router{}}, [16]byte{1}
	s := (&metadata.State{ClusterID: "c", Level: feature.FanOut,
		Topics: map[string]*metadata.Topic{"t": {Name: "t", ID: id}}}).Indexed()
	c := &settingsCache{topic: "t", id: id, latest: func() *metadata.State { return s }, parse: q.parseSettings,
		all: &q.caches}
	if _, all := c.changes(); !all {
		t.Fatal("the first call must report all groups")
	}
	groups, known := []string{"a", "b", "c"}, map[string]queue.Settings{}
	for _, g := range groups {
		known[g] = c.get(g)
	}
	for step := range 500 {
		var cmd metadata.Command
		value, group, kind := fmt.Sprint(20_000+step), groups[rng.IntN(len(groups))], rng.IntN(5)
		switch kind {
		case 0:
			cmd = &metadata.AlterGroup{Group: group, Set: map[string]string{"queue.expire.ms": value,
				api.SubscriptionTopic: api.TopicAndID("t", id), metadata.DeadLetterTopic: "dead"}}
		case 1:
			cmd = &metadata.AlterGroup{Group: group, Unset: []string{"queue.expire.ms", api.SubscriptionTopic}}
		case 2:
			s = s.WithTopic(&metadata.Topic{Name: "other" + value, ID: [16]byte{3, byte(step), byte(step >> 8)}})
		case 3:
			s = s.WithTopic(&metadata.Topic{Name: "t", ID: id,
				Settings: map[string]string{"queue": "true", "queue.lock.ms": value}})
		case 4:
			if s.Topic("dead") == nil {
				s = s.WithTopic(&metadata.Topic{Name: "dead", ID: [16]byte{2}})
			} else {
				cmd = &metadata.DeleteTopic{Name: "dead"}
			}
		}
		if cmd != nil {
			var err error
			if s, _, err = metadata.Next(s, s.Version+1, cmd); err != nil {
				t.Fatal(err)
			}
		}
		changed, all := c.changes()
		if kind <= 2 && (all || len(changed) > 1) {
			t.Fatalf("step %d of kind %d: changed %v, all %t", step, kind, changed, all)
		}
		for _, g := range groups {
			want := q.parseSettings(s, "t", g)
			if got := c.get(g); !reflect.DeepEqual(got, want) {
				t.Fatalf("step %d, group %s: got %+v, want %+v", step, g, got, want)
			}
			if !reflect.DeepEqual(known[g], want) && !all && !slices.Contains(changed, g) {
				t.Fatalf("step %d: the change of group %s was not reported", step, g)
			}
			known[g] = want
		}
	}
}

// A partition with few subscriptions does not list the many that other topics have gained. One with many does.
func TestSettingsCacheSkipsTheChangesOfOtherTopics(t *testing.T) {
	const foreign = 4 * fewChanges
	for own, wantAll := range map[int]bool{1: true, foreign: false} {
		q, id := &Queues{route: &route.Router{}}, [16]byte{1}
		s := (&metadata.State{ClusterID: "c", Level: feature.FanOut,
			Topics: map[string]*metadata.Topic{"t": {Name: "t", ID: id}}}).Indexed()
		c := &settingsCache{topic: "t", id: id, latest: func() *metadata.State { return s }, parse: q.parseSettings,
			all: &q.caches}
		c.changes()
		for i := range own {
			c.get(fmt.Sprint("own", i))
		}
		for i := range foreign {
			cmd := &metadata.AlterGroup{Group: fmt.Sprint("other", i), Set: map[string]string{"queue.expire.ms": "20000"}}
			var err error
			if s, _, err = metadata.Next(s, s.Version+1, cmd); err != nil {
				t.Fatal(err)
			}
		}
		changed, all := c.changes()
		if all != wantAll || !all && len(changed) != foreign {
			t.Errorf("with %d subscriptions: %d changed, all %t", own, len(changed), all)
		}
	}
}

func TestIdleSettingsCacheKeepsNoOldMetadata(t *testing.T) {
	for own, wantAll := range map[int]bool{1: true, 2 * fewChanges: false} {
		q, id := &Queues{route: &route.Router{}}, [16]byte{1}
		s := (&metadata.State{ClusterID: "c", Level: feature.FanOut,
			Topics: map[string]*metadata.Topic{"t": {Name: "t", ID: id}}}).Indexed()
		c := &settingsCache{topic: "t", id: id, latest: func() *metadata.State { return s }, parse: q.parseSettings,
			all: &q.caches}
		c.changes()
		for i := range own {
			c.get(fmt.Sprint(i))
		}
		old := weak.Make(s)
		cmd := &metadata.AlterGroup{Group: "0", Set: map[string]string{"queue.expire.ms": "20000"}}
		s, _, err := metadata.Next(s, s.Version+1, cmd)
		if err != nil {
			t.Fatal(err)
		}
		runtime.GC()
		if old.Value() == nil {
			t.Fatal("the cache does not hold the version that it has used")
		}
		q.caches.sweep()
		runtime.GC()
		if old.Value() != nil {
			t.Errorf("with %d subscriptions: the old version is kept", own)
		}
		changed, all := c.changes()
		if all != wantAll || !all && !slices.Equal(changed, []string{"0"}) {
			t.Errorf("with %d subscriptions: changed %v, all %t", own, changed, all)
		}
		for range idleSweepsMax + 1 {
			q.caches.sweep()
		}
		if _, held := q.caches.holding.Load(c); held {
			t.Errorf("with %d subscriptions: the unused cache is kept", own)
		}
	}
}

func TestScheduleYieldsEarliest(t *testing.T) {
	rng, model := rand.New(rand.NewPCG(1, 2)), map[string]time.Time{}
	var s schedule
	for step := range 2000 {
		if name := fmt.Sprint(rng.IntN(20)); rng.IntN(3) == 0 {
			s.remove(name)
			delete(model, name)
		} else {
			model[name] = time.Unix(rng.Int64N(100), 0)
			s.set(name, model[name])
		}
		for _, at := range model {
			if c := s.first(); len(s.queue) != len(model) || !c.at.Equal(model[c.name]) || at.Before(c.at) {
				t.Fatalf("step %d: first is %+v of %v", step, c, model)
			}
		}
	}
}

func TestSettingsCacheOfShortLivedSubscriptionsIsBounded(t *testing.T) {
	s := (&metadata.State{}).Indexed()
	c := &settingsCache{topic: "t", latest: func() *metadata.State { return s }, all: new(settingsCaches),
		parse: func(*metadata.State, string, string) queue.Settings { return queue.Settings{} }}
	for i := range 2 * parsedMax {
		c.get(fmt.Sprint(i))
		if len(c.parsed) > parsedMax {
			t.Fatalf("the cache has the settings of %d subscriptions", len(c.parsed))
		}
	}
}
