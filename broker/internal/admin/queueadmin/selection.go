package queueadmin

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// ChosenMax limits RedriveRequest.Chosen.
const ChosenMax = 1000

// Position identifies a message of a queue.
type Position struct {
	Partition int32
	Offset    record.Offset
}

// choose restricts the redrive to the chosen messages. A missing one is an error, unless the redrive is resumed and may
// have moved it.
func (r *Redrive) choose(ctx context.Context, resumed bool) error {
	if len(r.req.Chosen) > ChosenMax {
		return api.Errorf(api.CodeInvalidRequest, "a redrive can name at most %d messages", ChosenMax)
	}
	r.chosen = map[Position]bool{}
	for _, p := range r.req.Chosen {
		held, err := r.holds(ctx, p)
		switch {
		case err != nil:
			return err
		case held:
			r.chosen[p] = true
		case !resumed:
			return api.Errorf(api.CodePolicyViolation, "queue %s has no message at %d@%d", r.req.From.Queue, p.Partition,
				p.Offset)
		}
	}
	return nil
}

// holds reports whether the queue has an unacknowledged message at a position.
func (r *Redrive) holds(ctx context.Context, p Position) (bool, error) {
	if p.Offset < 0 || p.Offset >= r.req.Ends[p.Partition] {
		return false, nil
	}
	found, err := r.b.BrowseMessages(ctx,
		api.BrowseRequest{QueueRef: r.req.From, Partition: p.Partition, From: p.Offset, Max: 1})
	return len(found) > 0 && found[0].Offset == p.Offset, err
}

// chosenRemain reports whether the queue still has a chosen message. Others may have acknowledged them.
func (r *Redrive) chosenRemain(ctx context.Context) (bool, error) {
	for p := range r.chosen {
		if held, err := r.holds(ctx, p); held || err != nil {
			return true, err
		}
		delete(r.chosen, p)
	}
	return false, nil
}
