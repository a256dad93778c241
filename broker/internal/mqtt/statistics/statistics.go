// Package statistics turns one tenant's figures into the messages below $SYS/. The topics and the formats of their
// values are Mosquitto's. The package uses no clock and no I/O, and the messages are never stored.
package statistics

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

const root = mqtt.SystemPrefix + "broker/"

// Sample has the figures that are not counted as they change.
type Sample struct {
	// Subscriptions, Shared and InFlight are those of the clients that are connected to this broker.
	Subscriptions, Shared, InFlight int64
	// Cluster and Store are nil if they are unknown. Their topics then keep their last values.
	Cluster *state.Tally
	Store   *Store
}

// Store describes the partitions that store MQTT messages.
type Store struct{ Messages, Bytes int64 }

// Tree has the current message of each topic. It is safe for concurrent use.
type Tree struct {
	Counters mqtt.Counters
	version  string
	started  time.Time

	mu       sync.Mutex // guards the rest
	loads    loads
	maximum  int64 // of the connected clients
	updated  time.Time
	messages map[string]*mqtt.Message
}

// New returns a tree without messages for a broker that started at some time. The counters begin now.
func New(version string, started, now time.Time) *Tree {
	t := &Tree{version: version, started: started, messages: map[string]*mqtt.Message{}}
	t.loads = newLoads(&t.Counters, now)
	return t
}

// Advance updates the moving averages. Call it regularly, also while nobody needs the messages.
func (t *Tree) Advance(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.loads.advance(now)
}

// Updated returns the time of the last Update.
func (t *Tree) Updated() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.updated
}

// Update returns the messages whose values have changed, in the order of their topics.
func (t *Tree) Update(now time.Time, s Sample) (changed []*mqtt.Message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.updated = now
	if s.Cluster != nil {
		t.maximum = max(t.maximum, s.Cluster.Connected)
	}
	values := t.loads.values()
	values["version"] = "flotilla version " + t.version
	values["uptime"] = strconv.FormatInt(int64(max(now.Sub(t.started), 0)/time.Second), 10) + " seconds"
	for name, n := range t.numbers(s) {
		values[name] = strconv.FormatInt(n, 10)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if old := t.messages[name]; old == nil || string(old.Payload) != values[name] {
			t.messages[name] = &mqtt.Message{Topic: root + name, Payload: []byte(values[name]), QoS: 2, Retain: true}
			changed = append(changed, t.messages[name])
		}
	}
	return changed
}

func (t *Tree) numbers(s Sample) map[string]int64 {
	numbers := map[string]int64{
		"subscriptions/count": s.Subscriptions, "shared_subscriptions/count": s.Shared, "messages/inflight": s.InFlight,
		"publish/messages/dropped": t.Counters.Dropped.Load(),
	}
	for direction, f := range flows(&t.Counters) {
		numbers["messages/"+direction] = f.Packets.Load()
		numbers["bytes/"+direction] = f.Bytes.Load()
		numbers["publish/messages/"+direction] = f.Messages.Load()
		numbers["publish/bytes/"+direction] = f.PayloadBytes.Load()
	}
	if c := s.Cluster; c != nil {
		maps.Copy(numbers, map[string]int64{
			"clients/connected": c.Connected, "clients/active": c.Connected, "clients/maximum": t.maximum,
			"clients/disconnected": c.Offline, "clients/inactive": c.Offline, "clients/total": c.Connected + c.Offline,
			"clients/expired": c.Expired, "retained messages/count": c.Retained,
		})
	}
	if store := s.Store; store != nil {
		maps.Copy(numbers, map[string]int64{
			"store/messages/count": store.Messages, "messages/stored": store.Messages, "store/messages/bytes": store.Bytes,
		})
	}
	return numbers
}

func flows(c *mqtt.Counters) map[string]*mqtt.Flow {
	return map[string]*mqtt.Flow{"received": &c.Received, "sent": &c.Sent}
}

// Match returns the messages that a filter matches, in the order of their topics.
func (t *Tree) Match(pattern string) (found []*mqtt.Message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.messages {
		if filter.Match(pattern, m.Topic) {
			found = append(found, m)
		}
	}
	slices.SortFunc(found, func(a, b *mqtt.Message) int { return strings.Compare(a.Topic, b.Topic) })
	return found
}
