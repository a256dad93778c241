package mirroring

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// This file has what the state of a link means for a cluster's sessions outside a round.

// Ended lists the links of the state that are writable or deleted.
func Ended(cluster *metadata.State, s *state.State) (links []string) {
	for _, link := range s.Links {
		if m := cluster.Mirrors[link]; m == nil || m.Mode() == metadata.MirrorWritable {
			links = append(links, link)
		}
	}
	return links
}

// Promotions returns the changes that remove the marks of ended links. A link can be deleted only after a promotion, or
// after its topics. In the second case, its sessions are dropped. Promotions needs current rules.
func Promotions(set *rules.Set, s *state.State) (changes []state.Change) {
	promoted := func(t *metadata.Topic) bool { return t.Mirror != nil && t.Mirror.Link == "" }
	for _, link := range Ended(set.Metadata, s) {
		for _, id := range slices.Sorted(maps.Keys(s.Sessions)) {
			x := s.Sessions[id]
			if x.Mirror != link || set.Metadata.Mirrors[link] != nil {
				continue
			}
			if !slices.ContainsFunc(newScope(set, x.Key.Tenant, nil).usedBy(x), promoted) {
				changes = append(changes, &state.DropCopy{Link: link, Item: state.Item{Kind: state.SessionItem, Key: x.Key}})
			}
		}
		changes = append(changes, &state.Promote{Link: link})
	}
	return changes
}

// ReadsDemoted reports whether a subscription reads a topic whose switchover is under way.
func ReadsDemoted(set *rules.Set, tenant tenancy.Key, filter string, since state.Positions) bool {
	demoted := func(t *metadata.Topic) bool { return t.Mirror != nil && t.Mirror.Mode == metadata.MirrorReadOnly }
	return len(set.Metadata.Mirrors) > 0 && slices.ContainsFunc(newScope(set, tenant, nil).readBy(filter, since), demoted)
}

// IsStandby reports whether a topic is a mirror that no switchover has made one.
func IsStandby(cluster *metadata.State, t *metadata.Topic) bool {
	if !t.ReadOnly() {
		return false
	}
	m := cluster.Mirrors[t.Mirror.Link]
	return m != nil && m.Mode() == metadata.MirrorFollowing && m.PeerAttempt == 0
}
