package readersmodule

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// The survey of the gauges also follows the progress of the readers that it measures, at most readers.ListMax. So a
// broker knows its stalled readers from memory.

// methodStalls needs feature.ReaderStalls.
var methodStalls = calls.Method[struct{}, []stalled]{Number: peercall.ReadersStalls,
	Request: func(*calls.Fields, *struct{}) {},
	Response: func(f *calls.Fields, list *[]stalled) {
		calls.List(f, list, func(f *calls.Fields, s *stalled) {
			refFields(f, &s.ref)
			calls.Int(f, &s.Backlog)
			calls.Int(f, &s.For)
			calls.Int(f, &s.InFlight)
			calls.Bool(f, &s.Urgent)
		})
	}}

type stalled struct {
	ref
	readers.Stall
	Backlog int64
}

// observe returns the stalled readers of a survey, and forgets the readers that it lacks.
func (g *gauges) observe(s *metadata.State, measures map[ref]*measure, at time.Time) (found []stalled) {
	followed := make(map[ref]*readers.Tracker, len(measures))
	for r, m := range measures {
		progress := cmp.Or(g.progress[r], new(readers.Tracker))
		followed[r] = progress
		progress.Observe(m.observation(s, at))
		if stall, ok := progress.Stall(); ok {
			found = append(found, stalled{r, stall, m.Backlog})
		}
	}
	g.progress = followed
	return found
}

// finished counts the messages that workers have taken for good since the leaders were elected.
func (m *measure) finished() int64 {
	return m.Rates.Of(rate.Acknowledged, rate.DeliveredNoAck, rate.GotNoAck).Total
}

func (m *measure) observation(s *metadata.State, at time.Time) readers.Observation {
	o := readers.Observation{At: at, Backlog: m.Backlog, Ready: m.Ready, InFlight: m.InFlight, AgeMs: m.AgeMs,
		Delivered: m.Rates.Deliveries().Total, Finished: m.finished()}
	if m.Cursor {
		o.Delivered, o.Finished = readers.Unknown, readers.Unknown
	} else if m.Name == "" && s.TopicConfig(s.Topic(m.Topic), api.NoBroker).Queue.Dedup == 0 {
		o.Arrived = m.Rates.Of(rate.Published).Total
	}
	return o
}

// onStalls leaves out the topics that another broker has taken over since the survey.
func (g *gauges) onStalls(context.Context, struct{}) ([]stalled, error) {
	last := g.last.Load()
	if last == nil {
		return nil, nil
	}
	return slices.DeleteFunc(slices.Clone(last.stalls), func(s stalled) bool { return !g.reportsOn(s.Topic) }), nil
}

// stalledReaders leaves out the readers that a state stops, and those of brokers that do not answer. The cluster's
// status has these causes.
func (m *Service) stalledReaders(ctx context.Context, s *metadata.State) (entries []readers.Entry) {
	if s.Level < feature.ReaderStalls {
		return nil
	}
	brokers := peers.Select(s, func(id api.BrokerID) bool { return id == m.route.ID || m.host.Reachable(id) })
	for _, a := range peers.AskAll(ctx, m.route.Peers, methodStalls, brokers, concernsWait, struct{}{}) {
		for _, found := range a.Response {
			for _, e := range m.entriesOf(s, []ref{found.ref}) {
				e.Backlog, e.Stall = found.Backlog, found.Stall
				// 0.8.0 sets it earlier, and also without workers.
				e.Stall.Urgent = found.Urgent && found.For >= readers.UrgentAfter && found.InFlight > 0
				entries = append(entries, e)
			}
		}
	}
	entries = slices.DeleteFunc(entries, func(e readers.Entry) bool { return e.Stops != 0 })
	slices.SortFunc(entries, func(a, b readers.Entry) int {
		return cmp.Or(trueFirst(a.Stall.Urgent, b.Stall.Urgent), trueFirst(a.Stall.InFlight > 0, b.Stall.InFlight > 0),
			cmp.Compare(b.Backlog, a.Backlog), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Name, b.Name))
	})
	return entries
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
