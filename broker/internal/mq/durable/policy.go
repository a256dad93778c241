package durable

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/proto/record"
)

// oldestEvery gives the messages with normal priority a third of the deliveries, as in RabbitMQ's quorum queues.
const oldestEvery = 3

func (s *Stores) policyOf(q *mq.Queue) *queue.Policy {
	set := &q.Settings
	p := &queue.Policy{
		TTL: set.MessageTTL, MaxLength: set.MaxLength, MaxBytes: set.MaxBytes, Refuse: set.Overflow != mq.DropHead,
		Redeliveries: set.DeliveryLimit, Priorities: set.MaxPriority > 0, Adopted: q.Origin == mq.OriginAdopted,
		CountDead: set.KeepDeadLetters, BackAfter: set.BackAfter, NackToBack: set.NackToBack,
		RefuseUnfit: q.Type() == mq.ClassicType,
	}
	if set.TwoPriorities {
		p.OldestEvery = oldestEvery
	}
	if set.DeadLetterExchange != nil {
		p.MoveDead = func(ctx context.Context, dead []queue.Dead, move moves.Move) []error {
			return s.deadLetter(ctx, q, dead, move)
		}
	}
	if q.IsScheduler() {
		p.Scheduler = true
		p.MoveDead = func(ctx context.Context, due []queue.Dead, move moves.Move) []error {
			return s.releaseDue(ctx, q, due, move)
		}
	}
	return p
}

// deadLetter publishes each run of messages with the same reason. It returns an error or nil for each message.
func (s *Stores) deadLetter(ctx context.Context, q *mq.Queue, dead []queue.Dead, move moves.Move) (errs []error) {
	for len(errs) < len(dead) {
		rest := dead[len(errs):]
		if move.Interrupted() {
			return append(errs, slices.Repeat([]error{moves.ErrInterrupted}, len(rest))...)
		}
		var run []*mq.Message
		for i := 0; i < len(rest) && rest[i].Reason == rest[0].Reason; i++ {
			run = append(run, s.deadMessage(q, &rest[i].Record))
		}
		err := s.cfg.DeadLetters.DeadLetter(ctx, q, deathReason(rest[0].Reason), run, moveOfRun(move, errs))
		each, partial := errors.AsType[mq.Outcomes](err)
		switch {
		case err == nil:
			each = make([]error, len(run))
		case !partial:
			each = slices.Repeat([]error{err}, len(rest))
		}
		for _, err := range each {
			if errors.Is(err, mq.ErrNoRoute) || err != nil && api.CodeOf(err) == api.CodeMessageTooLarge {
				err = fmt.Errorf("%w: %w", queue.ErrUnfit, err)
			}
			errs = append(errs, err)
		}
	}
	return errs
}

// moveOfRun returns the move of the run that follows the messages with the outcomes errs. Its reports include those
// earlier messages.
func moveOfRun(whole moves.Move, errs []error) moves.Move {
	unreported := errs
	return moves.Move{Gate: whole.Gate, OnReport: func(inRun []int, waitsFor error) bool {
		stored := moves.Stored(unreported)
		for _, i := range inRun {
			stored = append(stored, len(errs)+i)
		}
		removed := whole.Report(stored, waitsFor)
		if removed {
			unreported = nil
		}
		return removed
	}}
}

// deadMessage decodes a dead letter. A record from another protocol reached its queue by the queue's name. Its text
// header of the routing key must not choose the dead letter's route, because no exchange has checked that key.
func (s *Stores) deadMessage(q *mq.Queue, r *record.Record) *mq.Message {
	m := messageOf(s.cfg.Route, q, r)
	if _, routed := r.Header(mq.EnvelopeHeader); !routed {
		m.RoutingKey = q.Name.Name
	}
	return m
}

func deathReason(reason string) mq.DeathReason {
	switch reason {
	case queue.ReasonExpired:
		return mq.Expired
	case queue.ReasonLength:
		return mq.MaxLength
	case queue.ReasonDeliveries:
		return mq.DeliveryLimit
	}
	return mq.Rejected
}
