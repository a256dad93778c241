package readersmodule

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/proto/record"
)

// figuresWait bounds the wait for leaders, so that one frozen broker does not delay the figures of all queues.
const figuresWait = 2 * time.Second

// methodFigures returns one number for each reader of each share, in the order of the question. That is small enough
// for all queues of a cluster, which the answers of a survey are not. The list of a share that has failed is empty.
var methodFigures = calls.Method[figuresQuestion, [][]int64]{Number: peercall.ReadersFigures,
	Request: func(f *calls.Fields, q *figuresQuestion) {
		calls.List(f, &q.Topics, shareFields)
		calls.Int(f, &q.Figure)
	},
	Response: calls.ListOf(calls.ListOf(calls.Int[int64]))}

type figuresQuestion struct {
	Topics []share
	Figure readers.Figure
}

// MeasureQueues implements readers.Operations.
func (m *Service) MeasureQueues(ctx context.Context, req readers.FiguresRequest) ([]int64, error) {
	if len(req.Refs) > readers.FiguresMax {
		return nil, api.Errorf(api.CodeInvalidRequest, "a request can name at most %d queues", readers.FiguresMax)
	}
	s, values := m.route.Metadata.Latest(), make([]int64, len(req.Refs))
	var topics []*metadata.Topic
	refs, places := map[string][]ref{}, map[string][]int{} // by topic; a place is an index of values
	for i, r := range req.Refs {
		t := s.Topic(r.Queue)
		if t == nil {
			values[i] = readers.Unknown
			continue
		}
		if refs[t.Name] == nil {
			topics = append(topics, t)
		}
		refs[t.Name] = append(refs[t.Name], ref{Name: r.Subscription})
		places[t.Name] = append(places[t.Name], i)
	}
	var mu sync.Mutex // guards values
	var wg panics.WaitGroup
	for leader, shares := range m.survey.byLeader(topics, refs) {
		wg.Go(func() {
			answers := m.survey.askFigures(ctx, leader, figuresQuestion{shares, req.Figure})
			mu.Lock()
			defer mu.Unlock()
			for i, sh := range shares {
				for j, place := range places[sh.Topic] {
					part := int64(readers.Unknown)
					if i < len(answers) && j < len(answers[i]) {
						part = answers[i][j]
					}
					values[place] = combine(req.Figure, values[place], part)
				}
			}
		})
	}
	wg.Wait()
	return values, nil
}

// askFigures returns nil if the broker does not answer.
func (s *survey) askFigures(ctx context.Context, leader api.BrokerID, q figuresQuestion) [][]int64 {
	if leader == api.NoBroker {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, figuresWait)
	defer cancel()
	answers, err := methodFigures.Call(ctx, s.route.Peers, metadata.ServerAddress(leader), q)
	if err != nil {
		s.route.Logger.Debug("asking a broker for the figures of queues", "broker", leader, "error", err)
		return nil
	}
	return answers
}

// combine returns the figure of two sets of partitions together. It is unknown if either is.
func combine(figure readers.Figure, a, b int64) int64 {
	switch {
	case figure == readers.FigureAgeMs:
		return older(a, b)
	case a < 0 || b < 0:
		return readers.Unknown
	}
	return a + b
}

func (s *survey) onFigures(ctx context.Context, q figuresQuestion) ([][]int64, error) {
	matching, cancel := context.WithTimeout(ctx, matchWait)
	defer cancel()
	answers := make([][]int64, len(q.Topics))
	for i := 0; i < len(q.Topics) && ctx.Err() == nil; i++ {
		sh := &q.Topics[i]
		partitions, ok := s.ledHere(sh)
		if !ok {
			continue
		}
		answers[i] = make([]int64, len(sh.Readers))
		for _, p := range partitions {
			figureOf := p.figure(matching, q.Figure)
			for j, r := range sh.Readers {
				answers[i][j] = combine(q.Figure, answers[i][j], figureOf(r.Name))
			}
		}
	}
	return answers, ctx.Err()
}

// figure returns a function that measures the partition's subscription with a name, or its own workers for the empty
// name. ctx bounds only the wait for filters.
func (p led) figure(ctx context.Context, figure readers.Figure) func(name string) int64 {
	scaled := func(r rate.Reading) int64 { return int64(math.Round(r.PerSecond * readers.RateScale)) }
	switch {
	case figure == readers.FigureIn: // all readers of a partition have the same
		in := scaled(p.queue.Rates("").Of(rate.Published))
		return func(string) int64 { return in }
	case figure == readers.FigureOut:
		return func(name string) int64 { return scaled(p.queue.Rates(name).Deliveries()) }
	case recordsIn([]led{p}) == 0:
		return func(string) int64 { return 0 }
	}
	// Most subscriptions have no backlog. The estimate finds them without reading their settings.
	idle, ages := map[string]bool{}, map[record.Offset]int64{}
	p.queue.Estimate(p.log.Offsets(), func(name string, backlog int64) {
		if backlog == 0 {
			idle[name] = true
		}
	})
	return func(name string) int64 {
		if idle[name] {
			return 0
		}
		return p.backlogFigure(ctx, figure, name, ages)
	}
}

func (p led) backlogFigure(ctx context.Context, f readers.Figure, name string, ages map[record.Offset]int64) int64 {
	c, err := p.queue.Measure(ctx, name)
	switch {
	case err != nil:
	case backlogOf(c) == 0:
		return 0
	case f == readers.FigureReady:
		return int64(c.Ready)
	case f == readers.FigureInFlight:
		return int64(c.Locked)
	case f == readers.FigureDelayed:
		return int64(c.Waiting + c.Later)
	case f == readers.FigureAgeMs:
		return ageOf(p.log, max(c.Oldest, p.log.LocalStart()), ages)
	}
	return readers.Unknown
}
