package pulsar

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apache/pulsar-client-go/pulsar"
	"github.com/apache/pulsar-client-go/pulsar/backoff"
	"github.com/apache/pulsar-client-go/pulsar/log"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// operationTimeout ends a request of the client. No step of a golden trace waits for it.
const operationTimeout = 20 * time.Second

// session works in a Pulsar namespace of its own. Steps name producers, consumers and messages by labels, and a
// message's payload begins with its label. The option broker=N chooses where a step connects.
type session struct {
	server    *harness.Server
	namespace string // with its tenant
	clients   map[string]pulsar.Client
	producers map[string]*producer
	consumers map[string]*consumer
	sent      map[string]*sent
	queued    chan struct{} // see queueLog

	transactions map[string]pulsar.Transaction
	sockets      map[string]*net.TCPConn
	reading      sync.WaitGroup // of the sockets

	mu sync.Mutex
	// events has what each producer and consumer has observed since the previous step.
	events map[string][]event
}

// event is a delivery or a notice. Only the events of one partition have an order.
type event struct{ partition, text string }

type verb func(*session, harness.Call) []string

// actions may cause events. Their answer ends with these events, each after the label of its producer or consumer.
var actions = map[string]verb{
	"producer": (*session).createProducer, "send": (*session).send,
	"consumer": (*session).subscribe, "reader": (*session).read,
	"ack": (*session).ack, "nack": (*session).nack, "later": (*session).later, "seek": (*session).seek,
	"unsubscribe": (*session).unsubscribe, "close": (*session).close, "reopen": (*session).reopen,
	"topic": (*session).topicCall, "namespace": (*session).namespaceCall, "cursor": (*session).moveCursor,
	"begin": (*session).begin, "commit": (*session).end, "abort": (*session).end, "write": (*session).write,
	"receive": func(*session, harness.Call) []string { return nil },
}

// queries cause no events.
var queries = map[string]verb{
	"last": (*session).last, "partitions": (*session).partitions, "admits": (*session).admits,
	"get": (*session).get, "http": (*session).httpCall, "schemas": (*session).schemaCall,
	"stats": (*session).stats, "peek": (*session).peek, "compacted": (*session).awaitCompaction,
}

func open(ctx context.Context, server *harness.Server, namespace string) (harness.Session, error) {
	s := &session{server: server, namespace: "public/" + namespace, clients: map[string]pulsar.Client{},
		queued:    make(chan struct{}, 1),
		producers: map[string]*producer{}, consumers: map[string]*consumer{}, sent: map[string]*sent{},
		events: map[string][]event{}, transactions: map[string]pulsar.Transaction{}, sockets: map[string]*net.TCPConn{}}
	if r := s.request(ctx, 0, http.MethodPut, s.namespacePath(), ""); r.status != http.StatusNoContent {
		return nil, fmt.Errorf("create a namespace: %d %s", r.status, r.body)
	}
	return s, nil
}

func (s *session) Do(call harness.Call) []string {
	if query, ok := queries[call.Verb]; ok {
		return query(s, call)
	}
	action, ok := actions[call.Verb]
	if !ok {
		return []string{"unknown verb"}
	}
	answer := action(s, call)
	s.awaitConsumers(call)
	var reported map[string]int
	lines := call.Settle(func() []string {
		for _, c := range s.consumers {
			c.drain()
		}
		var events []string
		events, reported = s.report(call.Bool("merged"))
		return slices.Concat(answer, events)
	})
	s.forget(reported)
	return lines
}

func (s *session) note(label string, e event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events[label] = append(s.events[label], e)
}

// report returns the events, and how many each label has. With merged=true it does not say who has observed them.
func (s *session) report(merged bool) (lines []string, counts map[string]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts = map[string]int{}
	for _, label := range slices.Sorted(maps.Keys(s.events)) {
		events := slices.Clone(s.events[label])
		counts[label] = len(events)
		slices.SortStableFunc(events, func(a, b event) int { return strings.Compare(a.partition, b.partition) })
		if merged {
			label = "any"
		}
		for _, e := range events {
			lines = append(lines, label+": "+e.text)
		}
	}
	if merged {
		slices.Sort(lines)
	}
	return lines, counts
}

func (s *session) forget(counts map[string]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for label, n := range counts {
		s.events[label] = s.events[label][n:]
	}
}

// close is "close LABEL", for a producer, consumer or reader.
func (s *session) close(call harness.Call) []string { return s.closeLabel(call, call.Arg(0)) }

func (s *session) closeLabel(call harness.Call, label string) []string {
	p, c := s.producers[label], s.consumers[label]
	delete(s.producers, label)
	delete(s.consumers, label)
	switch {
	case p != nil:
		return within(call, p.close)
	case c != nil:
		return within(call, c.close)
	}
	return notOpen
}

// reopen is "reopen LABEL". It closes a producer, consumer or reader, and at once repeats the step that opened it.
func (s *session) reopen(call harness.Call) []string {
	label := call.Arg(0)
	again := map[string]verb{"producer": (*session).createProducer, "consumer": (*session).subscribe,
		"reader": (*session).read}
	if p := s.producers[label]; p != nil {
		call.Step = p.step
	} else if c := s.consumers[label]; c != nil {
		call.Step = c.step
	} else {
		return notOpen
	}
	s.closeLabel(call, label)
	return again[call.Verb](s, call)
}

func (s *session) Close() {
	for _, socket := range s.sockets {
		_ = socket.Close()
	}
	s.reading.Wait()
	for _, client := range s.clients {
		client.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, suffix := range [][2]string{{"/partitioned", "/partitions"}, {"", ""}} {
		var topics []string
		_ = json.Unmarshal(s.request(ctx, 0, http.MethodGet, s.topicsPath()+suffix[0], "").body, &topics)
		for _, topic := range topics {
			s.request(ctx, 0, http.MethodDelete, s.topicsPath()+"/"+escaped(s.local(topic))+suffix[1]+"?force=true", "")
		}
	}
	s.request(ctx, 0, http.MethodDelete, s.namespacePath(), "")
}

// client returns the client for a step. With lookup=http it finds topics through the admin API.
func (s *session) client(call harness.Call) pulsar.Client {
	url := "pulsar://" + s.server.Addr("pulsar", call.Int("broker", 0))
	if call.Option("lookup") == "http" {
		url = "http://" + s.server.Addr("pulsar-http", call.Int("broker", 0))
	}
	// A single server has one address, and must get as many connections as a cluster.
	key := fmt.Sprint(url, "#", call.Int("broker", 0), call.Verb == "begin")
	if s.clients[key] == nil {
		client, err := pulsar.NewClient(pulsar.ClientOptions{URL: url, Logger: queueLog{log.DefaultNopLogger(), s.queued},
			OperationTimeout: operationTimeout, MetricsCardinality: pulsar.MetricsCardinalityNone,
			EnableTransaction: call.Verb == "begin"})
		if err != nil {
			panic(err) // the options are constant, and both servers have transaction coordinators
		}
		s.clients[key] = client
	}
	return s.clients[key]
}

func (s *session) topic(local string) string {
	return "persistent://" + s.namespace + "/" + unescaped(local)
}

// topicOf is topic for a step, which may have the option persistent=false.
func (s *session) topicOf(step harness.Step, local string) string {
	if step.Option("persistent") == "false" {
		return "non-" + s.topic(local)
	}
	return s.topic(local)
}

// local removes the namespace from all names in a text.
func (s *session) local(text string) string {
	return strings.NewReplacer(s.topic(""), "", s.namespace, "NAMESPACE").Replace(text)
}

// promptly is a backoff that reconnects almost without a pause.
type promptly struct{}

func newPromptly() backoff.Policy          { return promptly{} }
func (promptly) Next() time.Duration       { return 20 * time.Millisecond }
func (promptly) IsMaxBackoffReached() bool { return false }
func (promptly) Reset()                    {}

var (
	notOpen     = []string{"not open"}
	serverError = regexp.MustCompile(`server error: (\w+)`)
)

// outcome has the server's error code, or else the client's own text.
func outcome(err error) string {
	if err == nil {
		return "ok"
	}
	if code := serverError.FindStringSubmatch(err.Error()); code != nil {
		return "error " + code[1]
	}
	if code := ackError.FindStringSubmatch(err.Error()); code != nil {
		return "error " + code[1]
	}
	text, _, _ := strings.Cut(err.Error(), ":")
	return "error " + text
}

// within returns the outcome of a client's call. Some calls wait for a reconnection without a timeout.
func within(call harness.Call, f func() error) []string {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return []string{outcome(err)}
	case <-time.After(operationTimeout):
	case <-call.Context.Done():
	}
	return []string{"no answer"}
}

// pairs reads "a:1,b:2".
func pairs(text string) map[string]string {
	if text == "" {
		return nil
	}
	m := map[string]string{}
	for pair := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(pair, ":")
		m[unescaped(key)] = unescaped(value)
	}
	return m
}

// line collects the words of an answer.
type line []string

// add appends name=value, unless the value is zero.
func add[T comparable](l *line, name string, value T) {
	var zero T
	if value != zero {
		*l = append(*l, fmt.Sprintf("%s=%v", name, value))
	}
}

func (l line) String() string { return strings.Join(l, " ") }
