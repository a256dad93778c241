package metrics

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-log/flotilla/broker/api"
)

// topicsMax bounds the topics that have series of their own, which is what a monitoring system pays for. Those that
// come later share one.
const topicsMax = 2000

// OtherTopics is the label of topics beyond that bound. No topic can be called so.
const OtherTopics = "(other)"

// Topic counts what passes through the leaders of a topic's partitions on this broker.
type Topic struct {
	set                          *Set
	appendedBytes, appendedCount prometheus.Counter
	ackedBytes, ackedCount       prometheus.Counter
	fetchedBytes, fetchedCount   prometheus.Counter
}

// deletedSteps is for how many steps the series of a deleted topic stay, so that a scrape gets their last values.
const deletedSteps = int(time.Minute / api.HistoryStep)

// topicMeters are made when they are first asked for, and stay as long as their topic: a counter that goes away and
// comes back would look like a restart.
type topicMeters struct {
	set   *Set
	byTag sync.Map // name to *Topic
	n     atomic.Int64
	// merged has the topics that share OtherTopics, like byTag. Their replicas keep that meter when there is room again.
	merged sync.Map

	mu     sync.Mutex
	absent map[string]int // for how many steps each deleted topic has been gone
}

// Topic is the topic's meter.
func (s *Set) Topic(name string) *Topic {
	if t := s.topics.find(name); t != nil {
		return t
	}
	return s.topics.add(name)
}

func (m *topicMeters) find(name string) *Topic {
	found, ok := m.byTag.Load(name)
	if !ok {
		found, _ = m.merged.Load(name)
	}
	t, _ := found.(*Topic)
	return t
}

func (m *topicMeters) add(name string) *Topic {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.find(name); t != nil {
		return t
	}
	if m.n.Load() < topicsMax {
		return m.labelled(name)
	}
	t := m.labelled(OtherTopics)
	m.merged.Store(name, t)
	return t
}

// labelled returns the meter with a label. It needs mu.
func (m *topicMeters) labelled(name string) *Topic {
	if t, ok := m.byTag.Load(name); ok {
		return t.(*Topic)
	}
	t := m.set.newTopic(name)
	m.byTag.Store(name, t)
	if name != OtherTopics {
		m.n.Add(1)
	}
	return t
}

// forgetDeleted removes the topics that have not existed for deletedSteps calls, and returns the labels that are gone.
func (m *topicMeters) forgetDeleted(exists func(name string) bool) (labels []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.absent
	m.absent = map[string]int{}
	m.sweep(&m.merged, before, exists)
	labels = m.sweep(&m.byTag, before, exists)
	c := m.set.recordBytes
	for _, name := range labels {
		m.n.Add(-1)
		for _, counters := range []*prometheus.CounterVec{
			c.appendedBytes, c.appendedRecords, c.ackedBytes, c.ackedRecords, c.fetchedBytes, c.fetchedRecords,
		} {
			counters.DeleteLabelValues(name)
		}
	}
	return labels
}

// sweep needs mu.
func (m *topicMeters) sweep(meters *sync.Map, absent map[string]int, exists func(string) bool) (removed []string) {
	for key, meter := range meters.Range {
		name := key.(string)
		if name == OtherTopics || exists(name) {
			continue
		}
		if absent[name] < deletedSteps {
			m.absent[name] = absent[name] + 1
			continue
		}
		meters.Delete(name)
		if exists(name) { // a new topic with the name may have taken the meter before its removal
			meters.Store(name, meter)
			continue
		}
		removed = append(removed, name)
	}
	return removed
}

// topicExists is true of all topics until IdentifyTopics is called.
func (s *Set) topicExists(name string) bool {
	s.writers.mu.RLock()
	defer s.writers.mu.RUnlock()
	return s.writers.topicID == nil || s.writers.topicID(name) != [16]byte{}
}

func (s *Set) newTopic(name string) *Topic {
	c := s.recordBytes
	return &Topic{
		set:           s,
		appendedBytes: c.appendedBytes.WithLabelValues(name), appendedCount: c.appendedRecords.WithLabelValues(name),
		ackedBytes: c.ackedBytes.WithLabelValues(name), ackedCount: c.ackedRecords.WithLabelValues(name),
		fetchedBytes: c.fetchedBytes.WithLabelValues(name), fetchedCount: c.fetchedRecords.WithLabelValues(name),
	}
}

// label is the label under which the topic's series are.
func (s *Set) label(name string) string {
	if _, ok := s.topics.merged.Load(name); ok {
		return OtherTopics
	}
	if _, ok := s.topics.byTag.Load(name); ok || s.topics.n.Load() < topicsMax {
		return name
	}
	return OtherTopics
}

// Appended counts a batch that the leader took in.
func (t *Topic) Appended(records, bytes int) {
	t.appendedBytes.Add(float64(bytes))
	t.appendedCount.Add(float64(records))
}

// Acknowledged counts a batch that a quorum has; took is the time since Appended.
func (t *Topic) Acknowledged(records, bytes int, took time.Duration) {
	t.ackedBytes.Add(float64(bytes))
	t.ackedCount.Add(float64(records))
	t.set.appendTime.Observe(took.Seconds())
}

// Fetched counts batches that a consumer got.
func (t *Topic) Fetched(records, bytes int) {
	t.fetchedBytes.Add(float64(bytes))
	t.fetchedCount.Add(float64(records))
}

// Repaired counts an index file that was damaged and written anew.
func (t *Topic) Repaired() { t.set.Repairs.Inc() }

// Synced counts an fdatasync.
func (t *Topic) Synced(took time.Duration) { t.set.Synced(took) }
