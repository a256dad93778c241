package queueadmin

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// amqpLetter returns the message of a dead letter that has come through a dead-letter exchange, or nil. The dead
// letters of JMS queues do too.
func amqpLetter(d *api.Delivery) *mq.Message {
	_, native := d.Header(sourceHeader) // a later death than any in x-death, because exchanges rename this header
	if _, enveloped := d.Header(mq.EnvelopeHeader); native || !enveloped {
		return nil
	}
	if m := mq.FromRecord(mq.Name{}, &d.Record); m.DeathQueue() != "" {
		return m
	}
	return nil
}

// publish sends a dead letter to one queue, and not through its exchange, whose other queues have had the message.
func (r *Redrive) publish(ctx context.Context, d *api.Delivery, m *mq.Message) error {
	b, _ := r.b.(api.Broker)
	target, err := ops.Invoke(ctx, b, mq.OpFindRedriveTarget, mq.Redriving.FindRedriveTarget,
		mq.RedriveQuery{From: r.req.From.Queue, To: r.req.To, Message: m})
	if mq.RefusalOf(err) != 0 {
		return r.refuse(d, err)
	}
	if err != nil {
		return err
	}
	if err := r.checkTarget(ctx, d, target); err != nil {
		return err
	}
	outcome := make(confirmation, 1)
	queues, err := ops.Invoke(ctx, b, mq.OpPublish, mq.Publishing.Publish,
		mq.Publish{VHost: target.Queue.VHost, Queue: target.Queue.Name, Message: m.Revived(), Publisher: outcome})
	if err == nil && queues == 0 {
		return r.refuse(d, fmt.Errorf("the queue %.255q does not exist", target.Queue.Name))
	}
	if err == nil {
		select {
		case err = <-outcome:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if mq.RefusalOf(err) != 0 {
		return r.refuse(d, err)
	}
	return err
}

// checkTarget is destination for a dead letter with x-death, which can be forged too.
func (r *Redrive) checkTarget(ctx context.Context, d *api.Delivery, target mq.RedriveTarget) error {
	topic := target.Queue.Topic()
	allowed := slices.Contains(r.req.Allowed, topic) || slices.Contains(r.req.Allowed, target.Queue.Name)
	switch {
	case r.req.To != "":
		return nil
	case target.Subscription:
		return r.refuse(d, errSubscription(target.Queue.Name))
	case target.Routes || allowed || topic == r.req.From.Queue:
		return nil
	}
	if ok, _ := api.MayGoBack(ctx, r.b, r.req.From.Queue, topic); ok { // the topic need not exist
		return nil
	}
	return r.refuse(d, &SourceError{topic})
}

func errSubscription(name string) error {
	return fmt.Errorf("the message comes from %.255q, a subscription whose topic has other readers: name a "+
		"destination with --to", name)
}

// confirmation is the mq.Publisher of one message.
type confirmation chan error

func (c confirmation) Stored(_ uint64, err error) { c <- err }

func (confirmation) Blocked(string) {}
