package metrics

import (
	"cmp"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// ReaderHistoriesMax bounds the queues and subscriptions whose history one broker keeps. Each takes up to 9 KB.
const ReaderHistoriesMax = 3000

// unknown is the point of a step at which a figure was not measured.
const unknown = -1

// ReaderKey names a queue, a subscription or another reader of a topic. TopicID keeps a new topic from continuing the
// history of a deleted one with the same name.
type ReaderKey struct{ Topic, TopicID, Kind, Name string }

// ReaderSample has the latest figures of a reader. A negative figure is unknown.
type ReaderSample struct {
	Backlog, AgeMs int64
	AcksPerSecond  float64
}

// ReaderPoints has the series of a reader, each with its newest point last. A negative point is unknown.
type ReaderPoints struct{ Backlog, AgeMs, AcksPerSecond []int64 }

// readerLines are the series of one reader, in the order of the fields of ReaderSample.
type readerLines struct {
	series [3]remembered
	seen   int // the step of the last sample
}

// LookAtReaders sets the source of the readers' history. Remember calls look, which must not block.
func (s *Set) LookAtReaders(look func() map[ReaderKey]ReaderSample) { s.history.sample.Store(&look) }

func (h *history) sampleReaders() map[ReaderKey]ReaderSample {
	if look := h.sample.Load(); look != nil {
		return (*look)()
	}
	return nil
}

// putReaders keeps the series of a reader that is no longer sampled, because its samples may resume, or continue on
// another broker.
func (h *history) putReaders(samples map[ReaderKey]ReaderSample) {
	for key, sample := range samples {
		l := h.readers[key]
		if l == nil {
			l = &readerLines{series: [3]remembered{{begun: h.steps}, {begun: h.steps}, {begun: h.steps}}, seen: h.steps}
			h.readers[key] = l
		}
		for i, v := range [3]float64{float64(sample.Backlog), float64(sample.AgeMs), sample.AcksPerSecond} {
			for missed := l.seen + 1; missed < h.steps; missed++ {
				l.series[i].set(missed, unknown)
			}
			l.series[i].set(h.steps, v)
		}
		l.seen = h.steps
	}
	h.forgetReaders()
}

// forgetReaders drops the readers without a sample in the last hour. Beyond ReaderHistoriesMax, it also drops those
// whose last sample is oldest.
func (h *history) forgetReaders() {
	maps.DeleteFunc(h.readers, func(_ ReaderKey, l *readerLines) bool { return h.steps-l.seen >= api.HistoryPoints })
	excess := len(h.readers) - ReaderHistoriesMax
	if excess <= 0 {
		return
	}
	keys := slices.SortedFunc(maps.Keys(h.readers), func(a, b ReaderKey) int {
		return cmp.Compare(h.readers[a].seen, h.readers[b].seen)
	})
	for _, key := range keys[:excess] {
		delete(h.readers, key)
	}
}

// putCommits records how fast a group's offsets advance. A reset to an earlier offset and the gap that a recovery
// leaves are no progress. When a partition gets its first offset, the group has advanced by an unknown amount.
func (h *history) putCommits(key seriesKey, before, now Lag, seconds float64) {
	if !now.Measured.IsZero() && !before.Measured.IsZero() {
		seconds = now.Measured.Sub(before.Measured).Seconds()
	}
	if seconds <= 0 { // there is no new sample, so the last rate holds
		var last float32
		if r := h.rings[key].ring; r != nil {
			last = r[(h.steps-1)%len(r)]
		}
		h.putSigned(key, float64(last))
		return
	}
	if before.Group != "" && now.Partitions > before.Partitions {
		h.putSigned(key, unknown)
		return
	}
	advance := now.Committed - before.Committed
	if now.Partitions != before.Partitions || advance < 0 || advance >= int64(record.RecoveryGap)/2 {
		advance = 0
	}
	h.put(key, float64(advance)/seconds)
}

// ReaderHistory returns up to so many of the newest points of a reader. It returns none for a reader that this broker
// has not sampled.
func (s *Set) ReaderHistory(key ReaderKey, points int) ReaderPoints {
	h := &s.history
	h.mu.Lock()
	defer h.mu.Unlock()
	l := h.readers[key]
	if l == nil {
		return ReaderPoints{}
	}
	of := func(r remembered) []int64 {
		out := r.newest(h.steps, points)
		for i := max(0, len(out)-(h.steps-l.seen)); i < len(out); i++ {
			out[i] = unknown
		}
		return out
	}
	return ReaderPoints{of(l.series[0]), of(l.series[1]), of(l.series[2])}
}

// GroupHistory is ReaderHistory for a consumer group that this broker coordinates.
func (s *Set) GroupHistory(group, topic string, points int) ReaderPoints {
	h := &s.history
	h.mu.Lock()
	defer h.mu.Unlock()
	of := func(m api.Measure) []int64 {
		r, known := h.rings[seriesKey{api.ResourceGroup, group, topic, m}]
		if !known {
			return nil
		}
		return r.newest(h.steps, points)
	}
	return ReaderPoints{of(api.Lag), of(api.LagTime), of(api.CommittedRecords)}
}

// ReaderHistories counts the readers whose history this broker keeps, without consumer groups.
func (s *Set) ReaderHistories() int {
	h := &s.history
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.readers)
}
