package e2e

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
)

// traces is a collector that keeps the names of the spans of each trace.
type traces struct {
	collector.UnimplementedTraceServiceServer
	mu    sync.Mutex
	spans map[string]map[string]bool
}

func (c *traces) Export(
	_ context.Context, req *collector.ExportTraceServiceRequest,
) (*collector.ExportTraceServiceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range req.ResourceSpans {
		for _, scope := range r.ScopeSpans {
			for _, s := range scope.Spans {
				id := hex.EncodeToString(s.TraceId)
				if c.spans[id] == nil {
					c.spans[id] = map[string]bool{}
				}
				c.spans[id][s.Name] = true
			}
		}
	}
	return &collector.ExportTraceServiceResponse{}, nil
}

// has says which of the names the trace lacks.
func (c *traces) has(id trace.TraceID, names ...string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range names {
		if !c.spans[id.String()][name] {
			return fmt.Errorf("%q is missing; there are %v", name, c.spans)
		}
	}
	return nil
}

// TestTraces follows records from the Go client's producer by way of the brokers to its consumer, and to the commit.
// All of that is one trace.
func TestTraces(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	found := &traces{spans: map[string]map[string]bool{}}
	server := grpc.NewServer()
	collector.RegisterTraceServiceServer(server, found)
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = server.Serve(ln)
	}()
	t.Cleanup(func() {
		server.Stop()
		<-served
	})
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Traces = "http://" + ln.Addr().String()
	}})
	c.CreateTopic("orders", 1, 1)

	program := sdktrace.NewTracerProvider()
	cl, err := client.New([]string{c.Broker(1).GRPCAddr()}, client.WithTracing(program))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Close() }()
	ctx, cancel := c.Context()
	defer cancel()
	ctx, order := program.Tracer("test").Start(ctx, "order")
	defer order.End()
	p, err := cl.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	r := &client.Record{Topic: "orders", Value: []byte("rope")}
	if err := errors.Join(p.Produce(ctx, r), p.Close(ctx)); err != nil || len(r.Headers) != 0 {
		t.Fatalf("%v, %v", r.Headers, err)
	}

	g, err := cl.NewGroupConsumer("billing", []string{"orders"}, client.WithStart(client.Earliest()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = g.Close(context.Background()) }()
	list, err := g.Poll(ctx)
	if err != nil || len(list) != 1 {
		t.Fatalf("%v, %v", list, err)
	}
	read := list[0].TraceContext(context.Background())
	if got := trace.SpanContextFromContext(read).TraceID(); got != order.SpanContext().TraceID() {
		t.Fatalf("the record belongs to trace %s, not %s", got, order.SpanContext().TraceID())
	}
	if err := g.CommitRecords(ctx, list...); err != nil {
		t.Fatal(err)
	}
	if err := cl.Admin().DeleteTopic(ctx, "orders"); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the collector has all of the trace", func() error {
		return found.has(order.SpanContext().TraceID(), "append orders", "fetch orders", "commit billing", "DeleteTopic")
	})
}
