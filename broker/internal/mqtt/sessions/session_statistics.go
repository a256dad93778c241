package sessions

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/fanout"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/statistics"
)

// watcher is the part of a session that receives the statistics.
//
// A statistic has no place in the log. A persistent session still replicates the packet ID of its delivery, so that no
// other message gets an ID that the client remembers. The next connection finds no message for the flight, and ends it.
type watcher struct {
	watched map[string]mqtt.Subscription // by filter; may be nil
	// updates has at most one message for each topic, so a slow client misses values and holds no more memory.
	updates []*outgoing
	// outdated says that the session may have missed updates while it was offline.
	outdated bool
}

// selectsStatistics reports whether a filter can match a statistic. As in Mosquitto, a shared one cannot.
func selectsStatistics(name string) bool { return strings.HasPrefix(name, mqtt.SystemPrefix) }

func (x *session) Counters() *mqtt.Counters { return &x.statistics.Counters }

// watch ignores a subscription that matches no statistic.
func (x *session) watch(sub mqtt.Subscription) {
	if !selectsStatistics(sub.Filter) {
		return
	}
	if x.watched == nil {
		x.watched = map[string]mqtt.Subscription{}
	}
	x.watched[sub.Filter] = sub
}

func (x *session) watchesStatistics() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.watched) > 0
}

func (x *session) addFigures(s *statistics.Sample) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil {
		return
	}
	s.InFlight += int64(x.unacked)
	s.Subscriptions += int64(len(x.filters) - x.sharedFilters)
	s.Shared += int64(x.sharedFilters)
}

// announce queues the changed statistics that the session subscribes to.
func (x *session) announce(changed []*mqtt.Message) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil || len(x.watched) == 0 {
		return
	}
	if x.outdated {
		changed = x.statistics.Match(mqtt.SystemPrefix + "#")
		x.outdated = false
	}
	for _, m := range changed {
		o := x.update(m)
		if o == nil {
			continue
		}
		x.updates = slices.DeleteFunc(x.updates, func(old *outgoing) bool { return old.Message.Topic == m.Topic })
		x.updates = append(x.updates, o)
	}
	if len(x.updates) > 0 {
		x.req.Wake()
	}
}

// update returns the delivery of a statistic, or nil if no subscription matches it.
func (x *session) update(m *mqtt.Message) (o *outgoing) {
	for name, sub := range x.watched {
		if !filter.Match(name, m.Topic) {
			continue
		}
		if o == nil {
			o = &outgoing{Item: fanout.Item{Message: m}, loaded: true, statistic: true}
		}
		o.Add(&sub)
	}
	return o
}

// addRetainedStatistics queues the current statistics for a new subscription.
func (x *session) addRetainedStatistics(l *lookup) {
	if !selectsStatistics(l.Filter) || x.service.statisticsInterval() == 0 {
		return
	}
	for _, m := range x.statistics.Match(l.Filter) {
		x.queueRetained(l, &state.Retained{Message: m}).statistic = true
	}
}
