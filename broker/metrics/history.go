package metrics

import (
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/flotilla-log/flotilla/broker/api"
)

// LagsMax bounds the groups, counted once for each topic that they read, of which the lag is told and remembered.
const LagsMax = 2000

// history is the last hour of what people look at first: one point for each api.HistoryStep.
//
// It costs 3 KB for each series that was ever above 0. With topicsMax topics, LagsMax groups and writersMax clients
// that is 39 MB, and ReaderHistoriesMax readers add 28 MB. A broker with a hundred busy topics needs 1 MB.
type history struct {
	mu    sync.Mutex
	steps int // since the start
	rings map[seriesKey]remembered
	// counters are as they were at the last step, at.
	counters map[seriesKey]float64
	appends  []*dto.Bucket
	at       time.Time
	lags     map[seriesKey]Lag // of the last step
	// ofDeleted is what deleted topics have counted. It keeps the broker's totals from falling.
	ofDeleted map[api.Measure]float64

	readers map[ReaderKey]*readerLines
	sample  atomic.Pointer[func() map[ReaderKey]ReaderSample]
	process atomic.Pointer[func() Process]
}

type seriesKey struct {
	kind        api.ResourceType
	name, topic string
	measure     api.Measure
}

// remembered is a series since the step at which it began: what was before is not known, which is not 0.
type remembered struct {
	begun int
	ring  *ring // nil: it was 0 all the time
}

// set keeps no ring for a series that was 0 all the time.
func (r *remembered) set(step int, v float64) {
	if r.ring == nil && v != 0 {
		r.ring = new(ring)
	}
	if r.ring != nil {
		r.ring[step%len(r.ring)] = float32(v)
	}
}

// newest returns up to n points, the last of which is that of step.
func (r remembered) newest(step, n int) []int64 {
	points := make([]int64, min(max(n, 0), api.HistoryPoints, step-r.begun+1))
	if r.ring == nil {
		return points
	}
	for i := range points {
		v := r.ring[(step-len(points)+1+i)%len(r.ring)]
		points[i] = int64(math.Round(float64(v)))
		if v > 0 && v < 1 {
			points[i] = 1 // a small rate must not look like none
		}
	}
	return points
}

// ring has the point of step n at n modulo its length.
type ring [api.HistoryPoints]float32

// Lag is how far a group is behind in a topic. Records and Time are negative if they are unknown.
type Lag struct {
	Group, Topic string
	Records      int64
	Time         time.Duration // since the oldest of the records was written
	// Committed is the sum of the group's offsets in the topic, and Partitions counts those offsets.
	Committed  int64
	Partitions int
	// Measured is when the lag was sampled. A busy broker passes one sample several times. Zero: in this step.
	Measured time.Time
}

// Disk is the space of the file system that holds a broker's data, in bytes.
type Disk struct{ Free, Total int64 }

// Remember adds a point to all series. It is called every api.HistoryStep.
func (s *Set) Remember(now time.Time, disk Disk, lags []Lag) {
	h := &s.history
	samples, process := h.sampleReaders(), h.sampleProcess()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.rings == nil {
		h.rings, h.counters = map[seriesKey]remembered{}, map[seriesKey]float64{}
		h.ofDeleted = map[api.Measure]float64{}
		h.readers = map[ReaderKey]*readerLines{}
	}
	elapsed := now.Sub(h.at).Seconds()
	first := h.at.IsZero()
	h.at = now
	h.steps++
	rate := func(key seriesKey, count float64) {
		per := (count - h.counters[key]) / max(elapsed, 0.001)
		h.counters[key] = count
		if first { // what was counted before has no time
			per = 0
		}
		h.put(key, per)
	}
	for _, name := range s.topics.forgetDeleted(s.topicExists) {
		h.forgetTopic(name)
	}
	total := maps.Clone(h.ofDeleted)
	s.topics.byTag.Range(func(name, meter any) bool {
		t := meter.(*Topic)
		for measure, c := range map[api.Measure]prometheus.Counter{
			api.ProducedBytes: t.ackedBytes, api.ProducedRecords: t.ackedCount, api.ConsumedBytes: t.fetchedBytes,
			api.ConsumedRecords: t.fetchedCount,
		} {
			n := read(c).GetCounter().GetValue()
			total[measure] += n
			rate(seriesKey{kind: api.ResourceTopic, name: name.(string), measure: measure}, n)
		}
		return true
	})
	s.writers.remember(h, rate)
	total[api.Refusals] = float64(s.refusals.Load())
	for measure, n := range total {
		rate(seriesKey{kind: api.ResourceCluster, measure: measure}, n)
	}
	buckets := read(s.appendTime).GetHistogram().GetBucket()
	h.put(seriesKey{kind: api.ResourceCluster, measure: api.AppendTime}, quantile(0.99, h.appends, buckets)*1e6)
	h.appends = buckets
	h.put(seriesKey{kind: api.ResourceCluster, measure: api.DiskFree}, float64(max(disk.Free, 0)))
	h.put(seriesKey{kind: api.ResourceCluster, measure: api.DiskTotal}, float64(max(disk.Total, 0)))
	h.putProcess(process, rate)
	h.putLags(lags, max(elapsed, 0.001))
	h.putReaders(samples)
}

func (h *history) forgetTopic(name string) {
	for _, measure := range []api.Measure{
		api.ProducedBytes, api.ProducedRecords, api.ConsumedBytes, api.ConsumedRecords,
	} {
		key := seriesKey{kind: api.ResourceTopic, name: name, measure: measure}
		h.ofDeleted[measure] += h.counters[key]
		delete(h.counters, key)
		delete(h.rings, key)
	}
}

// putLags forgets groups that are no longer coordinated here.
func (h *history) putLags(lags []Lag, seconds float64) {
	here, before := map[seriesKey]bool{}, h.lags
	h.lags = make(map[seriesKey]Lag, len(lags))
	for _, l := range lags {
		records := seriesKey{api.ResourceGroup, l.Group, l.Topic, api.Lag}
		age := seriesKey{api.ResourceGroup, l.Group, l.Topic, api.LagTime}
		commits := seriesKey{api.ResourceGroup, l.Group, l.Topic, api.CommittedRecords}
		here[records], here[age], here[commits] = true, true, true
		h.lags[commits] = l
		h.putCommits(commits, before[commits], l, seconds)
		h.putSigned(records, float64(l.Records))
		h.putSigned(age, float64(l.Time.Milliseconds()))
	}
	for key := range h.rings {
		if key.kind == api.ResourceGroup && !here[key] {
			delete(h.rings, key)
		}
	}
}

func (h *history) put(key seriesKey, v float64) { h.putSigned(key, max(v, 0)) }

// putSigned records a negative value as unknown.
func (h *history) putSigned(key seriesKey, v float64) {
	r, known := h.rings[key]
	if !known {
		r.begun = h.steps
	}
	r.set(h.steps, max(v, unknown))
	h.rings[key] = r
}

// History returns what is remembered here, in no order.
func (s *Set) History(req api.HistoryRequest) []api.Series {
	h := &s.history
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []api.Series
	for key, r := range h.rings {
		if key.kind != req.Type || req.Name != "" && key.name != req.Name {
			continue
		}
		if key.measure == api.CommittedRecords && !req.Commits {
			continue
		}
		line := api.Series{Name: key.name, Topic: key.topic, Measure: key.measure}
		if r.ring != nil {
			line.Points = r.newest(h.steps, req.Points)
		}
		out = append(out, line)
	}
	return out
}

func read(m prometheus.Metric) *dto.Metric {
	var out dto.Metric
	_ = m.Write(&out) // cannot fail for metrics without exemplars
	return &out
}

// quantile is the upper bound of the bucket that holds the quantile of what came between two looks at a histogram; 0 if
// nothing did.
func quantile(q float64, before, now []*dto.Bucket) float64 {
	since := func(i int) float64 {
		n := now[i].GetCumulativeCount()
		if i < len(before) {
			n -= before[i].GetCumulativeCount()
		}
		return float64(n)
	}
	if len(now) == 0 || since(len(now)-1) == 0 {
		return 0
	}
	for i := range now {
		if since(i) >= q*since(len(now)-1) {
			return now[i].GetUpperBound()
		}
	}
	return 0
}
