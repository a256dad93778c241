package publish

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// fullPause is how long dead letters wait before they try a queue again that has not taken them.
const fullPause = 250 * time.Millisecond

// letter is the copy of a dead letter for one queue.
type letter struct {
	mq.Destination
	message *mq.Message
	index   int  // among the caller's messages
	due     bool // it is a scheduled message that has become due

	waits     bool // it is sent again if its queue is full
	overLimit bool // see progress.interrupt
	// move is set if this is its message's only copy. An interruption can then withdraw it without causing a repeat.
	move *moves.Move
}

// allowWithdrawal sets letter.move.
func allowWithdrawal(letters []letter, messages int, move *moves.Move) {
	copies := make([]int, messages)
	for _, l := range letters {
		copies[l.index]++
	}
	for i, l := range letters {
		if copies[l.index] == 1 {
			letters[i].move = move
		}
	}
}

// attemptFailed reports whether an error that is not retriable still lets the topic accept the next attempt.
func attemptFailed(err error) bool {
	code := api.CodeOf(err)
	return code == api.CodeInternal || code == api.CodeProducerFenced || code == api.CodeOutOfOrderSequence
}

// unroutable reports whether the failure of a copy counts as the lack of a route to its destination, and so leaves the
// dead letter's other copies valid. That holds if a stream rejects the message, and for each lasting failure of the
// bridge's copy.
func (l letter) unroutable(err error) bool {
	switch code := api.CodeOf(err); {
	case err == nil || code.Retriable():
		return false
	case attemptFailed(err):
		return l.Copy != nil
	}
	return l.Copy != nil || l.Queue.Stream
}

// refusedByVolatile reports whether a volatile queue has refused the copy or is lost, which drops the copy. A timeout
// or the shutdown of this broker says nothing about the queue.
func (l letter) refusedByVolatile(err error) bool {
	_, refused := errors.AsType[*mq.Error](err)
	return refused && l.Queue.Topic == ""
}

// DeadLetter implements mq.DeadLetters. It is exempt from backpressure, because publishers may be waiting for the queue
// that calls it. Each queue bounds its own dead letters in flight.
//
// Between durable queues it waits for a target that is full or unavailable. It repeats only the copies that have
// failed, so that the other targets get no duplicates. While it waits, it reports the finished messages to move.
func (s *Service) DeadLetter(
	ctx context.Context, from *mq.Queue, reason mq.DeathReason, messages []*mq.Message, move moves.Move,
) error {
	insist, keep := from.Topic != "", from.Settings.KeepDeadLetters
	letters, outcomes, err := s.routeDead(ctx, from, reason, messages)
	if err != nil {
		return err
	}
	for i := range letters {
		letters[i].waits = insist
	}
	allowWithdrawal(letters, len(messages), &move)
	p := newProgress(move, outcomes, keep)
	var refusal readOnlyRefusal
	began := time.Now()
	defer s.releases.Delete(&began)
	for len(letters) > 0 {
		c := s.sendLetters(ctx, letters)
		if letters[0].due {
			s.releases.Store(&began, c)
		}
		if err := s.awaitLetters(ctx, c, p); err != nil {
			return err
		}
		mayPass := refusal.mayPass(c.errs, from.IsScheduler() && s.readOnly(from), time.Now())
		var again []letter
		for i, l := range letters {
			switch full := mq.RefusalOf(c.errs[i]) == mq.Full; {
			case c.errs[i] == nil:
				s.noteStored(ctx, p, l)
			case errors.Is(c.errs[i], moves.ErrInterrupted):
				outcomes[l.index] = moves.ErrInterrupted
			case l.unroutable(c.errs[i]):
				s.reportDrop(l, c.errs[i])
			case full && (!insist || l.Queue.Settings.Overflow == mq.RejectPublishDeadLetter):
				if l.Queue.Settings.DeadLetterExchange != nil {
					p.routed[l.index] = true
					p.begun[l.index] = true
				}
			case l.refusedByVolatile(c.errs[i]):
				s.reportDrop(l, c.errs[i])
			case !insist && api.CodeOf(c.errs[i]) == api.CodeMessageTooLarge: // it would block the later dead letters
				s.cfg.Route.Logger.Warn("dropped a dead letter of a non-durable queue that is too large for its destination",
					"queue", from.Name.Name, "destination", l.Queue.Name.Name)
			case insist && (full || api.CodeOf(c.errs[i]).Retriable()) && s.ctx.Err() == nil:
				again = append(again, l)
			case l.due && (attemptFailed(c.errs[i]) || mayPass && isReadOnly(c.errs[i])) && s.ctx.Err() == nil:
				again = append(again, l)
			case l.due && s.ctx.Err() == nil: // to keep the message would repeat its other copies without end
				s.reportDrop(l, c.errs[i])
			default:
				outcomes[l.index] = c.errs[i]
			}
		}
		if len(again) == 0 {
			break
		}
		p.report(again)
		if !wake.Pause(ctx, fullPause) {
			return ctx.Err()
		}
		letters = again
		if move.Interrupted() {
			letters = p.interrupt(again)
		}
	}
	for i := range outcomes {
		if keep && !p.routed[i] && outcomes[i] == nil {
			outcomes[i] = mq.ErrNoRoute
		}
	}
	if cmp.Or(outcomes...) != nil {
		return outcomes
	}
	return nil
}

// exists reports whether a queue is known to exist. A copy for a deleted queue succeeds without being stored.
func (s *Service) exists(ctx context.Context, q *mq.Queue) bool {
	if q.Topic != "" {
		return s.topicOf(addressOf(q)) != nil
	}
	now, err := s.cfg.Directory.Queue(ctx, q.Name)
	return err == nil && (now.ID == q.ID || q.ID == mq.QueueID{})
}

// routeDead returns the copies to store. The outcome of a message is set if its routing is refused or has
// exceeded a limit.
func (s *Service) routeDead(
	ctx context.Context, from *mq.Queue, reason mq.DeathReason, messages []*mq.Message,
) (letters []letter, outcomes mq.Outcomes, err error) {
	if from.IsScheduler() {
		return s.routeDue(ctx, from, messages)
	}
	outcomes = make(mq.Outcomes, len(messages))
	if from.Settings.DeadLetterExchange == nil {
		return nil, outcomes, nil
	}
	var to []mq.Destination
	for i, m := range messages {
		if reason == mq.Expired && m.DeliveryMode != mq.Persistent && from.Arguments[mq.DropTransientArgument] == true {
			continue
		}
		m = deadLetterOf(m, from, reason, s.cfg.Now())
		var via mq.Passage
		to, via, err = s.cfg.Directory.Trace(ctx, from.Name.VHost, routedDeadLetter(m, from), true, to[:0])
		if err == nil && via.Delayed && from.Settings.KeepDeadLetters {
			to, via, err = s.withoutHolds(ctx, m, to, via)
		}
		if mq.RefusalOf(err) == mq.NotFound {
			continue // the exchange is missing
		} else if errors.Is(err, mq.ErrNoRoute) {
			outcomes[i] = err
			continue
		} else if mq.RefusalOf(err) == mq.PreconditionFailed {
			outcomes[i] = fmt.Errorf("%w: %w", mq.ErrNoRoute, err)
			continue
		} else if err != nil {
			return nil, nil, err
		}
		to, outcomes[i] = s.confine(from, to)
		if outcomes[i] != nil {
			continue
		}
		if err := s.place(ctx, m, to, binary.BigEndian.Uint64(from.ID[:])); err != nil {
			return nil, nil, err
		}
		loops := func(d mq.Destination) bool { return s.loops(m, from, d.Queue) }
		to = slices.DeleteFunc(to, loops)
		if len(to) > 0 || !from.Settings.KeepDeadLetters { // a dead letter that waits for a queue is routed again
			to = slices.DeleteFunc(s.withCopy(to, from.Name.VHost, m, via, ops.Permissions{}), loops)
		}
		if err := s.enablePriorities(ctx, m, to); err != nil {
			return nil, nil, err
		}
		for _, d := range to {
			letters = append(letters, letter{Destination: d, message: m, index: i})
		}
	}
	return letters, outcomes, nil
}

// routedDeadLetter returns a dead letter with the keys that route it. A dead-letter key has replaced those in CC.
func routedDeadLetter(m *mq.Message, from *mq.Queue) *mq.Message {
	return forRouting(m, from.Settings.DeadLetterKey == nil && len(routingKeys(m)) > 1)
}

// forRouting gives a stored message its header BCC back. It removes the header CC unless keepCC is set.
func forRouting(m *mq.Message, keepCC bool) *mq.Message {
	if m.Headers["CC"] == nil && len(m.BCC) == 0 {
		return m
	}
	m = withHeaders(m)
	if !keepCC {
		delete(m.Headers, "CC")
	}
	if len(m.BCC) > 0 {
		keys := make([]any, len(m.BCC))
		for i, key := range m.BCC {
			keys[i] = key
		}
		m.Headers["BCC"] = keys
	}
	return m
}

// sendLetters starts to store at least one letter.
func (s *Service) sendLetters(ctx context.Context, letters []letter) *collector {
	c := &collector{ctx: ctx, errs: make([]error, len(letters)), done: make(chan struct{})}
	c.letters, c.stored = letters, make([]atomic.Bool, len(letters))
	shared := s.newFanOut(sizeOfLetters(letters))
	for i, l := range letters {
		r := &receipt{publisher: c, sequence: uint64(i), due: l.due || l.overLimit}
		r.left.Store(1)
		size := l.message.Size() + entryBytes
		s.sendCopy(entry{Destination: l.Destination, message: l.message, receipt: r, size: size, fanOut: shared})
	}
	return c
}

// sizeOfLetters returns the bytes of the messages, and those of all their copies. The copies of a message are adjacent.
func sizeOfLetters(letters []letter) (messages, copies int) {
	for i, l := range letters {
		size := l.message.Size()
		copies += size
		if i == 0 || l.message != letters[i-1].message {
			messages += size
		}
	}
	return messages, copies
}

// collector is the publisher of dead letters.
type collector struct {
	ctx     context.Context // ends when the source no longer waits for the outcomes
	letters []letter
	stored  []atomic.Bool // unlike errs, it may be read before done is closed
	errs    []error
	count   atomic.Int64
	done    chan struct{}

	refusals sync.Map // the error of each *outbox whose queue was full: see waitingorder.go
}

// interrupted reports whether an entry is a moved message that should stay in its source.
func (e entry) interrupted() bool {
	c, moved := e.receipt.publisher.(*collector)
	if !moved {
		return false
	}
	move := c.letters[e.receipt.sequence].move
	return move != nil && move.Interrupted()
}

func (c *collector) Blocked(string) {}

func (c *collector) Stored(sequence uint64, err error) {
	c.stored[sequence].Store(err == nil)
	if c.errs[sequence] = err; c.count.Add(1) == int64(len(c.errs)) {
		close(c.done)
	}
}

// overflow dead-letters entries that a full queue has refused, and then fails them. The outbox goes on meanwhile, as
// the dead letters may come back to it. The entries count against its bound until then.
func (s *Service) overflow(o *outbox, q *mq.Queue, entries []entry, refusal error) {
	messages := make([]*mq.Message, len(entries))
	for i, e := range entries {
		messages[i] = e.message
	}
	letters, _, err := s.routeDead(s.ctx, q, mq.MaxLength, messages)
	if len(letters) == 0 {
		s.finish(o, entries, cmp.Or(err, refusal))
		return
	}
	c := s.sendLetters(s.ctx, letters)
	s.wg.Go(func() {
		<-c.done
		for i, l := range letters {
			if l.unroutable(c.errs[i]) {
				c.errs[i] = nil
			}
		}
		s.finish(o, entries, cmp.Or(cmp.Or(c.errs...), refusal))
	})
}
