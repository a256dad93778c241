package tracing

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/api/apitest"
	"github.com/flotilla-log/flotilla/proto/record"
)

const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

func recorded(t *testing.T, ratio float64, next api.Broker) (api.Broker, *tracetest.SpanRecorder) {
	t.Helper()
	spans := tracetest.NewSpanRecorder()
	tracer, err := newTracer(t.Context(), Options{Ratio: ratio, Broker: 1, Version: "test"}, spans)
	if err != nil {
		t.Fatal(err)
	}
	return tracer.Watch(api.Open(next))(api.Caller{ClientID: "app", Host: "10.0.0.7"}), spans
}

// names are those of the spans that have ended since the last call.
func names(r *tracetest.SpanRecorder) string {
	var out []string
	for _, s := range r.Ended() {
		out = append(out, s.Name())
	}
	r.Reset()
	return strings.Join(out, ", ")
}

func batch(t *testing.T, headers ...record.HeaderField) []byte {
	t.Helper()
	b := record.NewBuilder(record.BuilderOptions{Compression: record.Zstd})
	err := b.Append(record.Record{Value: []byte("x"), Headers: headers})
	if err != nil {
		t.Fatal(err)
	}
	out, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// log answers with a batch, or an error.
type log struct {
	api.Broker
	batch []byte
	err   error
}

func (l log) Append(context.Context, api.AppendRequest) (api.AppendResult, error) {
	return api.AppendResult{}, l.err
}

func (l log) AppendAsync(_ context.Context, _ api.AppendRequest, done func(api.AppendResult, error)) {
	done(api.AppendResult{}, l.err)
}

func (l log) CommitOffsets(context.Context, api.MemberRef, []api.OffsetCommit) error { return l.err }

func (l log) DeleteTopic(context.Context, api.DeleteTopicRequest) error { return l.err }

func (l log) Fetch(context.Context, api.FetchRequest) ([]api.FetchResult, error) {
	r := api.FetchResult{TopicPartition: api.TopicPartition{Topic: "orders", Partition: 3}}
	r.Batches = [][]byte{l.batch}
	return []api.FetchResult{r, {TopicPartition: api.TopicPartition{Topic: "empty"}}}, nil
}

// TestRecords: a record's header says which trace it belongs to, and that is all that is traced if no other begins.
func TestRecords(t *testing.T) {
	with := batch(t, record.HeaderField{Key: "traceparent", Value: []byte(parent)})
	b, spans := recorded(t, 0, log{batch: with, err: errors.New("full")})
	req := api.AppendRequest{TopicPartition: api.TopicPartition{Topic: "orders", Partition: 3}}
	for _, one := range [][]byte{with, batch(t), nil, []byte("nonsense")} {
		req.Batch = one
		_, _ = b.Append(t.Context(), req)
		b.AppendAsync(t.Context(), req, func(api.AppendResult, error) {})
	}
	if _, err := b.Fetch(t.Context(), api.FetchRequest{}); err != nil {
		t.Fatal(err)
	}
	ended := spans.Ended()
	for _, s := range ended {
		if got := fmt.Sprintf("00-%s-%s-01", s.SpanContext().TraceID(), s.Parent().SpanID()); got != parent {
			t.Errorf("%s belongs to %s", s.Name(), got)
		}
	}
	if ended[0].Status().Description != "full" {
		t.Errorf("an append that failed: %+v", ended[0].Status())
	}
	if got := names(spans); got != "append orders, append orders, fetch orders" {
		t.Errorf("spans: %s", got)
	}
	b, spans = recorded(t, 1, log{})
	_, _ = b.Append(t.Context(), req)
	if got := names(spans); got != "append orders" {
		t.Errorf("where every request begins a trace: %s", got)
	}
}

// TestLongNames: spans wait for the collector, and keep little of requests that are as long as can be.
func TestLongNames(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	b, spans := recorded(t, 1, log{err: errors.New(long)})
	_, _ = b.Append(t.Context(), api.AppendRequest{TopicPartition: api.TopicPartition{Topic: long}})
	_ = b.CommitOffsets(t.Context(), api.MemberRef{Group: long}, nil)
	_ = b.DeleteTopic(t.Context(), api.DeleteTopicRequest{Name: long})
	if n := len(spans.Ended()); n != 3 {
		t.Errorf("%d spans", n)
	}
	for _, s := range spans.Ended() {
		kept := len(s.Name()) + len(s.Status().Description)
		for _, a := range s.Attributes() {
			kept += len(a.Value.AsString())
		}
		if kept > 2000 {
			t.Errorf("%.20s... keeps %d bytes", s.Name(), kept)
		}
	}
}

// nothing answers every method with zeros.
type nothing struct{ api.Broker }

// TestChanges walks all methods of api.Broker that the audit log calls changes.
func TestChanges(t *testing.T) {
	methods := reflect.TypeFor[api.Broker]()
	for i := range methods.NumMethod() {
		name := methods.Method(i).Name
		if !changes(name) {
			continue
		}
		b, spans := recorded(t, 0, nothing{})
		m, _ := reflect.TypeOf(b).MethodByName(name)
		args := []reflect.Value{reflect.ValueOf(b)}
		for j := 1; j < m.Type.NumIn(); j++ {
			args = append(args, apitest.Filled(m.Type.In(j), 3))
		}
		func() {
			defer func() { _ = recover() }() // there is no broker behind it
			m.Func.Call(args)
		}()
		if started := spans.Started(); len(started) != 1 || started[0].Name() != name {
			t.Errorf("%s makes %d spans", name, len(started))
		}
	}
}

// changes says whether a method changes what administrators are responsible for, by how its name begins.
func changes(name string) bool {
	for _, verb := range []string{"Create", "Delete", "Alter", "Reset", "Elect", "Reassign", "Decommission",
		"Recommission",
		"Rebalance", "Abort", "Purge", "Drop", "Seek", "WriteMarker"} {
		if strings.HasPrefix(name, verb) && name != "Reassignments" {
			return true
		}
	}
	return false
}

// Without a URL there is nothing between the front ends and the broker.
func TestOff(t *testing.T) {
	tracer, err := New(t.Context(), Options{})
	if err != nil || tracer != nil || tracer.Close(t.Context()) != nil {
		t.Fatalf("%v, %v", tracer, err)
	}
	next := log{}
	if b := tracer.Watch(api.Open(next))(api.Caller{}); !reflect.DeepEqual(b, next) {
		t.Errorf("%T is in between", b)
	}
}

var _ sdktrace.SpanProcessor = (*tracetest.SpanRecorder)(nil)

// queue delivers the messages that were sent to it.
type queue struct {
	api.Broker
	messages []api.Delivery
}

func (q *queue) SendMessages(_ context.Context, _ string, list []api.Message) ([]api.SentMessage, error) {
	q.messages = []api.Delivery{{Record: record.Record{Headers: list[0].Headers}}}
	return nil, nil
}

func (q *queue) ReceiveMessages(context.Context, api.ReceiveRequest) ([]api.Delivery, error) {
	return q.messages, nil
}

func (q *queue) BrowseMessages(context.Context, api.BrowseRequest) ([]api.Delivery, error) {
	return q.messages, nil
}

func (q *queue) ReceiveShared(_ context.Context, req api.SharedRequest) (api.SharedMessages, error) {
	p := api.SharedPartition{TopicPartition: req.Partitions[0], Messages: q.messages}
	return api.SharedMessages{Partitions: []api.SharedPartition{p}}, nil
}

func (*queue) SettleMessages(context.Context, api.QueueRef, []api.Settlement) ([]error, error) {
	return []error{nil, errors.New("lock lost")}, nil
}

func TestQueues(t *testing.T) {
	ctx, jobs := t.Context(), api.QueueRef{Queue: "jobs"}
	b, spans := recorded(t, 1, &queue{})
	_, _ = b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: jobs}) // an empty poll
	headers := []record.HeaderField{{Key: "traceparent", Value: []byte(parent)}}
	_, _ = b.SendMessages(ctx, "jobs", []api.Message{{Headers: headers}})
	_, _ = b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: jobs})
	_, _ = b.ReceiveShared(ctx, api.SharedRequest{Group: "g", Partitions: []api.TopicPartition{{Topic: "jobs"}}})
	_, _ = b.SettleMessages(ctx, jobs, make([]api.Settlement, 2))
	_, _ = b.BrowseMessages(ctx, api.BrowseRequest{QueueRef: jobs})
	ended := spans.Ended()
	if got := names(spans); got != "send jobs, receive jobs, receive jobs, settle jobs, browse jobs" {
		t.Fatalf("spans: %s", got)
	}
	for _, s := range ended[:3] {
		if got := fmt.Sprintf("00-%s-%s-01", s.SpanContext().TraceID(), s.Parent().SpanID()); got != parent {
			t.Errorf("%s belongs to %s", s.Name(), got)
		}
	}
	if got := ended[3].Status().Description; got != "lock lost" {
		t.Errorf("status of the settlement: %q", got)
	}
}
