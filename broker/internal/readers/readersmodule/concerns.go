package readersmodule

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	// concernsLast is how long all callers share one result, which costs a pass over all topics and groups.
	concernsLast = 5 * time.Second
	// concernsWait bounds each wait for other brokers, because the overview must also appear while they are down.
	concernsWait = 500 * time.Millisecond
)

// recentConcerns is the last result for all tenants.
type recentConcerns struct {
	mu                  sync.Mutex
	at                  time.Time
	paused, deadLetters []readers.Entry
}

// ListConcerns implements readers.Operations.
func (m *Service) ListConcerns(ctx context.Context, _ readers.ConcernsRequest) (out readers.Concerns, _ error) {
	s, c := m.route.Metadata.Latest(), &m.concerns
	if s.Level < feature.Readers {
		return out, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.at) > concernsLast {
		c.paused = m.entriesOf(s, pausedReaders(s))
		c.deadLetters = m.idleDeadLetters(context.WithoutCancel(ctx), s)
		c.at = time.Now()
	}
	out.Paused.Entries, out.DeadLetters.Entries = slices.Clone(c.paused), slices.Clone(c.deadLetters)
	return out, nil
}

func pausedReaders(s *metadata.State) (refs []ref) {
	listed := map[tenancy.Key]int{}
	add := func(topic, subscription string) {
		if k := tenancy.Of(topic); listed[k] < readers.ListMax {
			listed[k]++
			refs = append(refs, ref{Topic: topic, Name: subscription})
		}
	}
	for name, t := range s.AllTopics() {
		if s.Paused(t, "") && hasWorkers(s, t) {
			add(name, "")
		}
	}
	for name, set := range s.AllGroups() {
		for topic := range strings.SplitSeq(set[metadata.PausedTopics], ",") {
			if topic != "" {
				add(tenancy.Of(name).Qualify(topic), name)
			}
		}
	}
	return refs
}

// idleDeadLetters leaves out the queues whose leaders or routes are unavailable. The cluster's status has the cause.
func (m *Service) idleDeadLetters(ctx context.Context, s *metadata.State) (entries []readers.Entry) {
	routing, cancel := context.WithTimeout(ctx, concernsWait)
	defer cancel()
	routed, _ := m.host.Modules.DeadLetterRouter.DeadLetterTopics(routing)
	var topics []*metadata.Topic
	var refs []ref
	for name, t := range s.AllTopics() {
		if !t.Internal && (routed[name] || s.MayGetDeadLetters(name)) && hasWorkers(s, t) {
			topics = append(topics, t)
			refs = append(refs, ref{Topic: name})
		}
	}
	ctx, cancel = context.WithTimeout(ctx, concernsWait)
	defer cancel()
	for r, found := range m.survey.measure(ctx, topics, refs, question{LocalOnly: true}).measures {
		if found.Backlog > 0 && found.InFlight == 0 {
			entries = append(entries,
				readers.Entry{Topic: r.Topic, Kind: readers.Queue, Name: r.Topic, Backlog: found.Backlog})
		}
	}
	slices.SortFunc(entries, func(a, b readers.Entry) int {
		return cmp.Or(cmp.Compare(b.Backlog, a.Backlog), cmp.Compare(a.Topic, b.Topic))
	})
	return entries
}
