// Package parked keeps the idle partitions of a consumer out of its fetches, so that a fetch costs as much as the
// partitions that have changed. Kafka's fetch sessions and gRPC's fetch streams use it.
//
// A partition is parked when the consumer has been at its end for a while. Its replica then reports the next change,
// which ends the wait of the current fetch. The consumer's next fetch has the partition again.
//
// # Invariants
//
//  1. Records and errors reach a consumer only through a fetch, which checks its permissions. Parking only decides
//     which partitions a fetch names.
//  2. No change is missed. The replica compares its offsets with those that the fetch has seen, after it has registered
//     the watch. It also reports that it has lost the leadership, or is closed.
//  3. A fetch that begins after a change of the metadata, such as a revoked permission, has all partitions. So has one
//     every recheckEvery, for the errors that no replica reports.
//  4. The caller puts a partition back at its old place in the order. Further ahead, it could keep a batch that is
//     larger than a response from ever being the first. Further behind, it would wait for the backlogs of others.
//
// Nothing is stored, so there is no crash point. A parked partition takes less memory than it takes in a waiting fetch.
package parked

import (
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// idleAfter keeps a busy partition in the fetch, which can then linger for a batch that is about to commit.
	idleAfter    = 100 * time.Millisecond
	recheckEvery = 5 * time.Second
	// abandonedAfter ends the watches of a consumer that has gone without a word.
	abandonedAfter = time.Minute
)

var parkAtOnce = buggify.New("fetch-park", 2)

// Set has the parked partitions of one consumer, under the consumer's keys. The zero value is empty.
type Set[K comparable] struct {
	mu        sync.Mutex
	watches   map[K]func() // each stops its watch
	checked   time.Time    // when the last fetch with all partitions began
	metadata  <-chan struct{}
	abandoned *time.Timer
	closed    bool

	// Replicas take changedMu while they hold their own locks. It is the last in the order.
	changedMu sync.Mutex
	changed   []K
	news      chan struct{}
}

// Allows reports whether partitions may be left out of a request. One that collects several batches would have to read
// them again after each wake-up, and a follower's lease can expire without a report.
func Allows(req *api.FetchRequest) bool {
	return req.MinBytes <= 1 && req.Rack == "" && !req.Local && !req.Forward
}

// Resume precedes each fetch. It returns the partitions that are parked no more, and the fetch's api.FetchRequest.Wake.
// metadataChanged is api.Cluster.MetadataChanged.
func (s *Set[K]) Resume(metadataChanged func() <-chan struct{}) (resumed []K, news <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); len(s.watches) == 0 || s.outdated(now) {
		s.checked, s.metadata = now, metadataChanged()
		s.reportAll()
	}
	changed, news := s.takeChanged()
	for _, key := range changed {
		if s.remove(key) {
			resumed = append(resumed, key)
		}
	}
	return resumed, news
}

func (s *Set[K]) outdated(now time.Time) bool {
	select {
	case <-s.metadata:
		return true
	default:
		return now.Sub(s.checked) >= recheckEvery
	}
}

// Position is where a consumer stands in a partition after a fetch.
type Position struct {
	Offset    record.Offset
	Isolation record.Isolation
	LastNews  time.Time // when the consumer was last told something of the partition
}

// Park reports whether the partition is idle, and is to be left out until Resume returns its key.
func (s *Set[K]) Park(key K, at Position, r *api.FetchResult, now time.Time) bool {
	if r.Source == nil || r.Err != nil || at.Offset != r.End(at.Isolation) {
		return false
	}
	if idle := now.Sub(at.LastNews); idle <= 0 || idle < idleAfter && !parkAtOnce.Fires() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.outdated(now) {
		return false
	}
	if s.watches == nil {
		s.watches, s.abandoned = map[K]func(){}, time.AfterFunc(abandonedAfter, s.ResumeAll)
	}
	s.watches[key] = r.Source.NotifyChange(r.Offsets, func() { s.Report(key) })
	return true
}

// Remove forgets a partition.
func (s *Set[K]) Remove(key K) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(key)
}

func (s *Set[K]) remove(key K) bool {
	stop, found := s.watches[key]
	if !found {
		return false
	}
	stop()
	delete(s.watches, key)
	if len(s.watches) == 0 {
		s.abandoned.Stop()
		s.watches = nil
	}
	return true
}

// ResumeAll ends all watches. The next Resume returns their partitions.
func (s *Set[K]) ResumeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checked = time.Time{} // nothing is parked until then
	if s.abandoned != nil {
		s.abandoned.Stop()
	}
	s.reportAll()
}

// Close is ResumeAll for a consumer that has ended. Nothing is parked afterwards.
func (s *Set[K]) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.ResumeAll()
}

func (s *Set[K]) reportAll() {
	for key, stop := range s.watches {
		stop()
		s.watches[key] = func() {} // the replica may be closed, and its memory is to be freed
		s.Report(key)
	}
}

// Changed reports whether Resume may have a partition to return.
func (s *Set[K]) Changed() bool {
	s.changedMu.Lock()
	defer s.changedMu.Unlock()
	return len(s.changed) > 0
}

// Report has the next Resume return a partition, if it is parked.
func (s *Set[K]) Report(key K) {
	s.changedMu.Lock()
	defer s.changedMu.Unlock()
	s.changed = append(s.changed, key)
	wake.Up(s.news)
}

// takeChanged makes a new channel, so that an earlier fetch which still waits cannot take the news of a later one.
func (s *Set[K]) takeChanged() (keys []K, news <-chan struct{}) {
	s.changedMu.Lock()
	defer s.changedMu.Unlock()
	keys, s.changed = s.changed, nil
	s.news = make(chan struct{}, 1)
	return keys, s.news
}
