package publish

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// scheduler returns the queue in which a message must wait for its routing, or nil.
func (s *Service) scheduler(ctx context.Context, p mq.Publish) (*mq.Queue, error) {
	if s.cfg.Scheduler == nil || p.Queue != "" || p.Message.JMS == nil {
		return nil, nil
	}
	if !p.Message.AwaitsRouting(s.cfg.Now().UnixMilli()) {
		return nil, nil
	}
	level, err := s.cfg.Route.Level(feature.JMSScheduler, api.CodeLeaderNotAvailable)
	if err != nil || level < feature.JMSScheduler {
		return nil, err
	}
	return s.cfg.Scheduler(ctx, p.VHost)
}

// released is a due message with its routes. It has no message if that is dropped.
type released struct {
	message *mq.Message
	to      []mq.Destination
	via     mq.Passage
	writer  ops.Permissions
	stray   bool // a client has written the message directly to the mq.Scheduler
}

// releaseScheduled routes a message of mq.SchedulerQueue as its sender would now, and so drops it if the sender has
// lost the permission.
func (s *Service) releaseScheduled(ctx context.Context, vhost string, stored *mq.Message) (released, error) {
	if stored.Exchange != mq.TopicExchange {
		return released{stray: true}, nil
	}
	m, sender := stored.Released()
	var writer ops.Permissions
	if authority := s.cfg.Authority(); sender != nil && authority != nil {
		writer = ops.Permissions{Authority: authority, Who: sender}
	}
	if writer.Who != nil && !mq.MayRelease(writer, vhost, m) {
		return released{}, nil
	}
	if m.JMS != nil { // the clock of this broker decides, also for a copy that crosses to MQTT
		m.JMS = new(*m.JMS)
		m.JMS.Due = min(m.JMS.Due, s.cfg.Now().UnixMilli())
	}
	to, via, err := s.cfg.Directory.Trace(ctx, vhost, m, true, nil)
	return released{message: fromClient(m), to: to, via: via, writer: writer}, err
}

// routeDue is routeDead for an mq.Scheduler.
func (s *Service) routeDue(
	ctx context.Context, from *mq.Queue, messages []*mq.Message,
) (letters []letter, _ mq.Outcomes, _ error) {
	outcomes, vhost := make(mq.Outcomes, len(messages)), from.Name.VHost
	release := s.releaseScheduled
	if from.Name.Name == mq.DelayQueue {
		release = s.releaseDelayed
	}
	stuck, strays := s.stuckTargets(), 0
	for i, stored := range messages {
		r, err := release(ctx, vhost, stored)
		if r.stray {
			strays++
		}
		m, to := r.message, r.to
		if m == nil || mq.RefusalOf(err) != 0 {
			continue
		}
		if err == nil {
			err = s.place(ctx, m, to, binary.BigEndian.Uint64(from.ID[:]))
		}
		if err != nil {
			outcomes[i] = err
			continue
		}
		to, outcomes[i] = s.prepareDue(ctx, m, s.withCopy(to, vhost, m, r.via, r.writer), stuck)
		for _, d := range to {
			letters = append(letters, letter{Destination: d, message: m, index: i, due: true})
		}
	}
	if strays > 0 {
		s.cfg.Route.Logger.Warn("dropped messages that were written directly to the queue of delayed messages",
			"topic", from.Topic, "count", strays)
	}
	return letters, outcomes, nil
}

// stuckAfter is how long a target may take to store a due message before it gets no further ones. It is shorter than
// the time after which package durable goes on with the next due messages.
const stuckAfter = 4 * time.Second

// stuckTargets returns the targets for which a due message has been waiting for stuckAfter.
func (s *Service) stuckTargets() map[address]bool {
	stuck := map[address]bool{}
	for began, attempt := range s.releases.Range {
		if time.Since(*began.(*time.Time)) < stuckAfter {
			continue
		}
		c := attempt.(*collector)
		for i, l := range c.letters {
			if !c.stored[i].Load() {
				stuck[addressOf(l.Queue)] = true
			}
		}
	}
	return stuck
}

// prepareDue returns the queues whose schemas accept a message. If one is not ready, it fails with mq.ErrNoRoute, so
// that only this message stays in its mq.Scheduler. It adds that queue to stuck, so that later ones keep their order.
func (s *Service) prepareDue(
	ctx context.Context, m *mq.Message, to []mq.Destination, stuck map[address]bool,
) (valid []mq.Destination, _ error) {
	for i, d := range to {
		if stuck[addressOf(d.Queue)] {
			return nil, fmt.Errorf("%w: queue '%s' has yet to store an earlier message", mq.ErrNoRoute, d.Queue.Name.Name)
		}
		err := s.checkSchema(ctx, m, d)
		if mq.RefusalOf(err) != 0 {
			s.reportDrop(letter{Destination: d, due: true}, err)
			continue
		}
		if err == nil {
			err = s.enablePriorities(ctx, m, to[i:i+1])
		}
		if err != nil {
			stuck[addressOf(d.Queue)] = true
			return nil, fmt.Errorf("%w: %w", mq.ErrNoRoute, err)
		}
		valid = append(valid, d)
	}
	return valid, nil
}

// reportDrop logs that a copy is dropped, if it is that of a due message.
func (s *Service) reportDrop(l letter, err error) {
	if l.due {
		s.cfg.Route.Logger.Warn("dropped the copy of a scheduled message that its queue cannot store",
			"queue", l.Queue.Name.Name, "topic", l.Queue.Topic, "error", err)
	}
}

// readOnly reports whether a mirror keeps producers from a queue. A switchover does that to the scheduler's queue and
// to its targets together, and may yet be cancelled.
func (s *Service) readOnly(q *mq.Queue) bool {
	t := s.topicOf(addressOf(q))
	return t != nil && t.ReadOnly()
}

// readOnlyWait is how long a due message waits for a read-only target while the scheduler's queue is writable. At the
// start of a switchover and after its cancellation, the partitions do not all change their role at the same moment.
const readOnlyWait = 10 * time.Second

func isReadOnly(err error) bool { return api.CodeOf(err) == api.CodePolicyViolation }

// readOnlyRefusal times how long read-only targets have refused the copies of due messages.
type readOnlyRefusal struct{ since time.Time }

// mayPass notes the outcomes of an attempt, and reports whether a read-only target may yet become writable.
func (r *readOnlyRefusal) mayPass(errs []error, switchingOver bool, now time.Time) bool {
	if r.since.IsZero() || switchingOver || !slices.ContainsFunc(errs, isReadOnly) {
		r.since = now
	}
	return now.Sub(r.since) < readOnlyWait
}
