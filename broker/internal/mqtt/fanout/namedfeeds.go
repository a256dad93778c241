package fanout

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// The feeds of named topics are limited per tenant. A hub also reads for stored subscriptions, and for partitions that
// appear after the subscription, so a tenant can exceed its limit. That must not refuse other tenants' subscriptions.

// namedFeedBytes is the memory of one feed.
const namedFeedBytes = scanBytes

// NamedReads returns the memory for the feeds of named topics of the tenant that has most.
func (c *Config) NamedReads() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	most := 0
	for _, feeds := range c.namedFeeds {
		most = max(most, feeds)
	}
	return int64(most) * namedFeedBytes
}

func (h *Hub) countFeeds(added int) {
	c := h.cfg
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.namedFeeds == nil {
		c.namedFeeds = map[tenancy.Key]int{}
	}
	c.namedFeeds[h.tenant] += added
	if c.namedFeeds[h.tenant] == 0 {
		delete(c.namedFeeds, h.tenant)
	}
}

// newFeeds counts the feeds of named topics that a subscription would start. The caller holds the hub's lock.
func (h *Hub) newFeeds(filter string, since state.Positions) int {
	if !since.Named() || h.views[filter] != nil {
		return 0
	}
	return since.Partitions()
}

func (h *Hub) checkFeeds(added int) error {
	c := h.cfg
	c.mu.Lock()
	defer c.mu.Unlock()
	if limit := int(c.SubscriptionBytes / namedFeedBytes); added > 0 && c.namedFeeds[h.tenant]+added > limit {
		return fmt.Errorf("%w: a broker reads at most %d partitions for a tenant's subscriptions to %sNAME",
			mqtt.ErrLimit, limit, mqtt.NamedPrefix)
	}
	return nil
}

// CheckNamed returns an error if the hub has no room for subscriptions that begin at these positions, by filter.
func (h *Hub) CheckNamed(subscriptions map[string]state.Positions) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	added := 0
	for filter, since := range subscriptions {
		added += h.newFeeds(filter, since)
	}
	return h.checkFeeds(added)
}
