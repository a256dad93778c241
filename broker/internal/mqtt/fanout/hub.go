// Package fanout reads a tenant's partitions once per broker, and matches the records against all its subscriptions.
//
// A subscriber has a bounded queue, and a cursor in each partition. A cursor normally follows the partition's live
// scan. If the queue is full, the cursor stops. Later it joins a catch-up scan, which it shares with other cursors that
// are behind. So a slow subscriber neither loses a message nor delays others.
//
// A catch-up scan skips the records that, by the partition's index, none of its cursors wants (search.go).
//
// A subscription to $topic/NAME reads that topic's partitions, and all others read the partitions of the rules. Each of
// these sets is a view, which is read only while it has subscribers.
package fanout

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Log reads partitions through this broker.
type Log interface {
	// Fetch reads committed records, and waits up to wait for one. The result has any error.
	Fetch(ctx context.Context, from *rules.Source, offset record.Offset, maxBytes int, wait time.Duration) api.FetchResult
	// Bounds returns the offset at which a partition began to serve MQTT, and its end.
	Bounds(context.Context, *rules.Source) (base, end record.Offset, err error)
	// Search asks a partition's index for the records that may match. It makes one attempt.
	Search(context.Context, *rules.Source, Query) (Candidates, error)
}

// Config is what the hubs of a broker share.
type Config struct {
	// Context ends the goroutines that Go starts.
	Context context.Context
	Go      func(func())
	Log     Log
	// Named returns the current partitions of a filter with mqtt.NamedPrefix. It is called under a hub's lock.
	Named func(tenant tenancy.Key, filter string) rules.Sources
	// Unreadable reports a batch that is skipped.
	Unreadable func(*rules.Source, error)
	// BudgetBytes is the total size of queues above which each one stays short.
	BudgetBytes int64
	// SubscriptionBytes bounds the memory of subscriptions, and separately each tenant's reads of named topics.
	SubscriptionBytes int64

	queued                          atomic.Int64
	queuesClaim, subscriptionsClaim *pool.Claim

	mu         sync.Mutex // guards the rest, after a hub's lock
	subscribed pool.Shares[*Subscriber]
	namedFeeds map[tenancy.Key]int
}

// Queued returns the bytes that wait for subscribers. A message counts once for each subscriber.
func (c *Config) Queued() int64 { return c.queued.Load() }

// DrawOn makes the queues and the subscriptions parts of a broker's total. It is called before any use.
func (c *Config) DrawOn(total *pool.Total) {
	c.queuesClaim = total.Join(pool.Buffer, c.Queued)
	c.subscriptionsClaim = total.Join(pool.State, c.Subscribed)
}

func (c *Config) overBudget() bool {
	queued := c.Queued()
	return queued > c.queuesClaim.Limit(c.BudgetBytes, queued)
}

// Hub serves one tenant. It reads only while it has subscribers.
type Hub struct {
	cfg    *Config
	cache  cache
	tenant tenancy.Key

	mu      sync.Mutex // guards the rest, with all subscribers, feeds, scans and cursors
	sources rules.Sources
	feeds   map[api.PartitionID]*feed
	views   map[string]*view // see viewOf
	tree    filter.Tree[*subscription]
	// unreached has the subscribers that wait for the end of a partition. A goroutine runs findEnd for each key.
	unreached map[api.PartitionID]map[*Subscriber]struct{}
}

// NewHub returns a hub without sources.
func NewHub(cfg *Config, tenant tenancy.Key) *Hub {
	return &Hub{cfg: cfg, cache: cache{turn: make(chan struct{}, 1)}, feeds: map[api.PartitionID]*feed{},
		views: map[string]*view{}, unreached: map[api.PartitionID]map[*Subscriber]struct{}{}, tenant: tenant}
}

// SetSources replaces the partitions of the rules, and looks up those of the named topics again.
func (h *Hub) SetSources(sources rules.Sources) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sources = sources
	for _, v := range h.views {
		h.updateFeeds(v)
	}
}

// source returns nil unless a partition belongs to the rules, or is being read.
func (h *Hub) source(id api.PartitionID) *rules.Source {
	if f := h.feeds[id]; f != nil {
		return f.source
	}
	return h.sources[id]
}

// Matches reports whether a subscription matches a topic.
func (h *Hub) Matches(topic string) (found bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tree.Match(topic, func(*subscription) { found = true })
	return found
}
