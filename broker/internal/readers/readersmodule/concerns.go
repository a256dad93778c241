package readersmodule

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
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

// waitingReaders lists a queue only once: for its failures if it has some, and otherwise for its stall.
func (m *Service) waitingReaders(ctx context.Context, s *metadata.State) (deadLetters, stalled []readers.Entry) {
	var wg panics.WaitGroup
	wg.Go(func() { stalled = m.stalledReaders(ctx, s) })
	wg.Go(func() { deadLetters = m.idleDeadLetters(ctx, s) })
	wg.Wait()
	failures, stalls := map[api.QueueRef]bool{}, map[api.QueueRef]bool{}
	for _, e := range deadLetters {
		failures[e.QueueRef()] = e.Failures
	}
	for _, e := range stalled {
		stalls[e.QueueRef()] = true
	}
	return slices.DeleteFunc(deadLetters, func(e readers.Entry) bool { return !e.Failures && stalls[e.QueueRef()] }),
		slices.DeleteFunc(stalled, func(e readers.Entry) bool { return failures[e.QueueRef()] })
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
		_, isRouted := routed[name]
		if !t.Internal && (isRouted || s.MayGetDeadLetters(name)) && hasWorkers(s, t) {
			topics = append(topics, t)
			refs = append(refs, ref{Topic: name})
		}
	}
	ctx, cancel = context.WithTimeout(ctx, concernsWait)
	defer cancel()
	for r, found := range m.survey.measure(ctx, topics, refs, question{LocalOnly: true, Deaths: true}).measures {
		// An exchange also routes ordinary messages, so a queue that has had workers needs a reason in its messages.
		// An operator who looks at a message and puts it back is no worker.
		neverServed := routed[r.Topic] && found.finished() == 0
		failures := found.Death.isFailure(neverServed || s.MayGetDeadLetters(r.Topic))
		if found.unattended() && (failures || !found.young()) {
			entries = append(entries,
				readers.Entry{Topic: r.Topic, Kind: readers.Queue, Name: r.Topic, Backlog: found.Backlog, Failures: failures})
		}
	}
	slices.SortFunc(entries, func(a, b readers.Entry) int {
		return cmp.Or(trueFirst(a.Failures, b.Failures), cmp.Compare(b.Backlog, a.Backlog), cmp.Compare(a.Topic, b.Topic))
	})
	return entries
}

func (m *measure) young() bool { return m.AgeMs >= 0 && m.AgeMs < readers.NoticeAfter.Milliseconds() }

// unattended is false for a queue whose workers have just finished their messages, or come for them every minute.
func (m *measure) unattended() bool {
	deliveries := m.Rates.Deliveries()
	awaitsWorker := deliveries.Total > 0 && m.young()
	return m.Backlog > 0 && m.InFlight == 0 && deliveries.PerSecond == 0 && !awaitsWorker
}
