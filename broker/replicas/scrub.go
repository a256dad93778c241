package replicas

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/raftlog"
)

// scrubbing is what the metrics tell of the pass under way and the last one.
type scrubbing struct {
	mu          sync.Mutex
	done, total int64
	completed   time.Time
}

func (s *scrubbing) begin(total int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.done, s.total = 0, total
}

func (s *scrubbing) add(bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.done += int64(bytes)
	s.total = max(s.total, s.done) // what was written since the beginning counts too
}

func (s *scrubbing) end(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.done, s.total, s.completed = 0, 0, at
}

func (s *scrubbing) progress() (done, total int64, completed time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.done, s.total, s.completed
}

// errScrubOff ends the scrub of a replica when scrubbing is turned off meanwhile.
var errScrubOff = errors.New("scrubbing was turned off")

// scrub checks one replica after the other, over and over, until the broker stops.
func (m *Manager) scrub() {
	for m.sleep(m.cfg.ScrubEvery) == nil {
		if m.cfg.ScrubRate() < 0 {
			continue // until it is altered
		}
		if m.scrubAll() != nil {
			return
		}
	}
}

// scrubAll is one pass. The error says that the broker stops.
func (m *Manager) scrubAll() error {
	list := m.All()
	total := int64(0)
	for _, h := range list {
		if r := h.Open(); r != nil {
			total += r.Status().Bytes
		}
	}
	m.scrubbing.begin(total)
	for _, h := range list {
		m.scrubReplica(h)
		if err := m.ctx.Err(); err != nil {
			return err
		}
	}
	m.scrubbing.end(m.cfg.Now())
	m.cfg.Metrics.ScrubPasses.Inc()
	return nil
}

func (m *Manager) scrubReplica(h *Replica) {
	r := h.Open()
	if r == nil {
		return
	}
	h.foundBy.CompareAndSwap(nil, &foundByScrub) // before it fails the replica
	var err error
	_ = h.unlessSuspended(panics.Scrub, func() { err = r.Scrub(m.ctx, m.scrubPace) })
	var damage *raftlog.DamageError
	if !errors.As(err, &damage) {
		h.foundBy.CompareAndSwap(&foundByScrub, nil)
		return
	}
	if m.ctx.Err() == nil {
		m.log.Error("scrubbing found corruption", "partition", h.name, "error", err)
	}
}

// scrubPace waits for as long as reading so many bytes may take.
func (m *Manager) scrubPace(_ context.Context, bytes int) error {
	m.cfg.Metrics.ScrubBytes.Add(float64(bytes))
	m.scrubbing.add(bytes)
	rate := m.cfg.ScrubRate()
	if rate < 0 {
		return errScrubOff
	}
	return m.sleep(time.Duration(float64(bytes) / float64(rate) * float64(time.Second)))
}

// sleep waits; the error says that the broker stops.
func (m *Manager) sleep(d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-m.ctx.Done():
		return m.ctx.Err()
	}
}
