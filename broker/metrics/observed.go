package metrics

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Observe counts what the callers of one front end ask for, by operation and by the code of errors. An operation's name
// is the method's.
func (s *Set) Observe(access api.Access, listener string) api.Access {
	return ops.Chain(access, s.Interceptor(listener))
}

// Interceptor is Observe as one link of the broker's chain.
func (s *Set) Interceptor(listener string) ops.Interceptor {
	return &observed{set: s, listener: listener,
		published: s.messages.meter(listener, "published"), delivered: s.messages.meter(listener, "delivered")}
}

type observed struct {
	set      *Set
	listener string
	counters sync.Map // *ops.Op to prometheus.Counter; a lookup by labels would allocate

	published, delivered func(messages, bytes int)
}

// After counts one operation, its error, and the errors of all its items.
func (o *observed) After(c *ops.Call) {
	if c.Op.Uncounted {
		return
	}
	name := cmp.Or(c.Op.CountAs, c.Op.Name)
	counter, ok := o.counters.Load(c.Op)
	if !ok {
		counter = o.set.operations.WithLabelValues(o.listener, name)
		o.counters.Store(c.Op, counter)
	}
	counter.(prometheus.Counter).Inc()
	o.failed(c.Context, name, c.Err)
	c.ItemErrors(func(err error) { o.failed(c.Context, name, err) })
	switch {
	case c.Err != nil:
	case c.Op.Routed != nil:
		o.routed(c)
	case c.Op.Quota == ops.ProduceBytes:
		topic, _ := c.Target()
		messages, bytes := stored(c)
		o.CountWrite(c.Caller(), "", topic, "", messages, bytes)
	}
}

// CountWrite implements ops.WriteCounter.
func (o *observed) CountWrite(who *api.Caller, protocol, topic, exchange string, messages, bytes int) {
	if messages > 0 || bytes > 0 {
		key := writerKey{Caller: *who, protocol: cmp.Or(protocol, o.listener), topic: topic, exchange: exchange}
		o.set.writers.wrote(key, messages, bytes)
	}
}

// stored returns what a successful call has added to its topic.
func stored(c *ops.Call) (messages, bytes int) {
	switch req := c.Arg.(type) {
	case *api.AppendRequest:
		return record.CountOf(req.Batch), len(req.Batch)
	case interface{ RecordCount() int }:
		return req.RecordCount(), c.RequestBytes()
	}
	if c.Op == ops.SendMessages {
		list := *c.Arg2.(*[]api.Message)
		for i, sent := range *c.Result.(*[]api.SentMessage) {
			if sent.Err == nil {
				messages++
				bytes += len(list[i].Key) + len(list[i].Value)
			}
		}
	}
	return messages, bytes
}

func (o *observed) failed(ctx context.Context, operation string, err error) {
	if err == nil || canceledByCaller(ctx, err) {
		return
	}
	if outcome := ops.OwnOutcome(err); outcome != "" {
		o.set.errors.WithLabelValues(o.listener, operation, outcome).Inc()
		return
	}
	code := api.CodeOf(err)
	o.set.errors.WithLabelValues(o.listener, operation, code.String()).Inc()
	if !ordinary(code) {
		o.set.refusals.Add(1)
	}
}

// canceledByCaller reports whether a call has ended only because its caller no longer wants the result, as when a
// consumer closes during a long poll. A deadline that passes is a failure, because the broker may have been too slow.
func canceledByCaller(ctx context.Context, err error) bool {
	return errors.Is(err, context.Canceled) && errors.Is(ctx.Err(), context.Canceled)
}

// ordinary are the errors by which clients find their way: they come also when nothing is wrong.
func ordinary(c api.Code) bool {
	switch c {
	case api.CodeNotLeader, api.CodeNotCoordinator, api.CodeRebalanceInProgress, api.CodeMemberIDRequired:
		return true
	}
	return false
}
