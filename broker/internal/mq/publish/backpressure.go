package publish

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

const (
	// brokerBytes bounds all outboxes of a broker without a memory limit. One outbox may use 1/outboxShare of the bound.
	brokerBytes, outboxShare = 128 << 20, 16
	// entryBytes is the memory of an entry and its receipt.
	entryBytes = 128
	// blockedAfter is how long a publisher waits for memory before it is told. Shorter waits are ordinary flow control.
	blockedAfter = time.Second
)

// The reasons for mq.Publisher.Blocked.
const (
	lowOnMemory = "low on memory"
	lowOnDisk   = "low on disk"
)

// awaitRoom waits until the outboxes of a message are within their bounds. The message itself may exceed them.
func (s *Service) awaitRoom(ctx context.Context, to []mq.Destination, p mq.Publisher) error {
	if s.shortage(to) == "" {
		return nil
	}
	told, overdue, timeout := false, false, time.After(blockedAfter)
	defer func() {
		if told {
			p.Blocked("")
		}
	}()
	for {
		freed, reason := s.freed.Wait(), s.shortage(to)
		if reason == "" {
			return nil
		}
		if !told && p != nil && (overdue || reason == lowOnDisk) {
			told = true
			p.Blocked(reason)
		}
		select {
		case <-freed:
		case <-timeout:
			overdue = true
		case <-ctx.Done():
			return s.cfg.Route.Error(ctx.Err(), nil)
		}
	}
}

// shortage returns why a message has to wait, or "". An empty outbox takes a message even when the broker's bound is
// reached, so that stalled queues do not stop the others.
func (s *Service) shortage(to []mq.Destination) string {
	s.mu.Lock()
	defer s.mu.Unlock()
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

func (s *Service) setAlarm(o *outbox, reason string) {
	defer s.freed.Notify()
	s.mu.Lock()
	defer s.mu.Unlock()
	o.alarm = reason
}

func (s *Service) pendingBytes() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes
}
