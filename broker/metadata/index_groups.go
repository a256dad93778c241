package metadata

import (
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pmap"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// groupIndex is derived from the settings and catalog objects of groups.
type groupIndex struct {
	subscribers      pmap.Map[string, subscribers] // by value of api.SubscriptionTopic
	deadLetterUses   pmap.Map[string, int]         // how many settings of groups name each dead-letter topic
	groupBytes       int                           // see settingsBytes
	tenantGroups     pmap.Map[tenancy.Key, int]
	tenantGroupBytes pmap.Map[tenancy.Key, int]
}

// subscribers describes the subscriptions of one topic.
type subscribers struct {
	settings    pmap.Map[string, map[string]string]
	queues      pmap.Map[string, bool]       // those with api.SubscriptionQueue
	delivering  int                          // all but snapshots and detached subscriptions
	extensions  pmap.Map[time.Duration, int] // how many have each retention extension
	deadLetters pmap.Map[string, int]        // how many have each dead-letter topic
}

// indexGroups updates the index of an unpublished State, which still describes old.
func (s *State) indexGroups(old *State) {
	x, b := ownTables(s), new(pmap.Batch)
	for name := range s.ChangedGroups(old) {
		x.countGroup(b, old, name, -1)
		x.countGroup(b, s, name, 1)
	}
}

// countGroup adds (1) or removes (-1) a group as it is in s.
func (x *groupIndex) countGroup(b *pmap.Batch, s *State, name string, delta int) {
	set := s.Group(name)
	if len(set) == 0 {
		return
	}
	size, tenant := settingsBytes(name, set), tenancy.Of(name)
	x.groupBytes += delta * size
	addTo(b, &x.tenantGroups, tenant, delta)
	addTo(b, &x.tenantGroupBytes, tenant, delta*size)
	for _, target := range []string{set[DeadLetterTopic], set[ShareDeadLetter]} {
		if target != "" {
			addTo(b, &x.deadLetterUses, target, delta)
		}
	}
	id := set[api.SubscriptionTopic]
	if id == "" {
		return
	}
	subs, traits := x.subscribers.At(id), s.Catalog.Traits(catalog.Group(name))
	if delta > 0 {
		subs.settings.Put(b, name, set)
	} else {
		subs.settings.Remove(b, name)
	}
	if set[api.SubscriptionQueue] != "" {
		store(b, &subs.queues, name, delta > 0)
	}
	if !traits.Detached && traits.SavedUntil.IsZero() {
		subs.delivering += delta
	}
	topic, age := catalog.ParseExtension(set[catalog.RetentionExtension])
	if age > 0 && strings.HasPrefix(id, topic+"/") && !traits.Detached {
		addTo(b, &subs.extensions, age, delta)
	}
	if target := set[DeadLetterTopic]; target != "" {
		addTo(b, &subs.deadLetters, target, delta)
	}
	store(b, &x.subscribers, id, subs)
}

// settingsBytes is the length of a group's name, keys and values. It is 0 for a group without settings.
func settingsBytes(name string, set map[string]string) int {
	if len(set) == 0 {
		return 0
	}
	n := len(name)
	for key, value := range set {
		n += len(key) + len(value)
	}
	return n
}
