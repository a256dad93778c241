package publish

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

const (
	// brokerBytes bounds all outboxes of a broker without a memory limit. One outbox may use 1/outboxShare of the bound.
	brokerBytes, outboxShare = 128 << 20, 16
	// entryBytes is the memory of an entry, its receipt and an empty message.
	entryBytes = 272
	poolName   = "amqp_unconfirmed_messages"
	// blockedAfter is how long a publisher waits for memory before it is told. Shorter waits are ordinary flow control.
	blockedAfter = time.Second
)

// The reasons for mq.Publisher.Blocked.
const (
	lowOnMemory = "low on memory"
	lowOnDisk   = "low on disk"
)

// awaitRoom waits until the outboxes of a message are within their bounds. The message itself may exceed them.
func (s *Service) awaitRoom(ctx context.Context, to []mq.Destination, p mq.Publisher, h *mq.Holder) error {
	if s.shortage(to, h) == "" {
		return nil
	}
	told, overdue, timeout := false, false, time.After(blockedAfter)
	defer func() {
		if told {
			p.Blocked("")
		}
	}()
	for {
		freed, reason := s.freed.Wait(), s.shortage(to, h)
		if reason == "" {
			return nil
		}
		if err := s.refusalOnFullDisk(to, p); err != nil {
			return err
		}
		if !told && p != nil && (overdue || reason == lowOnDisk) {
			told = true
			p.Blocked(reason)
		}
		select {
		case <-freed:
		case <-timeout:
			overdue = true
			s.warn(reason, to[0].Queue, h)
		case <-ctx.Done():
			return s.cfg.Route.Error(ctx.Err(), nil)
		}
	}
}

// shortage returns why a message has to wait, or "". An empty outbox takes a message even when the broker's bound is
// reached, so that stalled queues do not stop the others.
// No connection, user or tenant can take all of that reserve.
func (s *Service) shortage(to []mq.Destination, h *mq.Holder) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if free := int64(2*s.limit - s.bytes); h != nil && s.bytes >= s.limit && s.shares.Exceeded(*h, 0, free, free) != "" {
		return lowOnMemory
	}
	for _, d := range to {
		switch o := s.outboxes[addressOf(d.Queue)]; {
		case o != nil && o.alarm != "":
			return o.alarm
		case s.bytes >= 2*s.limit, o != nil && (o.bytes >= s.limit/outboxShare || o.bytes > 0 && s.bytes >= s.limit):
			return lowOnMemory
		}
	}
	return ""
}

// warn logs a wait for memory that is longer than flow control explains.
func (s *Service) warn(reason string, q *mq.Queue, h *mq.Holder) {
	if reason == lowOnMemory && h != nil {
		s.full.Log("tenant", h.Tenant, "user", h.User, "queue", q.Name.Name)
	}
}

// charge needs mu.
func (s *Service) charge(h *mq.Holder, bytes int) {
	if h != nil {
		s.shares.Add(*h, int64(bytes))
	}
}

// Pools describes the messages that have no outcome yet.
func (s *Service) Pools() []pool.Usage {
	return []pool.Usage{{Name: poolName, Used: int64(s.pendingBytes()), Limit: int64(2 * s.limit)}}
}

// setAlarm records that a queue has refused a batch for lack of space, or with an empty reason that this is over. It
// may remove batches from the outbox's producer. Only the outbox's goroutine calls it, with no attempt in flight.
func (s *Service) setAlarm(o *outbox, reason string) {
	defer s.freed.Notify()
	since := s.noteAlarm(o, reason)
	if reason != "" {
		o.stall(since)
	}
}

func (s *Service) noteAlarm(o *outbox, reason string) (since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if reason != o.alarm {
		o.alarm, o.alarmSince, o.diskFull = reason, time.Now(), false
	}
	return o.alarmSince
}

func (s *Service) pendingBytes() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes
}
