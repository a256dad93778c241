package client

import (
	"context"
	"path"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// WithTracing makes OpenTelemetry spans of what is sent, of handlers, and of calls in the course of a
// trace. Records carry their trace in the header traceparent (W3C Trace Context), by which brokers and consumers join
// it, whatever client they use. Default: none, which costs nothing.
func WithTracing(p trace.TracerProvider) Option {
	return func(c *config) {
		if p != nil {
			c.tracing = &tracing{p.Tracer("github.com/flotilla-log/flotilla/client")}
		}
	}
}

// TraceContext returns ctx with the trace that the record belongs to, for the spans of those who work on it. Without
// one it returns ctx. It needs no WithTracing.
func (r *Record) TraceContext(ctx context.Context) context.Context {
	return propagation.TraceContext{}.Extract(ctx, (*headerCarrier)(&r.Headers))
}

// tracing makes spans; nil makes none.
type tracing struct{ tracer trace.Tracer }

// endSpan ends a span with the outcome of what it is about.
func endSpan(span trace.Span, err error) {
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
	}
	span.End()
}

func about(topic string) trace.SpanStartEventOption {
	return trace.WithAttributes(attribute.String("messaging.system", "flotilla"),
		attribute.String("messaging.destination.name", topic))
}

// send begins the span of records that are sent, and names it in their headers until end is called.
func (t *tracing) send(ctx context.Context, topic string, records ...*Record) (end func(error)) {
	if t == nil {
		return func(error) {}
	}
	ctx, span := t.tracer.Start(ctx, "send "+topic, trace.WithSpanKind(trace.SpanKindProducer), about(topic))
	headers := make([][]Header, len(records))
	for i, r := range records {
		headers[i], r.Headers = r.Headers, withTrace(ctx, r.Headers)
	}
	return func(err error) {
		for i, r := range records {
			r.Headers = headers[i]
		}
		endSpan(span, err)
	}
}

// withTrace returns a copy of headers that names the trace of ctx.
func withTrace(ctx context.Context, headers []Header) []Header {
	c := headerCarrier(slices.Clone(headers))
	propagation.TraceContext{}.Inject(ctx, &c)
	return c
}

// call joins calls that are made in the course of a trace. Others, such as heartbeats, begin none.
func (t *tracing) call(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, next grpc.UnaryInvoker,
	opts ...grpc.CallOption) error {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return next(ctx, method, req, reply, cc, opts...)
	}
	ctx, span := t.tracer.Start(ctx, path.Base(method), trace.WithSpanKind(trace.SpanKindClient))
	headers := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, headers)
	for name, value := range headers {
		ctx = metadata.AppendToOutgoingContext(ctx, name, value)
	}
	err := next(ctx, method, req, reply, cc, opts...)
	endSpan(span, err)
	return err
}

// work makes a span of each call of a queue's handler, as a part of the message's trace.
func (t *tracing) work(handle Handler) Handler {
	if t == nil {
		return handle
	}
	return func(ctx context.Context, m *Message) error {
		ctx, span := t.process(ctx, &m.Record)
		err := handle(ctx, m)
		endSpan(span, err)
		return err
	}
}

// consume is work for the handler of GroupConsumer.Consume.
func (t *tracing) consume(handle func(context.Context, *Record) error) func(context.Context, *Record) error {
	if t == nil {
		return handle
	}
	return func(ctx context.Context, r *Record) error {
		ctx, span := t.process(ctx, r)
		err := handle(ctx, r)
		endSpan(span, err)
		return err
	}
}

func (t *tracing) process(ctx context.Context, r *Record) (context.Context, trace.Span) {
	return t.tracer.Start(r.TraceContext(ctx), "process "+r.Topic,
		trace.WithSpanKind(trace.SpanKindConsumer), about(r.Topic))
}

// headerCarrier reads and writes the headers of a trace among those of a record.
type headerCarrier []Header

func (c *headerCarrier) find(name string) int {
	return slices.IndexFunc(*c, func(h Header) bool { return h.Key == name })
}

// Get implements propagation.TextMapCarrier.
func (c *headerCarrier) Get(name string) string {
	if i := c.find(name); i >= 0 {
		return string((*c)[i].Value)
	}
	return ""
}

// Set implements propagation.TextMapCarrier.
func (c *headerCarrier) Set(name, value string) {
	h := Header{Key: name, Value: []byte(value)}
	if i := c.find(name); i >= 0 {
		(*c)[i] = h
		return
	}
	*c = append(*c, h)
}

// Keys implements propagation.TextMapCarrier.
func (c *headerCarrier) Keys() []string {
	names := make([]string, len(*c))
	for i := range *c {
		names[i] = (*c)[i].Key
	}
	return names
}
