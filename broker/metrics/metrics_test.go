package metrics

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/scripts/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m) }

// source is a broker that counts how often it was looked at.
type source struct {
	looks int
	state State
}

func (s *source) Observe() State {
	s.looks++
	return s.state
}

// served runs a server on a set and returns how to get a page of it.
func served(t *testing.T, s *Set, opts Options) (get func(path string) string) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := NewServer(s, opts)
	done := make(chan error, 1)
	go func() { done <- srv.Serve(ln) }()
	t.Cleanup(func() {
		srv.Stop(context.Background())
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 30 * time.Second}
	return func(path string) string {
		t.Helper()
		resp, err := client.Get("http://" + ln.Addr().String() + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
}

// TestTopicsAreBounded: however many topics there are, the series are not more than so many.
func TestTopicsAreBounded(t *testing.T) {
	s := New("test")
	for i := range topicsMax + 500 {
		s.Topic(fmt.Sprint("topic", i)).Appended(1, 10)
	}
	first, late := s.Topic("topic1"), s.Topic(fmt.Sprint("topic", topicsMax+1))
	if first == late || late != s.Topic("another") {
		t.Error("the first topics have meters of their own, and the late ones share one")
	}
	text := served(t, s, Options{})("/metrics")
	if n := strings.Count(text, "\nflotilla_topic_appended_bytes_total{"); n != topicsMax+1 {
		t.Errorf("%d series, want %d", n, topicsMax+1)
	}
	if !strings.Contains(text, `flotilla_topic_appended_bytes_total{topic="(other)"} 5000`) {
		t.Error("what the late topics did is not counted together")
	}
}

// TestLookIsShared: two scrapes at the same time look around once.
func TestLookIsShared(t *testing.T) {
	s := New("test")
	src := &source{state: State{Partitions: []Partition{
		{Topic: "t", Bytes: 5, Leads: true, HasLeader: true, Under: true, Followers: map[string]int64{"2": 3, "3": 1000}},
		{Topic: "t", Bytes: 7},
	}}}
	s.Look(src)
	get := served(t, s, Options{})
	text := get("/metrics")
	get("/metrics")
	if src.looks != 1 {
		t.Errorf("%d looks for two scrapes within a moment", src.looks)
	}
	for _, want := range []string{
		"flotilla_replicas 2", "flotilla_leader_partitions 1", "flotilla_leaderless_replicas 1",
		"flotilla_under_replicated_partitions 1",
		`flotilla_topic_log_bytes{topic="t"} 12`, `flotilla_follower_lag_entries_max{broker="3"} 1000`,
		`flotilla_follower_lagging_partitions{broker="2"} 0`, `flotilla_follower_lagging_partitions{broker="3"} 1`,
	} {
		if !strings.Contains(text, "\n"+want+"\n") {
			t.Errorf("there is no %s", want)
		}
	}
}

// refusing is a broker that refuses everything.
type refusing struct{ api.Broker }

func (refusing) DeleteTopic(context.Context, api.DeleteTopicRequest) error {
	return fmt.Errorf("no: %w", &api.Error{Code: api.CodePolicyViolation, Message: "policy"})
}

func (refusing) Fetch(context.Context, api.FetchRequest) ([]api.FetchResult, error) {
	return []api.FetchResult{{Err: api.Errorf(api.CodeNotLeader, "elsewhere")}, {}, {Err: errors.New("?")}}, nil
}

func TestObserved(t *testing.T) {
	s := New("test")
	b := s.Observe(api.Open(refusing{}), ListenerKafka)(api.Caller{})
	_ = b.DeleteTopic(context.Background(), api.DeleteTopicRequest{Name: "t"})
	_, _ = b.Fetch(context.Background(), api.FetchRequest{})
	text := served(t, s, Options{})("/metrics")
	for _, want := range []string{
		`flotilla_operations_total{listener="kafka",operation="DeleteTopic"} 1`,
		`flotilla_operation_errors_total{code="POLICY_VIOLATION",listener="kafka",operation="DeleteTopic"} 1`,
		`flotilla_operations_total{listener="kafka",operation="Fetch"} 1`,
		`flotilla_operation_errors_total{code="NOT_LEADER",listener="kafka",operation="Fetch"} 1`,
		`flotilla_operation_errors_total{code="INTERNAL",listener="kafka",operation="Fetch"} 1`,
	} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("there is no %s", want)
		}
	}
}

// failingFetch is a broker whose fetches fail both as a whole and in their partition.
type failingFetch struct {
	api.Broker
	err error
}

func (b failingFetch) Fetch(context.Context, api.FetchRequest) ([]api.FetchResult, error) {
	return []api.FetchResult{{Err: b.err}}, b.err
}

func TestCanceledCallIsNoFailure(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	for name, tc := range map[string]struct {
		ctx      context.Context
		err      error
		failures int
	}{
		"canceled by the caller":     {canceled, api.Errorf(api.CodeRequestTimedOut, "%w", context.Canceled), 0},
		"canceled inside the broker": {t.Context(), context.Canceled, 2},
		"failed, and then canceled":  {canceled, api.Errorf(api.CodeStorageError, "disk"), 2},
		"too slow":                   {expired, context.DeadlineExceeded, 2},
	} {
		s := New("test")
		_, _ = s.Observe(api.Open(failingFetch{err: tc.err}), ListenerKafka)(api.Caller{}).Fetch(tc.ctx, api.FetchRequest{})
		counted := strings.Contains(served(t, s, Options{})("/metrics"), "flotilla_operation_errors_total{")
		if refusals := int(s.refusals.Load()); refusals != tc.failures || counted != (tc.failures > 0) {
			t.Errorf("%s: %d refusals, want %d; counted as an error: %v", name, refusals, tc.failures, counted)
		}
	}
}

// BenchmarkAppend is what counting costs per batch.
func BenchmarkAppend(b *testing.B) {
	s := New("test")
	for b.Loop() {
		t := s.Topic("orders")
		t.Appended(10, 1000)
		t.Acknowledged(10, 1000, time.Millisecond)
	}
}

// TestObservedNamesAllMethods: with an embedded interface, a method that is new in api.Broker would not be counted, and
// nobody would notice.
func TestObservedNamesAllMethods(t *testing.T) {
	b := New("test").Observe(api.Open(nil), ListenerKafka)(api.Caller{})
	for f := range reflect.TypeOf(b).Elem().Fields() {
		if f.Anonymous {
			t.Errorf("observed embeds %v", f.Type)
		}
	}
}
