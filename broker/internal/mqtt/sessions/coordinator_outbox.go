package sessions

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	refusalBytes = 256
	fullPause    = 250 * time.Millisecond
)

// routeWills moves wills that are due to the outboxes of their topics. Each tenant's wills have a goroutine of their
// own, because they may wait for the tenant's queues.
func (c *coordinator) routeWills(ctx context.Context) {
	var busy sync.Map
	c.waitFor(ctx, func(s *state.State) bool {
		due := map[tenancy.Key][]*state.Entry{}
		for _, will := range s.Wills {
			if s.CanRoute(will) {
				due[will.Tenant] = append(due[will.Tenant], will)
			}
		}
		for tenant, wills := range due {
			if _, running := busy.LoadOrStore(tenant, true); running {
				continue
			}
			c.term.Go(func() {
				slices.SortFunc(wills, func(a, b *state.Entry) int { return cmp.Compare(a.ID, b.ID) })
				if c.routeDue(ctx, wills) != nil {
					wake.Pause(ctx, retryPause)
				}
				busy.Delete(tenant)
				c.applied.Notify()
			})
		}
		return false
	})
}

func (c *coordinator) routeDue(ctx context.Context, wills []*state.Entry) (err error) {
	set := c.Rules()
	if slices.ContainsFunc(wills, func(e *state.Entry) bool { return set.Route(e.Tenant, e.Message) == nil }) {
		if set, err = c.currentRules(ctx); err != nil {
			return err
		}
	}
	var changes []state.Change
	var permitted []*state.Entry
	for _, will := range wills {
		change := &state.RouteWill{ID: will.ID}
		if to := set.Route(will.Tenant, will.Message); to != nil && c.permits(will) {
			change.To, permitted = to.ID, append(permitted, will)
		}
		changes = append(changes, change)
	}
	end, err := c.gate.Begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	if c.term.Over() {
		return c.term.Ended()
	}
	c.crossWills(ctx, permitted)
	return c.propose(ctx, changes...)
}

// permits reports whether a will's user still has the permission to publish it.
func (c *coordinator) permits(will *state.Entry) bool {
	return will.User == "" || c.AllowsWill == nil || c.AllowsWill(will.User, will.Message.Topic)
}

// forward appends the current batch of each outbox, each in a goroutine of its own.
func (c *coordinator) forward(ctx context.Context) {
	var busy sync.Map
	c.waitFor(ctx, func(s *state.State) bool {
		for id, o := range s.Outboxes {
			if o.Sealed == 0 {
				continue
			}
			if _, running := busy.LoadOrStore(id, true); running {
				continue
			}
			producer, stalled, messages := o.Producer, o.Stalled, make([]*mqtt.Message, o.Sealed)
			for i := range messages {
				messages[i] = o.Entries[i].Message
			}
			c.term.Go(func() {
				change, err := c.appendBatch(ctx, id, producer, messages)
				if api.CodeOf(err) == api.CodeStorageFull {
					if !stalled {
						_ = c.propose(ctx, &state.Stall{Partition: id, Producer: producer}) // the next attempt retries
					}
					c.waitForSpace(ctx, id)
				} else if err != nil || c.recordOutcome(ctx, change) != nil {
					wake.Pause(ctx, retryPause)
				}
				busy.Delete(id)
				c.applied.Notify()
			})
		}
		return false
	})
}

// waitForSpace pauses an outbox. Meanwhile, subscribers need not wait for its retained messages.
func (c *coordinator) waitForSpace(ctx context.Context, id api.PartitionID) {
	c.full.Store(id, true)
	defer c.full.Delete(id)
	c.applied.Notify()
	wake.Pause(ctx, fullPause)
}

func (c *coordinator) isFull(id api.PartitionID) bool {
	_, full := c.full.Load(id)
	return full
}

// appendBatch returns the change that records the outcome. After an error, the same batch must be sent again.
func (c *coordinator) appendBatch(
	ctx context.Context, id api.PartitionID, producer api.ProducerID, messages []*mqtt.Message,
) (state.Change, error) {
	var offset record.Offset
	var err error
	if producer.ID != 0 {
		offset, err = c.store(ctx, id, producer, messages)
	}
	done := &state.Appended{At: state.Ref{Partition: id, Offset: offset}, Producer: producer}
	switch code := api.CodeOf(err); {
	case producer.ID == 0, code == api.CodeProducerFenced, code == api.CodeOutOfOrderSequence: // a client has used the ID
		fresh, err := idempotent.NewID(ctx, c.Log)
		return &state.SetProducer{Partition: id, Old: producer, New: fresh}, err
	case err == nil:
		return done, c.awaitImport(ctx, id, messages)
	case code.Retriable(), code == api.CodeInternal, code == api.CodeDuplicateSequence:
		return nil, err
	default:
		text := err.Error()
		done.Refusal, done.Split = state.Refusal{Code: code, Text: text[:min(len(text), refusalBytes)]}, err != errNoSource
	}
	return done, nil
}

func (c *coordinator) store(
	ctx context.Context, id api.PartitionID, producer api.ProducerID, messages []*mqtt.Message,
) (record.Offset, error) {
	if _, err := c.onBase(ctx, id); err != nil {
		return 0, err
	}
	to, err := c.source(ctx, id)
	if to == nil {
		return 0, cmp.Or[error](err, errNoSource)
	}
	if c.predatesRecovery(producer) {
		return c.findRecovered(ctx, to, producer, messages)
	}
	if offset, found, err := c.findRestored(ctx, to, producer, messages); found || err != nil {
		return offset, err
	}
	req, err := c.appendRequest(to, messages...)
	if err != nil {
		return 0, err
	}
	record.SetProducer(req.Batch, producer.ID, producer.Epoch, 0)
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	res, err := c.Log.AppendAnywhere(ctx, req)
	if err == nil && res.Duplicate {
		err = c.checkDuplicate(ctx, to, res.BaseOffset, messages)
	}
	return res.BaseOffset, err
}
