package readersmodule

import (
	"context"
	"encoding/hex"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// The history of readers is part of each broker's history in package metrics. It has three sources:
//
//   - The survey of the gauges samples the largest queues and subscriptions, on the leader of each topic's partition 0.
//   - A coordinator records the lag of its consumer groups.
//   - A request for the history of any other reader makes the leader of partition 0 watch it.
//
// A broker keeps its points when the leadership moves. So a request asks all brokers, and joins their series.

// methodHistory needs feature.ReaderHistory.
var methodHistory = calls.Method[historyCall, metrics.ReaderPoints]{Number: peercall.ReadersHistory,
	Request: func(f *calls.Fields, c *historyCall) {
		calls.String(f, &c.Key.Topic)
		calls.String(f, &c.Key.TopicID)
		calls.String(f, &c.Key.Kind)
		calls.String(f, &c.Key.Name)
		calls.Int(f, &c.Points)
		calls.Bool(f, &c.Watch)
	},
	Response: func(f *calls.Fields, p *metrics.ReaderPoints) {
		calls.List(f, &p.Backlog, calls.Int)
		calls.List(f, &p.AgeMs, calls.Int)
		calls.List(f, &p.AcksPerSecond, calls.Int)
	}}

// historyCall asks one broker for its points. With Watch, the broker also samples the reader from now on.
type historyCall struct {
	Key    metrics.ReaderKey
	Points int
	Watch  bool
}

// keyOf is equal for the kinds of one family, because the survey cannot tell all of them apart.
func keyOf(t *metadata.Topic, kind readers.Kind, name string) metrics.ReaderKey {
	return metrics.ReaderKey{Topic: t.Name, TopicID: hex.EncodeToString(t.ID[:]), Kind: string(kind.Family()), Name: name}
}

func sampleOf(kind readers.Kind, backlog, ageMs int64, rates rate.Readings) metrics.ReaderSample {
	sample := metrics.ReaderSample{Backlog: backlog, AgeMs: ageMs, AcksPerSecond: readers.Unknown}
	if kind.CountsAcks() {
		sample.AcksPerSecond = rates.Of(rate.Acknowledged).PerSecond
	}
	return sample
}

// ReaderHistory implements readers.Operations.
func (m *Service) ReaderHistory(ctx context.Context, req readers.HistoryRequest) (readers.History, error) {
	if req.Kind.Family() == "" {
		return readers.History{}, readers.UnknownKind(req.Kind)
	}
	t, err := m.findTopic(ctx, req.Topic)
	if err != nil || t.Internal || len(t.Partitions) == 0 || m.route.Metadata.Level() < feature.ReaderHistory {
		return readers.History{}, err
	}
	key, watcher := keyOf(t, req.Kind, req.Name), m.route.Leader(t.Partitions[0])
	brokers := peers.Select(m.route.Metadata.Latest(), func(id api.BrokerID) bool {
		return id == m.route.ID || m.host.Reachable(id)
	})
	call := func(id api.BrokerID) historyCall {
		return historyCall{Key: key, Points: req.Points, Watch: id == watcher}
	}
	var out readers.History
	for _, a := range peers.AskEach(ctx, m.route.Peers, methodHistory, brokers, m.route.CallTimeout, call) {
		if a.Err != nil {
			m.route.Logger.Debug("asking a broker for the history of a reader", "broker", a.Broker, "error", a.Err)
			continue
		}
		joinPoints(&out, a.Response)
	}
	return out, nil
}

// joinPoints aligns the series at their newest points. Of two points it takes the larger, so a known one prevails.
func joinPoints(h *readers.History, p metrics.ReaderPoints) {
	n := max(len(h.Backlog), len(p.Backlog), len(p.AgeMs), len(p.AcksPerSecond))
	join := func(into, more []int64) []int64 {
		into = append(slices.Repeat([]int64{readers.Unknown}, n-len(into)), into...)
		for i, v := range more {
			at := n - len(more) + i
			into[at] = max(into[at], v)
		}
		return into
	}
	*h = readers.History{Backlog: join(h.Backlog, p.Backlog), AgeMs: join(h.AgeMs, p.AgeMs),
		AcksPerSecond: join(h.AcksPerSecond, p.AcksPerSecond)}
}

// recorder passes this broker's samples to its history, and answers for that history.
type recorder struct {
	route   *route.Router
	metrics *metrics.Set
	gauges  *gauges
	watches *watches
}

func (r *recorder) serve() { methodHistory.Handle(r.route.Peers, route.Coded(r.route, r.onHistory)) }

// look prefers the sample of a watched reader, which may have more figures than that of the survey.
func (r *recorder) look() map[metrics.ReaderKey]metrics.ReaderSample {
	samples := r.gauges.samples()
	if watched := r.watches.last.Load(); watched != nil {
		maps.Copy(samples, *watched)
	}
	return samples
}

func (r *recorder) onHistory(_ context.Context, c historyCall) (metrics.ReaderPoints, error) {
	if c.Watch {
		r.gauges.attend()
		r.watches.add(c.Key)
	}
	if readers.Kind(c.Key.Kind) == readers.ConsumerGroup {
		if p := r.metrics.GroupHistory(c.Key.Name, c.Key.Topic, c.Points); len(p.Backlog) > 0 {
			return p, nil
		}
	}
	return r.metrics.ReaderHistory(c.Key, min(c.Points, api.HistoryPoints)), nil
}
