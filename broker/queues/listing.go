package queues

import (
	"iter"
	"maps"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// PageSubscriptions returns a page from this broker's metadata.
func (q *Queues) PageSubscriptions(r listing.Range) listing.Page[api.SubscriptionDescription] {
	s := q.route.Metadata.Latest()
	groups := s.GroupsFrom(r.First())
	if r.Topic != "" {
		t := s.Topic(r.Topic)
		if t == nil {
			return listing.Page[api.SubscriptionDescription]{}
		}
		groups = s.SubscriptionsFrom(t.SubscribedAs(), r.First())
	}
	return listing.Fill(r, groups, func(name string, _ map[string]string) (api.SubscriptionDescription, bool) {
		return q.subscription(s, name)
	})
}

// FollowPushes returns a function for one goroutine. Each call describes the push subscriptions that a change of
// settings, topics or permissions may have affected since the previous call. Those that have ended have only a name.
func (q *Queues) FollowPushes() func() []api.SubscriptionDescription {
	var old *metadata.State
	pushed := map[string]bool{}
	return func() (out []api.SubscriptionDescription) {
		s, changed := q.route.Metadata.Latest(), map[string]bool{}
		if old != nil && (old.ACLRevision != s.ACLRevision || old.TenantRevision != s.TenantRevision) {
			changed = maps.Clone(pushed)
		}
		for name := range changedSubscriptions(old, s) {
			if pushed[name] || s.Group(name)[api.PushEndpoint] != "" {
				changed[name] = true
			}
		}
		for name := range changed {
			d, _ := q.subscription(s, name)
			if pushed[name] = true; d.Settings[api.PushEndpoint] == "" {
				d = api.SubscriptionDescription{Name: name}
				delete(pushed, name)
			}
			out = append(out, d)
		}
		old = s
		return out
	}
}

// changedSubscriptions yields the groups that have changed, and the subscriptions of topics that were created, deleted,
// or made read-only or writable. A name may repeat. old may be nil.
func changedSubscriptions(old, s *metadata.State) iter.Seq[string] {
	return func(yield func(string) bool) {
		for name := range s.ChangedGroups(old) {
			if !yield(name) {
				return
			}
		}
		if old == nil {
			return
		}
		for before, after := range s.ChangedTopics(old) {
			if before != nil && after != nil && before.ID == after.ID && before.ReadOnly() == after.ReadOnly() {
				continue
			}
			for _, t := range []*metadata.Topic{before, after} {
				if t == nil {
					continue
				}
				for name := range s.Subscriptions(t.SubscribedAs()) {
					if !yield(name) {
						return
					}
				}
			}
		}
	}
}
