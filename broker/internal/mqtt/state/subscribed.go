package state

import (
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// searchedMax bounds the sessions and subscriptions that MayBeSubscribed looks at.
const searchedMax = 20_000

// MayBeSubscribed returns false if no stored subscription of a tenant matches a topic. It returns true if there are too
// many to search.
func (s *State) MayBeSubscribed(tenant tenancy.Key, topic string) bool {
	searched := len(s.clients)
	for client, x := range s.clients {
		if client.Tenant == tenant {
			searched += len(x.Subscriptions)
		}
		if searched > searchedMax || client.Tenant == tenant && x.subscribesTo(topic) {
			return true
		}
	}
	return false
}

func (x *Session) subscribesTo(topic string) bool {
	for name := range x.Subscriptions {
		if _, pattern := filter.SplitShared(name); filter.Match(pattern, topic) {
			return true
		}
	}
	return false
}
