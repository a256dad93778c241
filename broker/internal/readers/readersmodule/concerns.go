package readersmodule

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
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
	mu                           sync.Mutex
	at                           time.Time
	paused, deadLetters, stalled []readers.Entry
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
		c.deadLetters, c.stalled = m.waitingReaders(context.WithoutCancel(ctx), s)
		c.at = time.Now()
	}
	out.Paused.Entries, out.DeadLetters.Entries = slices.Clone(c.paused), slices.Clone(c.deadLetters)
	out.Stalled.Entries = slices.Clone(c.stalled)
	return out, nil
}

// waitingReaders lists a stalled dead-letter queue only once.
func (m *Service) waitingReaders(ctx context.Context, s *metadata.State) (deadLetters, stalled []readers.Entry) {
	var wg panics.WaitGroup
	wg.Go(func() { stalled = m.stalledReaders(ctx, s) })
	wg.Go(func() { deadLetters = m.idleDeadLetters(ctx, s) })
	wg.Wait()
	listed := map[string]bool{}
	for _, e := range deadLetters {
		listed[e.Topic] = true
	}
	stalled = slices.DeleteFunc(stalled, func(e readers.Entry) bool {
		return e.Kind == readers.Queue && listed[e.Topic]
	})
	return deadLetters, stalled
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
	routed, loops, _ := m.host.Modules.DeadLetterRouter.DeadLetterTopics(routing)
	looped := map[string]bool{}
	for _, loop := range loops {
		for _, topic := range slices.Concat(loop.WithTTL, loop.WithoutTTL) {
			looped[topic] = true
		}
	}
	var topics []*metadata.Topic
	var refs []ref
	for name, t := range s.AllTopics() {
		if !t.Internal && (routed[name] || looped[name] || s.MayGetDeadLetters(name)) && hasWorkers(s, t) {
			topics = append(topics, t)
			refs = append(refs, ref{Topic: name})
		}
	}
	ctx, cancel = context.WithTimeout(ctx, concernsWait)
	defer cancel()
	measures := m.survey.measure(ctx, topics, refs, question{LocalOnly: true}).measures
	inLoops := deadLetterQueuesOf(loops, measures)
	for r, found := range measures {
		isDeadLetterQueue := routed[r.Topic] || inLoops[r.Topic] || s.MayGetDeadLetters(r.Topic)
		if isDeadLetterQueue && found.unattended() {
			entries = append(entries,
				readers.Entry{Topic: r.Topic, Kind: readers.Queue, Name: r.Topic, Backlog: found.Backlog})
		}
	}
	slices.SortFunc(entries, func(a, b readers.Entry) int {
		return cmp.Or(cmp.Compare(b.Backlog, a.Backlog), cmp.Compare(a.Topic, b.Topic))
	})
	return entries
}

// deadLetterQueuesOf returns the queues without a TTL of those loops in which workers read a queue with a TTL.
func deadLetterQueuesOf(loops []module.RetryLoop, measures map[ref]*measure) map[string]bool {
	hasDelivered := func(topic string) bool {
		found := measures[ref{Topic: topic}]
		return found != nil && found.Rates.Deliveries().Total > 0
	}
	queues := map[string]bool{}
	for _, loop := range loops {
		if !slices.ContainsFunc(loop.WithTTL, hasDelivered) {
			continue
		}
		for _, topic := range loop.WithoutTTL {
			queues[topic] = true
		}
	}
	return queues
}

// unattended is false for a queue whose workers have just finished their messages, or come for them every minute. Such
// a queue often gets its work as the dead letters of another, which delays them.
func (m *measure) unattended() bool {
	deliveries := m.Rates.Deliveries()
	awaitsWorker := deliveries.Total > 0 && m.AgeMs >= 0 && m.AgeMs < readers.StuckAfter.Milliseconds()
	return m.Backlog > 0 && m.InFlight == 0 && deliveries.PerSecond == 0 && !awaitsWorker
}
