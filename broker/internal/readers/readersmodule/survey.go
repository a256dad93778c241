package readersmodule

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A topic can have 100,000 subscriptions, and an exact backlog with its age costs a read of the log. So a survey has
// two rounds, each with one call to every leader. The first ranks all readers by an upper bound that is in memory. The
// second measures the largest readers.ListMax. The asker assigns each partition to one broker, so none counts twice.
// Both calls need feature.Readers.
var (
	methodEstimate = calls.Method[question, answer]{Number: peercall.ReadersEstimate, Request: questionFields,
		Response: answerFields}
	methodMeasure = calls.Method[question, answer]{Number: peercall.ReadersMeasure, Request: questionFields,
		Response: answerFields}
)

// survey finds the backlogs of the readers whose positions are in the partitions.
type survey struct {
	route   *route.Router
	cursors module.Cursors
}

// ref names a reader. Name is empty for a queue's own workers. The name of a cursor lacks the tenant's prefix.
type ref struct {
	Topic, Name string
	Cursor      bool
}

// question is for one leader.
type question struct {
	Topics []share
	// Cursors adds those of Pulsar to an estimate, and Positions asks a measurement for offsets.
	Cursors, Positions bool
	// Filter limits an estimate.
	Filter readers.Filter
	// LocalOnly leaves an age unknown if only the object store has its record.
	LocalOnly bool
	// Deaths asks a measurement why the messages are dead letters.
	Deaths bool
}

// share has the partitions of a topic that one broker leads, and the readers to measure there.
type share struct {
	Topic      string
	Partitions []int32
	Readers    []ref
}

type answer struct {
	Measures []measure
	Topics   []outcome
}

// outcome says whether the broker could look at its share of a topic, and how many readers an estimate found there.
type outcome struct {
	Topic   string
	Failed  bool
	Readers int64
}

// measure sums some partitions. An estimate has only the backlog.
type measure struct {
	ref
	Backlog, InFlight, AgeMs int64
	Positions                []position
	Rates                    rate.Readings
	Ready                    int64 // 0 from a broker without feature.ReaderStalls
	Death                    death
}

type position struct {
	Partition int32
	Offset    record.Offset
}

func questionFields(f *calls.Fields, q *question) {
	calls.List(f, &q.Topics, shareFields)
	calls.Bool(f, &q.Cursors)
	calls.Bool(f, &q.Positions)
	calls.String(f, &q.Filter.Text)
	calls.String(f, &q.Filter.Kind)
	calls.Bool(f, &q.LocalOnly)
	calls.Bool(f, &q.Deaths)
}

func shareFields(f *calls.Fields, s *share) {
	calls.String(f, &s.Topic)
	calls.List(f, &s.Partitions, calls.Int)
	calls.List(f, &s.Readers, refFields)
}

func refFields(f *calls.Fields, r *ref) {
	calls.String(f, &r.Topic)
	calls.String(f, &r.Name)
	calls.Bool(f, &r.Cursor)
}

func answerFields(f *calls.Fields, a *answer) {
	calls.List(f, &a.Measures, func(f *calls.Fields, m *measure) {
		refFields(f, &m.ref)
		calls.Int(f, &m.Backlog)
		calls.Int(f, &m.InFlight)
		calls.Int(f, &m.AgeMs)
		calls.List(f, &m.Positions, func(f *calls.Fields, p *position) {
			calls.Int(f, &p.Partition)
			calls.Int(f, &p.Offset)
		})
		calls.Readings(f, &m.Rates)
		calls.Int(f, &m.Ready)
		calls.Int(f, &m.Death)
	})
	calls.List(f, &a.Topics, func(f *calls.Fields, o *outcome) {
		calls.String(f, &o.Topic)
		calls.Bool(f, &o.Failed)
		calls.Int(f, &o.Readers)
	})
}

func (s *survey) serve() {
	methodEstimate.Handle(s.route.Peers, route.Coded(s.route, s.onEstimate))
	methodMeasure.Handle(s.route.Peers, route.Coded(s.route, s.onMeasure))
	methodFigures.Handle(s.route.Peers, route.Coded(s.route, s.onFigures))
}

// findings has the answers of all leaders. It has no measures of a topic that has failed.
type findings struct {
	measures map[ref]*measure
	readers  map[string]int64 // by topic, as many as the leader with most has
	failed   map[string]bool
}

func newFindings() *findings {
	return &findings{map[ref]*measure{}, map[string]int64{}, map[string]bool{}}
}

func (f *findings) add(a *answer) {
	for _, o := range a.Topics {
		f.readers[o.Topic] = max(f.readers[o.Topic], o.Readers)
		if o.Failed {
			f.failed[o.Topic] = true
		}
	}
	for _, m := range a.Measures {
		if f.measures[m.ref] == nil {
			f.measures[m.ref] = &measure{ref: m.ref}
		}
		f.measures[m.ref].add(&m)
	}
}

func (m *measure) add(part *measure) {
	m.Backlog += part.Backlog
	m.InFlight += part.InFlight
	m.Ready += part.Ready
	m.Death = max(m.Death, part.Death)
	m.Rates = m.Rates.Plus(part.Rates)
	m.AgeMs = older(m.AgeMs, part.AgeMs)
	m.Positions = append(m.Positions, part.Positions...)
}

// largest returns the readers with the largest backlogs, and how many others there are.
func (f *findings) largest() (refs []ref, omitted int64) {
	all := make([]measure, 0, len(f.measures))
	for _, m := range f.measures {
		all = append(all, *m)
	}
	for _, m := range keepLargest(all) {
		refs = append(refs, m.ref)
	}
	var total int64
	for topic, n := range f.readers {
		if !f.failed[topic] {
			total += n
		}
	}
	return refs, max(total, int64(len(all))) - int64(len(refs))
}

// keepLargest returns the first readers.ListMax measures in the order of byRank. It sorts only a longer list.
func keepLargest(list []measure) []measure {
	if len(list) <= readers.ListMax {
		return list
	}
	slices.SortFunc(list, func(a, b measure) int { return byRank(&a, &b) })
	return list[:readers.ListMax]
}

// byRank puts queues with a backlog first, because the estimates of filtered subscriptions can be far too high. It
// breaks ties by name, so that all leaders prefer the same readers.
func byRank(a, b *measure) int {
	first := func(m *measure) bool { return m.Name == "" && m.Backlog > 0 }
	switch {
	case first(a) && !first(b):
		return -1
	case first(b) && !first(a):
		return 1
	case a.Backlog != b.Backlog:
		return cmp.Compare(b.Backlog, a.Backlog)
	}
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Topic, b.Topic))
}

// estimate is the first round.
func (s *survey) estimate(ctx context.Context, topics []*metadata.Topic, cursors bool) *findings {
	return s.ask(ctx, methodEstimate, question{Cursors: cursors}, topics, nil)
}

// measure is the second round. It skips the topics that none of the readers reads.
func (s *survey) measure(ctx context.Context, topics []*metadata.Topic, refs []ref, q question) *findings {
	byTopic := map[string][]ref{}
	for _, r := range refs {
		byTopic[r.Topic] = append(byTopic[r.Topic], r)
	}
	topics = slices.DeleteFunc(slices.Clone(topics), func(t *metadata.Topic) bool { return byTopic[t.Name] == nil })
	return s.ask(ctx, methodMeasure, q, topics, byTopic)
}

func (s *survey) ask(
	ctx context.Context, method calls.Method[question, answer], q question, topics []*metadata.Topic,
	refs map[string][]ref,
) *findings {
	ctx, cancel := context.WithTimeout(ctx, 2*s.route.CallTimeout)
	defer cancel()
	found := newFindings()
	var mu sync.Mutex // guards found
	var wg panics.WaitGroup
	for leader, shares := range s.byLeader(topics, refs) {
		wg.Go(func() {
			a := s.askLeader(ctx, method, leader, question{shares, q.Cursors, q.Positions, q.Filter, q.LocalOnly, q.Deaths})
			mu.Lock()
			defer mu.Unlock()
			found.add(&a)
		})
	}
	wg.Wait()
	maps.DeleteFunc(found.measures, func(r ref, _ *measure) bool { return found.failed[r.Topic] })
	return found
}

// byLeader lists the partitions without a leader under api.NoBroker.
func (s *survey) byLeader(topics []*metadata.Topic, refs map[string][]ref) map[api.BrokerID][]share {
	shares := map[api.BrokerID][]share{}
	for _, t := range topics {
		led := map[api.BrokerID][]int32{}
		for _, p := range t.Partitions {
			leader := s.route.Leader(p)
			led[leader] = append(led[leader], p.Partition)
		}
		for leader, partitions := range led {
			shares[leader] = append(shares[leader], share{t.Name, partitions, refs[t.Name]})
		}
	}
	return shares
}

// askLeader reports all topics as failed if the broker does not answer.
func (s *survey) askLeader(
	ctx context.Context, method calls.Method[question, answer], leader api.BrokerID, q question,
) (failure answer) {
	if leader != api.NoBroker {
		a, err := method.Call(ctx, s.route.Peers, metadata.ServerAddress(leader), q)
		if err == nil {
			return a
		}
		s.route.Logger.Debug("asking a broker for backlogs", "broker", leader, "error", err)
	}
	for _, t := range q.Topics {
		failure.Topics = append(failure.Topics, outcome{Topic: t.Topic, Failed: true})
	}
	return failure
}
