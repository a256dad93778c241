// Package queueadmin implements the administration of queues that takes more than one operation. It works through the
// caller's api.Broker, so the caller's ACLs apply to every step. Purge and browse are single operations of api.Queues.
package queueadmin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// Lock is how long a redrive locks the messages that it receives.
	Lock = time.Minute
	// stepMessages is the size of RunRedrive's steps. It bounds the duplicates that a crash leaves.
	stepMessages = 16
	// grace is how long a cancelled redrive may take to finish its current message, and to unlock the others.
	grace = 2 * time.Second
)

// Broker is the part of api.Broker that a redrive uses. The dead letters of AMQP and JMS need all of it.
type Broker interface {
	api.Queues
	api.Anywhere
	DescribeTopic(ctx context.Context, name string) (api.TopicDescription, error)
}

// RedriveRequest describes a redrive.
type RedriveRequest struct {
	From api.QueueRef // the dead-letter queue
	// To is the destination of all messages. If it is empty, each message goes to its Source.
	To string
	// Allowed are sources that are accepted although their settings do not name From as the dead-letter queue.
	Allowed []string
	// Chosen, unless it is empty, has the only messages to move.
	Chosen []Position
	// Ends resumes an earlier redrive; see Redrive.Ends.
	Ends map[int32]record.Offset
}

// Redrive moves the messages that a dead-letter queue holds at its start. Newer messages stay, or a redrive would never
// end while workers reject what it sends. One goroutine calls Step and finally Unlock, as RunRedrive does.
type Redrive struct {
	b   Broker
	req RedriveRequest
	// chosen has the messages that remain of RedriveRequest.Chosen. It is nil in a redrive of all messages.
	chosen map[Position]bool
	// newer, and messages that are not chosen, are kept locked, so that they are not received again ahead of the
	// remaining messages.
	newer map[Position]api.Settlement
}

// NewRedrive determines which messages to move. It changes nothing.
func NewRedrive(ctx context.Context, b Broker, req RedriveRequest) (*Redrive, error) {
	resumed := len(req.Ends) > 0
	if !resumed {
		t, err := b.DescribeTopic(ctx, req.From.Queue)
		if err != nil {
			return nil, err
		}
		req.Ends = map[int32]record.Offset{}
		for _, p := range t.Partitions {
			end, err := b.ListOffsetAnywhere(ctx, api.TopicPartition{Topic: req.From.Queue, Partition: p.Partition},
				api.Position{Kind: api.PositionLatest})
			if err != nil {
				return nil, err
			}
			req.Ends[p.Partition] = end.Offset
		}
	}
	r := &Redrive{b: b, req: req, newer: map[Position]api.Settlement{}}
	if len(req.Chosen) > 0 {
		if err := r.choose(ctx, resumed); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// Ends returns the first offset that is not moved, by partition. The map must not be changed.
func (r *Redrive) Ends() map[int32]record.Offset { return r.req.Ends }

func (r *Redrive) covers(d api.Delivery) bool {
	return d.Offset < r.req.Ends[d.Partition] && (r.chosen == nil || r.chosen[Position{d.Partition, d.Offset}])
}

// stepLimit lets the search for a few chosen messages take large steps, because it moves no more than these.
func (r *Redrive) stepLimit() int {
	if r.chosen != nil && len(r.chosen) <= stepMessages {
		return api.MaxReceive
	}
	return stepMessages
}

// RunRedrive moves all messages of a request, and writes the audit event. It calls started, unless that is nil, with
// Redrive.Ends. It calls report after each step, including one that failed, and stops if either function fails. It
// returns CodePolicyViolation if messages remain that it cannot receive.
func RunRedrive(
	ctx context.Context, b api.Broker, req RedriveRequest,
	started func(ends map[int32]record.Offset) error, report func(moved int) error,
) error {
	total := 0
	r, err := NewRedrive(ctx, b, req)
	if err == nil && started != nil {
		err = started(r.Ends())
	}
	if err == nil {
		err = r.run(ctx, func(moved int) error {
			total += moved
			return report(moved)
		})
	}
	outcome{req, total, err}.audit(ctx, b)
	return err
}

func (r *Redrive) run(ctx context.Context, report func(moved int) error) (err error) {
	defer func() { err = cmp.Or(err, r.Unlock(ctx)) }()
	for {
		p, err := r.Step(ctx, r.stepLimit())
		if err = cmp.Or(err, report(p.Moved)); err != nil || p.Done {
			return err
		}
		if p.Received == 0 {
			return api.Errorf(api.CodePolicyViolation,
				"queue %s: some messages remain because they are in flight or delayed: try again later", r.req.From.Queue)
		}
	}
}

// Progress is the result of a step.
type Progress struct {
	Received int // including newer messages
	Moved    int
	Done     bool // no message of the redrive remains
}

// Step moves up to limit messages. It sends each message before it accepts the dead letter, so a failure in between
// leaves the message in both queues, never in neither. Step stops at the first message that it cannot send.
func (r *Redrive) Step(ctx context.Context, limit int) (Progress, error) {
	letters, err := r.b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: r.req.From, Max: limit, Lock: Lock})
	if err != nil {
		return Progress{}, err
	}
	p := Progress{Received: len(letters)}
	p.Moved, err = r.move(ctx, letters)
	if err == nil && r.chosen != nil {
		remain, err := r.chosenRemain(ctx)
		p.Done = !remain
		return p, err
	}
	if err != nil || p.Moved > 0 {
		return p, err
	}
	first, err := r.b.BrowseMessages(ctx, api.BrowseRequest{QueueRef: r.req.From, Partition: -1, Max: 1})
	p.Done = err == nil && !slices.ContainsFunc(first, r.covers)
	return p, err
}

func (r *Redrive) move(ctx context.Context, letters []api.Delivery) (moved int, failed error) {
	finishing, cancel := withGrace(ctx)
	defer cancel()
	var list []api.Settlement
	for _, d := range letters {
		s := api.Settlement{Token: d.Token, Verb: api.SettleReturn}
		if !r.covers(d) {
			r.newer[Position{d.Partition, d.Offset}] = s
			continue
		}
		if failed = cmp.Or(failed, ctx.Err()); failed == nil {
			if failed = r.send(finishing, &d); failed == nil {
				s.Verb = api.SettleAccept
			}
		}
		list = append(list, s)
	}
	if len(list) == 0 {
		return 0, nil
	}
	outcomes, err := r.b.SettleMessages(finishing, r.req.From, list)
	for i, err := range outcomes {
		if err == nil && list[i].Verb == api.SettleAccept {
			moved++
		}
	}
	return moved, cmp.Or(failed, err, cmp.Or(outcomes...))
}

// Unlock returns the newer messages that Step has received, even if ctx is done. More steps may follow.
func (r *Redrive) Unlock(ctx context.Context) (failed error) {
	ctx, cancel := withGrace(ctx)
	defer cancel()
	for part := range slices.Chunk(slices.Collect(maps.Values(r.newer)), api.MaxReceive) {
		_, err := r.b.SettleMessages(ctx, r.req.From, part)
		failed = errors.Join(failed, err)
	}
	clear(r.newer)
	return failed
}

// withGrace returns a context that is cancelled one grace period after ctx.
func withGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(grace, cancel) })
	return later, func() {
		stop()
		cancel()
	}
}
