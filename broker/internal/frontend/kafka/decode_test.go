package kafka

import (
	"cmp"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/kafka/layout"
)

func TestWorstRequests(t *testing.T) {
	const elements = 20_000
	tagged := make([]kmsg.MetadataRequestTopic, elements)
	for i := range tagged {
		tagged[i].UnknownTags.Set(9, nil)
	}
	for name, req := range map[string]kmsg.Request{
		"topics without names": &kmsg.MetadataRequest{Version: 9, Topics: make([]kmsg.MetadataRequestTopic, elements)},
		"a tag for each":       &kmsg.MetadataRequest{Version: 9, Topics: tagged},
		"topics of a fetch":    &kmsg.FetchRequest{Version: 12, Topics: make([]kmsg.FetchRequestTopic, elements)},
		"partitions of a fetch": &kmsg.FetchRequest{Version: 4,
			Topics: []kmsg.FetchRequestTopic{{Partitions: make([]kmsg.FetchRequestTopicPartition, elements)}}},
		"new topics":  &kmsg.CreateTopicsRequest{Version: 5, Topics: make([]kmsg.CreateTopicsRequestTopic, elements)},
		"group names": &kmsg.DescribeGroupsRequest{Version: 5, Groups: make([]string, elements)},
	} {
		t.Run(name, func(t *testing.T) {
			pooltest.CheckCharge(t, func() (any, int64) {
				body, msg := req.AppendTo(nil), kmsg.RequestForKey(req.Key())
				msg.SetVersion(req.GetVersion())
				decoded, err := layout.Measure(req.Key(), req.GetVersion(), body)
				if err := cmp.Or(err, decode(msg, body)); err != nil {
					t.Fatal(err)
				}
				return []any{msg, body}, int64(len(body)) + decoded
			})
		})
	}
}

// admit holds the memory of a request's body, and returns the call of admitBody.
func admit(t *testing.T, memory *server.Budget, req kmsg.Request, known bool) func() error {
	front := &server.Server{}
	front.Plan.Limit = 1 << 30
	c := &conn{s: &Server{front: front, opts: Options{StallTimeout: time.Minute}}, ctx: t.Context(), memory: memory}
	c.known.Store(known)
	body := req.AppendTo(nil)
	r := &request{conn: c, memory: memory, charged: int64(len(body))}
	r.key, r.version = req.Key(), req.GetVersion()
	if taken := memory.TryAcquire(r.charged); !taken {
		t.Fatal("the body does not fit")
	}
	return func() error {
		defer func() { memory.Release(r.charged) }()
		return c.admitBody(r, body)
	}
}

// Each request fits alone, but no decoded form fits beside both bodies.
func TestDecodedRequestsDoNotWaitForEachOther(t *testing.T) {
	const room = 85_000
	fetch := &kmsg.FetchRequest{Version: 4,
		Topics: []kmsg.FetchRequestTopic{{Partitions: make([]kmsg.FetchRequestTopicPartition, 1000)}}}
	memory, done := server.NewBudget(room), make(chan error)
	for _, call := range []func() error{admit(t, memory, fetch, true), admit(t, memory, fetch, true)} {
		go func() { done <- call() }()
	}
	if err := errors.Join(<-done, <-done); err != nil {
		t.Fatal(err)
	}
	if taken := memory.TryAcquire(room); !taken {
		t.Error("memory was not given back")
	}
}

func TestUnauthenticatedRequestsStaySmall(t *testing.T) {
	versions := &kmsg.ApiVersionsRequest{Version: 3}
	for tag := range uint32(1000) {
		versions.UnknownTags.Set(tag, nil)
	}
	if err := admit(t, server.NewBudget(1<<20), versions, false)(); !errors.Is(err, errMalformed) {
		t.Errorf("before the login: got %v, want a refusal", err)
	}
	if err := admit(t, server.NewBudget(1<<20), versions, true)(); err != nil {
		t.Errorf("after the login: %v", err)
	}
}
