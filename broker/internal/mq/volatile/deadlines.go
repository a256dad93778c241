package volatile

import (
	"math"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// expiry applies the shorter of a message's TTL and its queue's. It returns zero if there is neither.
func expiry(m *mq.Message, ttl time.Duration, now time.Time) time.Time {
	if m.Expiration != "" {
		ms, err := strconv.ParseInt(m.Expiration, 10, 64)
		own := time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
		if err == nil && ms >= 0 && (ttl < 0 || own < ttl) {
			ttl = own
		}
	}
	if j := m.JMS; j != nil && j.Expires > 0 && (ttl < 0 || until(j.Expires, now) < ttl) {
		ttl = until(j.Expires, now)
	}
	if ttl < 0 {
		return time.Time{}
	}
	return now.Add(ttl)
}

// until is the time that is left before a date in Unix ms, or 0.
func until(ms int64, now time.Time) time.Duration { return max(time.UnixMilli(ms).Sub(now), 0) }

func (s *Store) schedule(e *entry) {
	s.timed.add(e)
	s.wakeAt(e.deadline)
}

// wakeAt only ever moves the timer to an earlier time. So Config.Due is called even if another method has already made
// the delayed message ready.
func (s *Store) wakeAt(at time.Time) {
	if !s.timerAt.IsZero() && !at.Before(s.timerAt) {
		return
	}
	s.timerAt = at
	if s.timer != nil {
		s.timer.Reset(time.Until(at))
		return
	}
	s.timer = time.AfterFunc(time.Until(at), func() {
		if s.onTimer() {
			s.cfg.Due()
		}
	})
}

func (s *Store) onTimer() (anyReady bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	s.timerAt = time.Time{}
	if s.timed.Len() > 0 {
		s.wakeAt(s.timed.first().deadline)
	}
	return s.ready.Len() > 0
}

// advance expires messages and admits delayed ones. It returns the current time.
func (s *Store) advance() time.Time {
	now := time.Now()
	for s.timed.Len() > 0 && !s.timed.first().deadline.After(now) {
		e := s.timed.first()
		if !e.delayed {
			s.deadLetter(s.removeReady(e), mq.Expired)
			continue
		}
		s.timed.remove(e)
		s.delayed--
		if s.admit(e, now) {
			s.makeReady(e, now)
			s.trim()
		}
	}
	return now
}
