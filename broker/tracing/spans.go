package tracing

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Watch makes spans of what the callers of one front end ask for.
func (t *Tracer) Watch(access api.Access) api.Access { return ops.Chain(access, t.Interceptor()) }

// Interceptor is Watch as one link of the broker's chain. It is nil if t is.
func (t *Tracer) Interceptor() ops.Interceptor {
	if t == nil {
		return nil
	}
	return traced{t}
}

type traced struct{ *Tracer }

// Before starts the span of a call. Calls that deliver records get their spans in After, when the records show which
// trace they belong to.
func (t traced) Before(c *ops.Call) error {
	switch state := c.State(); {
	case c.Op.Audited:
		var about []attribute.KeyValue
		if on := changed(c); on != "" {
			about = append(about, attribute.String("flotilla.on", clip(on)))
		}
		c.Context, state.Value = begin(ofCall(c.Context), c, t.changes, c.Op.Name, about)
	case c.Op == ops.Fetch:
		state.StartFetch(c.Arg.(*api.FetchRequest))
	case c.Op == ops.ReceiveMessages, c.Op == ops.ReceiveShared:
		state.Began = time.Now()
	case c.Op.Span != "":
		c.Context, state.Value = t.beginSampled(c)
	}
	return nil
}

func (t traced) After(c *ops.Call) {
	switch c.Op {
	case ops.Fetch:
		t.fetched(c)
	case ops.ReceiveMessages:
		t.received(c, c.Arg.(*api.ReceiveRequest).QueueRef, *c.Result.(*[]api.Delivery))
	case ops.ReceiveShared:
		for _, p := range c.Result.(*api.SharedMessages).Partitions {
			t.received(c, api.QueueRef{Queue: p.Topic, Subscription: c.Arg.(*api.SharedRequest).Group}, p.Messages)
		}
	default:
		if span, ok := c.State().Value.(trace.Span); ok {
			end(span, c.FirstError())
		}
	}
}

// begin starts a span. ctx names its parent, and is returned with the span in it.
func begin(ctx context.Context, c *ops.Call, t trace.Tracer, name string, attributes []attribute.KeyValue,
	opts ...trace.SpanStartOption) (context.Context, trace.Span) {
	ctx, span := t.Start(ctx, clip(name), append(opts, trace.WithSpanKind(trace.SpanKindServer))...)
	if span.IsRecording() {
		who := c.Caller()
		span.SetAttributes(append(attributes, attribute.String("messaging.system", "flotilla"),
			attribute.String("messaging.client.id", who.ClientID), attribute.String("client.address", who.Host))...)
	}
	return ctx, span
}

// changed names what an administrative change is about.
func changed(c *ops.Call) string {
	switch a := c.Arg.(type) {
	case *api.TopicPartition:
		return fmt.Sprintf("%s/%d", a.Topic, a.Partition)
	case *api.BrokerID:
		return fmt.Sprint(*a)
	case *api.AlterBrokerRequest:
		return fmt.Sprint(a.Broker)
	}
	name, _ := c.Target()
	return name
}

func (t traced) beginSampled(c *ops.Call) (context.Context, trace.Span) {
	target, _ := c.Target()
	name := c.Op.Span + " " + target
	if req, ok := c.Arg.(*api.AppendRequest); ok {
		return begin(ofBatch(c.Context, req.Batch), c, t.records, name, aboutBatches(req.TopicPartition, req.Batch))
	}
	ctx, about := ofCall(c.Context), []attribute.KeyValue{destination.String(clip(target))}
	switch {
	case c.Op.Resource == api.ResourceGroup:
		about[0].Key = "messaging.consumer.group.name"
	case c.Op == ops.SettleMessages:
		about = aboutMessages(*c.Arg.(*api.QueueRef), len(*c.Arg2.(*[]api.Settlement)))
	case c.Op == ops.SendMessages:
		messages := *c.Arg2.(*[]api.Message)
		if about = append(about, messageCount.Int(len(messages))); len(messages) > 0 {
			ctx = ofHeaders(ctx, messages[0].Headers)
		}
	}
	return begin(ctx, c, t.records, name, about)
}

// fetched makes a span for each partition that records come from, as a part of their trace. Its time is that of
// reading, without that of waiting for records.
func (t traced) fetched(c *ops.Call) {
	from := trace.WithTimestamp(c.State().FetchBegan(c.Arg.(*api.FetchRequest)))
	for _, r := range *c.Result.(*[]api.FetchResult) {
		if len(r.Batches) > 0 {
			_, span := begin(ofBatch(c.Context, r.Batches[0]), c, t.records, c.Op.Span+" "+r.Topic,
				aboutBatches(r.TopicPartition, r.Batches...), from)
			end(span, r.Err)
		}
	}
}

// received makes a span in the trace of the first message. Its time includes the wait. An empty poll gets no span.
func (t traced) received(c *ops.Call, q api.QueueRef, messages []api.Delivery) {
	if len(messages) > 0 {
		_, span := begin(orCall(ofHeaders(c.Context, messages[0].Headers)), c, t.records, c.Op.Span+" "+q.Queue,
			aboutMessages(q, len(messages)), trace.WithTimestamp(c.State().Began))
		end(span, c.Err)
	}
}

const (
	destination  attribute.Key = "messaging.destination.name"
	messageCount attribute.Key = "messaging.batch.message_count"
)

func aboutMessages(q api.QueueRef, n int) []attribute.KeyValue {
	about := []attribute.KeyValue{destination.String(clip(q.Queue)), messageCount.Int(n)}
	if q.Subscription != "" {
		about = append(about, attribute.String("messaging.destination.subscription.name", clip(q.Subscription)))
	}
	return about
}

func aboutBatches(tp api.TopicPartition, batches ...[]byte) []attribute.KeyValue {
	records := 0
	for _, b := range batches {
		records += record.CountOf(b)
	}
	return []attribute.KeyValue{
		destination.String(clip(tp.Topic)),
		messageCount.Int(records),
		attribute.String("messaging.destination.partition.id", fmt.Sprint(tp.Partition)),
	}
}
