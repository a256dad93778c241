package metrics

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// A writer is a client, counted once for each topic that it writes to. Beyond the first three limits, the further
// clients of a topic and protocol count as one writer. So a fleet of devices cannot hide the producers of other topics.
const (
	namedWritersMax    = 3000
	writersOfTopicMax  = 100
	writersOfTenantMax = namedWritersMax / 4 // not for the default tenant
	// allWritersMax includes those sums, of which a tenant may have as many as writersOfTenantMax.
	allWritersMax = 2 * namedWritersMax
	// writersMax bounds the writers that also have a history.
	writersMax = 1000
	// writerBytes is the memory of a writer without its history, with names of a usual length.
	writerBytes = rate.MeterBytes + 384
	// crowdedSteps is after how many quiet steps a writer makes room for others at a limit.
	crowdedSteps = int(time.Minute / api.HistoryStep)
)

// clientIDMax is how many bytes of a client's name for itself are kept.
const clientIDMax = 200

// Writer is a client that has written to a topic through this broker in the last hour.
type Writer struct {
	// Protocol is the name of the front end.
	Protocol string
	// Caller has no listener. It is the zero value in the sum of the clients for which there was no room.
	Caller api.Caller
	// Exchange is the exchange that the client published to, or empty.
	Exchange        string
	LastWrite       time.Time
	Messages, Bytes rate.Reading
}

// writers count what clients write, so that people see who fills a topic.
type writers struct {
	mu       sync.RWMutex
	all      map[writerKey]*writer
	ofTopic  map[string]int
	ofTenant map[tenancy.Key]int
	series   map[seriesKey]*writerSeries
	topicID  func(name string) [16]byte // may be nil
}

// writerKey is a client and a topic. The client's listener is left out.
type writerKey struct {
	api.Caller
	protocol, topic, exchange string
}

type writer struct {
	meter   rate.Meter
	lastMs  atomic.Int64
	topicID [16]byte
	series  *writerSeries // nil without a history
	// Only Remember uses the rest.
	told  int64 // the time of the last write, as of the last step
	quiet int   // steps without any
}

// writerSeries is the history of a client in a topic, whatever its protocol and exchange.
type writerSeries struct {
	key     seriesKey
	bytes   atomic.Int64
	writers int // guarded by writers.mu
}

// IdentifyTopics gives the Set a function that returns a topic's ID, or zero. The writers of a deleted topic are then
// not reported for a later topic with its name. The function must not block.
func (s *Set) IdentifyTopics(id func(name string) [16]byte) {
	s.writers.mu.Lock()
	defer s.writers.mu.Unlock()
	s.writers.topicID = id
}

// Writers returns the writers of a topic, in no order.
func (s *Set) Writers(topic string) (list []Writer) {
	w := &s.writers
	w.mu.RLock()
	defer w.mu.RUnlock()
	if w.ofTopic[topic] == 0 {
		return nil
	}
	id := w.idOf(topic)
	for key, one := range w.all {
		if key.topic == topic && one.topicID == id {
			list = append(list, Writer{Protocol: key.protocol, Caller: key.Caller, Exchange: key.exchange,
				LastWrite: time.UnixMilli(one.lastMs.Load()), Messages: one.meter.ReadKind(rate.Published),
				Bytes: one.meter.ReadKind(rate.PublishedBytes)})
		}
	}
	return list
}

// idOf needs mu.
func (w *writers) idOf(topic string) (id [16]byte) {
	if w.topicID != nil {
		id = w.topicID(topic)
	}
	return id
}

// wrote counts messages. It allocates nothing for a writer that is known or has no room.
func (w *writers) wrote(key writerKey, messages, bytes int) {
	key.Listener, key.ClientID = "", key.ClientID[:min(len(key.ClientID), clientIDMax)]
	one, mayAdd := w.find(key)
	if mayAdd {
		one = w.add(key)
	}
	if one == nil {
		return
	}
	tally := one.meter.Tally()
	tally.Add(rate.Published, messages)
	tally.Add(rate.PublishedBytes, bytes)
	one.lastMs.Store(time.Now().UnixMilli())
	if one.series != nil {
		one.series.bytes.Add(int64(bytes))
	}
}

// find returns the writer that counts for a key, or else whether one may be added.
func (w *writers) find(key writerKey) (one *writer, mayAdd bool) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.place(&key)
}

// place is find for a caller that holds mu. It changes the key to that of the sum if the client has no room.
func (w *writers) place(key *writerKey) (one *writer, mayAdd bool) {
	if one := w.all[*key]; one != nil {
		return one, false
	}
	if !w.crowded(key.topic) {
		return nil, true
	}
	*key = writerKey{protocol: key.protocol, topic: key.topic}
	if one := w.all[*key]; one != nil {
		return one, false
	}
	return nil, len(w.all) < allWritersMax && !w.tenantHas(key.topic, 2*writersOfTenantMax)
}

// crowded reports whether a topic has no room for another named writer. It needs mu.
func (w *writers) crowded(topic string) bool {
	return len(w.all) >= namedWritersMax || w.ofTopic[topic] >= writersOfTopicMax ||
		w.tenantHas(topic, writersOfTenantMax)
}

// tenantHas reports whether a topic is of a tenant with at least n writers. It needs mu.
func (w *writers) tenantHas(topic string, n int) bool {
	tenant := tenancy.Of(topic)
	return tenant != tenancy.Default && w.ofTenant[tenant] >= n
}

// add returns nil if there are too many.
func (w *writers) add(key writerKey) *writer {
	w.mu.Lock()
	defer w.mu.Unlock()
	one, mayAdd := w.place(&key)
	if !mayAdd {
		return one
	}
	if w.all == nil {
		w.all, w.series = map[writerKey]*writer{}, map[seriesKey]*writerSeries{}
		w.ofTopic, w.ofTenant = map[string]int{}, map[tenancy.Key]int{}
	}
	// The strings may be parts of something large.
	key.ClientID, key.topic = strings.Clone(key.ClientID), strings.Clone(key.topic)
	key.exchange = strings.Clone(key.exchange)
	one = &writer{topicID: w.idOf(key.topic), series: w.joinSeries(key)}
	one.lastMs.Store(time.Now().UnixMilli())
	w.all[key] = one
	w.ofTopic[key.topic]++
	w.ofTenant[tenancy.Of(key.topic)]++
	return one
}

// joinSeries returns nil for a sum of clients, and at the limit. It needs mu.
func (w *writers) joinSeries(key writerKey) *writerSeries {
	if key.Caller == (api.Caller{}) {
		return nil
	}
	name := seriesKey{api.ResourceUser, key.Caller.String(), key.topic, api.ProducedBytes}
	series := w.series[name]
	if series == nil {
		if len(w.series) >= writersMax {
			return nil
		}
		series = &writerSeries{key: name}
		w.series[name] = series
	}
	series.writers++
	return series
}

// remember adds a point for each writer with a history. It forgets the writers that were quiet for as long as points
// are kept, or for a minute if others need their room, and those of deleted topics.
func (w *writers) remember(h *history, addPoint func(seriesKey, float64)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key, one := range w.all {
		one.quiet++
		if n := one.lastMs.Load(); n != one.told {
			one.told, one.quiet = n, 0
		}
		displaced := one.quiet >= crowdedSteps && w.crowded(key.topic)
		if one.quiet >= api.HistoryPoints || displaced || one.topicID != w.idOf(key.topic) {
			w.forget(h, key, one)
		}
	}
	for key, series := range w.series {
		addPoint(key, float64(series.bytes.Load()))
	}
}

// forget needs mu.
func (w *writers) forget(h *history, key writerKey, one *writer) {
	delete(w.all, key)
	decrement(w.ofTopic, key.topic)
	decrement(w.ofTenant, tenancy.Of(key.topic))
	if one.series == nil {
		return
	}
	one.series.writers--
	if one.series.writers == 0 {
		delete(w.series, one.series.key)
		delete(h.rings, one.series.key)
		delete(h.counters, one.series.key)
	}
}

func decrement[K comparable](counts map[K]int, key K) {
	counts[key]--
	if counts[key] == 0 {
		delete(counts, key)
	}
}

// WritersMemory returns the bytes that the writers take without their histories, and the limit.
func (s *Set) WritersMemory() (used, limit int64) {
	s.writers.mu.RLock()
	defer s.writers.mu.RUnlock()
	return int64(len(s.writers.all)) * writerBytes, allWritersMax * writerBytes
}
