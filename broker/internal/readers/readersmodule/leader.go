package readersmodule

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// matchWait is how long one measurement waits for the filters of subscriptions to reach the end of their logs. Records
// that a filter has not seen count as backlog.
const matchWait = time.Second

// led is a partition that this broker leads.
type led struct {
	number int32
	queue  *queue.Service
	log    *partition.Replica
}

// ledHere returns false unless this broker serves all partitions of a share.
func (s *survey) ledHere(sh *share) (list []led, ok bool) {
	for _, number := range sh.Partitions {
		h, err := s.route.LedHereNow(api.TopicPartition{Topic: sh.Topic, Partition: number})
		if err != nil {
			return nil, false
		}
		q, serves := h.Service().(*queue.Service)
		log := h.Open()
		if !serves || log == nil {
			return nil, false
		}
		list = append(list, led{number, q, log})
	}
	return list, true
}

func (s *survey) onEstimate(ctx context.Context, q question) (a answer, _ error) {
	// cutoff is the last measure that a full list has kept. Most of 100,000 readers rank after it, and need no sorting.
	var cutoff *measure
	for i := range q.Topics {
		backlogs, ok := s.estimateHere(ctx, &q.Topics[i], &q)
		a.Topics = append(a.Topics, outcome{q.Topics[i].Topic, !ok, int64(len(backlogs))})
		for r, backlog := range backlogs {
			m := measure{ref: r, Backlog: backlog}
			if cutoff != nil && byRank(&m, cutoff) > 0 {
				continue
			}
			a.Measures = append(a.Measures, m)
			if len(a.Measures) == 2*readers.ListMax {
				a.Measures = keepLargest(a.Measures)
				last := a.Measures[readers.ListMax-1]
				cutoff = &last
			}
		}
	}
	a.Measures = keepLargest(a.Measures)
	return a, ctx.Err()
}

func (s *survey) estimateHere(ctx context.Context, sh *share, q *question) (_ map[ref]int64, ok bool) {
	state := s.route.Metadata.Latest()
	t := state.Topic(sh.Topic)
	partitions, ok := s.ledHere(sh)
	if !ok || t == nil {
		return nil, false
	}
	backlogs, workers := map[ref]int64{}, hasWorkers(state, t)
	// A search discards most names, so it looks at the text before it collects them.
	byText := readers.Filter{Text: q.Filter.Text}
	for _, p := range partitions {
		offsets := p.log.Offsets()
		p.queue.Estimate(offsets, func(name string, backlog int64) {
			if byText.Selects(t.Name, "", name) {
				backlogs[ref{t.Name, name, false}] += backlog
			}
		})
		if q.Cursors {
			s.cursors.EachCursor(p.queue, offsets, p.log.Gaps(), func(name string, backlog int64, _ record.Offset) {
				backlogs[ref{t.Name, name, true}] += backlog
			})
		}
		if workers {
			c, err := p.queue.Measure(ctx, "")
			if err != nil {
				return nil, false
			}
			backlogs[ref{Topic: t.Name}] += backlogOf(c)
		}
	}
	// A subscription that the metadata defines and that has not begun will get all records.
	notBegun := func(name string) {
		if _, begun := backlogs[ref{t.Name, name, false}]; !begun && byText.Selects(t.Name, "", name) {
			backlogs[ref{t.Name, name, false}] = recordsIn(partitions)
		}
	}
	for _, name := range retainsFor(state, t) {
		notBegun(name)
	}
	for name := range state.Subscriptions(t.SubscribedAs()) {
		notBegun(name)
	}
	for r := range backlogs {
		if !r.selected(state, q.Filter) || !r.Cursor && r.Name != "" && !reads(state, r.Name) {
			delete(backlogs, r)
		}
	}
	return backlogs, true
}

// selected looks up the reader's kind only for a filter that has one.
func (r ref) selected(s *metadata.State, f readers.Filter) bool {
	if f.Kind == "" {
		return f.Selects(r.Topic, "", r.Name)
	}
	kind, name := r.identify(s)
	return f.Selects(r.Topic, kind, name)
}

func recordsIn(partitions []led) (n int64) {
	for _, p := range partitions {
		offsets := p.log.Offsets()
		n += p.log.Gaps().Distance(offsets.LogStart, offsets.Stable)
	}
	return n
}

// backlogOf leaves out the messages that only wait to become dead letters.
func backlogOf(c queue.Counts) int64 { return int64(c.Ready + c.Locked + c.Waiting + c.Later) }

func (s *survey) onMeasure(ctx context.Context, q question) (a answer, _ error) {
	matching, cancel := context.WithTimeout(ctx, matchWait)
	defer cancel()
	for i := range q.Topics {
		sh := &q.Topics[i]
		sums := make([]measure, len(sh.Readers))
		for j, r := range sh.Readers {
			sums[j].ref = r
		}
		partitions, ok := s.ledHere(sh)
		for _, p := range partitions {
			ok = ok && ctx.Err() == nil && s.measureIn(matching, p, sums, &q) == nil
		}
		a.Topics = append(a.Topics, outcome{Topic: sh.Topic, Failed: !ok})
		a.Measures = append(a.Measures, sums...)
	}
	return a, nil
}

// measureIn adds one partition to the sums. ctx bounds only the wait for filters.
func (s *survey) measureIn(ctx context.Context, p led, sums []measure, q *question) error {
	var cursors map[string]queue.Counts
	ages := map[record.Offset]int64{} // many subscriptions are at the same offset
	for i := range sums {
		var c queue.Counts
		var err error
		if !sums[i].Cursor {
			c, err = p.queue.Measure(ctx, sums[i].Name)
		} else {
			if cursors == nil {
				cursors = s.countCursors(p)
			}
			c = cursors[sums[i].Name]
		}
		if err != nil {
			return err
		}
		part := measure{Backlog: backlogOf(c), InFlight: int64(c.Locked), Ready: int64(c.Ready)}
		if !sums[i].Cursor {
			part.Rates = p.queue.Rates(sums[i].Name)
		}
		switch {
		case part.Backlog == 0:
		case q.LocalOnly && c.Oldest < p.log.LocalStart():
			part.AgeMs = readers.Unknown
		default:
			part.AgeMs = ageOf(p.log, c.Oldest, ages)
		}
		if q.Deaths && part.Backlog > 0 {
			part.Death = deathIn(p.log, c.Oldest, p.log.Offsets().Stable-1)
		}
		if q.Positions {
			part.Positions = []position{{p.number, c.Oldest}}
		}
		sums[i].add(&part)
	}
	return nil
}

func (s *survey) countCursors(p led) map[string]queue.Counts {
	counts := map[string]queue.Counts{}
	offsets, gaps := p.log.Offsets(), p.log.Gaps()
	s.cursors.EachCursor(p.queue, offsets, gaps, func(name string, backlog int64, first record.Offset) {
		counts[name] = queue.Counts{Ready: int(backlog), Oldest: first}
	})
	return counts
}

func ageOf(log *partition.Replica, offset record.Offset, known map[record.Offset]int64) int64 {
	ms, ok := known[offset]
	if !ok {
		ms = readers.Unknown
		if age, err := log.BacklogAge(offset); err == nil && age >= 0 {
			ms = age.Milliseconds()
		}
		known[offset] = ms
	}
	return ms
}
