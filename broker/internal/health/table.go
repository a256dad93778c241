package health

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

const (
	// lifetime is how long a report counts.
	lifetime = 5 * step
	// relayedMax bounds the reports of others in one message.
	relayedMax = 32
)

// table has the last report of each other broker. It is safe for concurrent use.
type table struct {
	mu      sync.Mutex
	entries map[api.BrokerID]entry
}

type entry struct {
	report *Report
	made   time.Time
}

// add stores the reports of a message that are newer than the known ones.
func (t *table) add(reports []Report, self api.BrokerID, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range reports[:min(len(reports), relayedMax+1)] {
		old, known := t.entries[r.Broker]
		if r.Broker != self && (!known || r.Sequence > old.report.Sequence) {
			t.entries[r.Broker] = entry{&r, now.Add(-max(r.Age, 0))}
		}
	}
}

// current returns the unexpired reports, with their ages. It keeps an expired one for another lifetime, so that a late
// copy does not revive it. After that, a broker that has restarted with an earlier clock is heard again.
func (t *table) current(now time.Time) map[api.BrokerID]*Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.entries, func(_ api.BrokerID, e entry) bool { return now.Sub(e.made) > 2*lifetime })
	reports := map[api.BrokerID]*Report{}
	for id, e := range t.entries {
		r := *e.report
		r.Age = now.Sub(e.made)
		if r.Age <= lifetime {
			reports[id] = &r
		}
	}
	return reports
}

// message returns a broker's own report, and those of others that have findings or may show a failed or poor link.
func (t *table) message(own *Report, now time.Time) []Report {
	others := t.current(now)
	runs := func(id api.BrokerID) bool { return id == own.Broker || others[id] != nil }
	ends := View(others).linkEnds()
	var relayed []Report
	for _, r := range others {
		if r.hasFindings() || ends[r.Broker] || slices.ContainsFunc(r.Unreachable, runs) {
			relayed = append(relayed, *r)
		}
	}
	slices.SortFunc(relayed, func(a, b Report) int {
		return cmp.Or(cmp.Compare(b.Fault, a.Fault), cmp.Compare(len(b.Unreachable), len(a.Unreachable)),
			cmp.Compare(a.Broker, b.Broker))
	})
	return append([]Report{*own}, relayed[:min(len(relayed), relayedMax)]...)
}
