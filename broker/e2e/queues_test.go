package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// receive takes messages by way of a broker, which may lead the queue or not.
func receive(t *testing.T, c *brokertest.Cluster, by api.BrokerID, most int, wait, lock time.Duration) []api.Delivery {
	t.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	got, err := c.Broker(by).ReceiveMessages(ctx,
		api.ReceiveRequest{QueueRef: api.QueueRef{Queue: "jobs"}, Max: most, Wait: wait, Lock: lock, Worker: "till-7"})
	if err != nil {
		t.Fatalf("broker %d: %v", by, err)
	}
	return got
}

func settle(t *testing.T, c *brokertest.Cluster, by api.BrokerID, messages []api.Delivery, s api.Settlement) {
	t.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	list := make([]api.Settlement, len(messages))
	for i, m := range messages {
		list[i] = s
		list[i].Token = m.Token
	}
	outcomes, err := c.Broker(by).SettleMessages(ctx, api.QueueRef{Queue: "jobs"}, list)
	if err = errors.Join(append(outcomes, err)...); err != nil {
		t.Fatalf("broker %d: %v", by, err)
	}
}

func others(c *brokertest.Cluster, but api.BrokerID) []api.BrokerID {
	return slices.DeleteFunc(c.Running(), func(id api.BrokerID) bool { return id == but })
}

// TestLocksOutliveLeaders: whoever leads, and however the last leader went, nobody gets a message that a worker has,
// and the worker can say what became of it, at any broker.
func TestLocksOutliveLeaders(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("jobs", 1, 3, "queue", "true")
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	messages := make([]*client.Record, 30)
	for i := range messages {
		messages[i] = &client.Record{Value: fmt.Append(nil, i)}
	}
	if err := cl.Queue("jobs").Send(ctx, messages...); err != nil {
		t.Fatal(err)
	}
	leader := c.Leader("jobs", 0)
	var held []api.Delivery
	for len(held) < 30 {
		held = append(held, receive(t, c, others(c, leader)[0], 10, brokertest.Patience, time.Hour)...)
	}
	shown, err := c.Broker(leader).BrowseMessages(ctx,
		api.BrowseRequest{QueueRef: api.QueueRef{Queue: "jobs"}, Partition: -1, Max: 30})
	if err != nil || len(shown) != 30 || slices.ContainsFunc(shown,
		func(d api.Delivery) bool { return !d.Locked || d.Worker != "till-7" }) {
		t.Errorf("who has the messages: %+v, %v", shown, err)
	}
	for _, change := range []struct {
		name string
		do   func(api.BrokerID)
	}{{"a planned change", c.Stop}, {"a crash", c.Crash}} {
		change.do(leader)
		next := c.Leader("jobs", 0)
		// The queue starts a moment after its leader. A count waits for that, unlike a receive without a wait.
		counts, err := c.Broker(others(c, next)[0]).CountMessages(ctx, api.QueueRef{Queue: "jobs"})
		if err != nil || counts.Locked != int64(len(held)) {
			t.Fatalf("after %s, %d messages should be locked: %+v, %v", change.name, len(held), counts, err)
		}
		if got := receive(t, c, others(c, next)[0], 30, 0, 0); len(got) > 0 {
			t.Fatalf("after %s, %d messages were given out again", change.name, len(got))
		}
		settle(t, c, others(c, next)[0], held[:15], api.Settlement{Verb: api.SettleAccept, Strict: true})
		held = held[15:]
		c.Restart(leader)
		c.WaitReplicated("jobs", 0, 1, 2, 3)
		leader = c.Leader("jobs", 0)
	}
	if counts, err := cl.Queue("jobs").Count(ctx); err != nil || counts != (client.QueueCounts{}) {
		t.Errorf("%+v, %v", counts, err)
	}
	c.EnsureSame("jobs", 0)
}

// TestLockedAhead: messages are locked for a worker that has waited, and does not come again. Then their leader stops,
// with a successor or without. The next worker gets them for the first time.
func TestLockedAhead(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int32{1, 3} {
		c := brokertest.Start(t, brokertest.Options{Brokers: int(replicas)})
		c.CreateTopic("jobs", 1, replicas, "queue", "true")
		ctx, cancel := c.Context()
		defer cancel()
		leader := c.Leader("jobs", 0)
		send := func() {
			sent, err := c.Broker(leader).SendMessages(ctx, "jobs", []api.Message{{Value: []byte("job")}})
			if err != nil || sent[0].Err != nil {
				t.Fatal(err, sent)
			}
		}
		send()
		settle(t, c, leader, receive(t, c, leader, 1, brokertest.Patience, 0), api.Settlement{Verb: api.SettleAccept})
		receive(t, c, leader, 1, time.Millisecond, 0)
		send()
		c.Stop(leader)
		c.Restart(leader)
		if got := receive(t, c, c.Leader("jobs", 0), 1, brokertest.Patience, 0); len(got) != 1 || got[0].Count != 1 {
			t.Errorf("%d replicas: %+v", replicas, got)
		}
	}
}

// TestReceiveWaits: who waits at one broker gets what comes to another one.
func TestReceiveWaits(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("jobs", 3, 3, "queue", "true")
	ctx, cancel := c.Context()
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex
	seen := map[string]int{}
	for i := range 9 {
		wg.Go(func() {
			got := receive(t, c, api.BrokerID(1+i%3), 1, brokertest.Patience, 0)
			mu.Lock()
			defer mu.Unlock()
			for _, m := range got {
				seen[string(m.Value)]++
			}
		})
	}
	for i := range 9 {
		sent, err := c.Broker(api.BrokerID(1+i%3)).SendMessages(ctx, "jobs", []api.Message{{Value: fmt.Append(nil, i)}})
		if err != nil || sent[0].Err != nil {
			t.Fatal(err, sent)
		}
	}
	wg.Wait()
	if len(seen) != 9 {
		t.Errorf("9 workers got %v", seen)
	}
}

// TestWorkers: all work is done, also if it fails at first, a broker crashes, and workers come and go.
func TestWorkers(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("jobs", 3, 3, "queue", "true", "queue.backoff.ms", "10")
	ctx, cancel := c.Context()
	defer cancel()
	const jobs = 300
	var mu sync.Mutex
	done, tries := map[string]int{}, map[string]int{}
	handle := func(_ context.Context, m *client.Message) error {
		mu.Lock()
		defer mu.Unlock()
		v := string(m.Value)
		if tries[v]++; tries[v] == 1 && len(v)%2 == 0 {
			return errors.New("not at the first try")
		}
		done[v]++
		return nil
	}
	working, stop := context.WithCancel(ctx)
	defer stop()
	var workers sync.WaitGroup
	for range 3 {
		cl := newClient(t, c)
		workers.Go(func() {
			if err := cl.Queue("jobs").Work(working, handle, client.WithLock(2*time.Second)); err != nil {
				t.Errorf("worker: %v", err)
			}
		})
	}
	q := newClient(t, c).Queue("jobs")
	for i := range jobs {
		if err := q.Send(ctx, &client.Record{Value: fmt.Append(nil, i)}); err != nil {
			t.Fatal(err)
		}
		if i == jobs/2 {
			c.Crash(c.Leader("jobs", 0))
		}
	}
	c.Eventually("all is done", func() error {
		counts, err := q.Count(ctx)
		if err == nil && counts != (client.QueueCounts{}) {
			err = fmt.Errorf("%+v", counts)
		}
		return err
	})
	stop()
	workers.Wait()
	if len(done) != jobs {
		t.Errorf("%d of %d jobs were done", len(done), jobs)
	}
}

// TestDeadLetterTopic: a rejected message says where it comes from and why, and can be sent back.
func TestDeadLetterTopic(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs.dead", 1, 1, "queue", "true")
	c.CreateTopic("jobs", 1, 1, "queue", "true", "queue.dead.letter.topic", "jobs.dead")
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	q, dead := cl.Queue("jobs"), cl.Queue("jobs.dead")
	if err := q.Send(ctx, &client.Record{Key: []byte("k"), Value: []byte("v"),
		Headers: []client.Header{{Key: "h", Value: []byte("1")}}}); err != nil {
		t.Fatal(err)
	}
	for round := range 2 {
		got, err := q.Receive(ctx, 1, 0)
		if err != nil || string(got[0].Value) != "v" || string(got[0].Key) != "k" || len(got[0].Headers) != 1 {
			t.Fatalf("round %d: %+v, %v", round, got, err)
		}
		if err := got[0].Reject(ctx, "no such address"); err != nil {
			t.Fatal(err)
		}
		letters, err := dead.Browse(ctx, 10)
		if err != nil || len(letters) != 1 {
			t.Fatalf("%d dead letters, %v", len(letters), err)
		}
		headers := map[string]string{}
		for _, h := range letters[0].Headers {
			headers[h.Key] = string(h.Value)
		}
		if headers[client.DeadLetterQueue] != "jobs" || headers[client.DeadLetterReason] != "no such address" ||
			headers["flotilla-dead-deliveries"] != "1" || headers["h"] != "1" {
			t.Errorf("%v", headers)
		}
		if n, err := dead.Redrive(ctx); err != nil || n != 1 {
			t.Fatalf("%d were sent back, %v", n, err)
		}
	}
	_, err := cl.Admin().AlterTopic(ctx, "jobs.dead", map[string]string{"queue.dead.letter.topic": "jobs"}, nil)
	if !errors.Is(err, client.CodeInvalidConfig) {
		t.Errorf("dead letters could go round in circles: %v", err)
	}
}

// TestSubscriptions: each gets all messages, and one that is new begins with the oldest.
func TestSubscriptions(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs", 1, 1, "queue", "true")
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	if err := cl.Queue("jobs").Send(ctx, &client.Record{Value: []byte("v")}); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"", "billing", "mail"} {
		q := cl.Subscription("jobs", name)
		got, err := q.Receive(ctx, 5, 0)
		if err != nil || len(got) != 1 {
			t.Fatalf("%q: %d messages, %v", name, len(got), err)
		}
		if err := got[0].Accept(ctx); err != nil {
			t.Error(err)
		}
	}
	if err := cl.Subscription("jobs", "mail").Drop(ctx); err != nil {
		t.Error(err)
	}
	if counts, err := cl.Subscription("jobs", "mail").Count(ctx); !errors.Is(err, client.CodeUnknownGroup) {
		t.Errorf("a subscription that was dropped: %+v, %v", counts, err)
	}
	if got, err := cl.Subscription("jobs", "mail").Receive(ctx, 5, 0); err != nil || len(got) != 1 {
		t.Errorf("a subscription that begins anew: %d messages, %v", len(got), err)
	}
}

// TestNotAQueue: errors say what to do.
func TestNotAQueue(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("log", 1, 1)
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	handle := func(context.Context, *client.Message) error { return nil }
	if err := cl.Queue("log").Work(ctx, handle); !errors.Is(err, client.CodeInvalidRequest) {
		t.Errorf("a topic that is no queue: %v", err)
	}
	if _, err := cl.Admin().AlterTopic(ctx, "log", map[string]string{"queue": "true", "cleanup.policy": "compact"},
		nil); !errors.Is(err, client.CodeInvalidConfig) {
		t.Errorf("a queue that is compacted: %v", err)
	}
}

// TestFilters: a subscription gets what matches its filter, and has the topic's settings but for those of its own.
// Share groups have filters, too.
func TestFilters(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("jobs", 1, 3, "queue", "true")
	c.CreateTopic("log", 1, 3)
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	for _, topic := range []string{"jobs", "log"} {
		q := cl.Subscription(topic, "billing")
		set := map[string]string{"queue.filter": `attributes.country = "de" AND NOT attributes:test`}
		if err := q.Alter(ctx, set); err != nil {
			t.Fatal(err)
		}
		for i, headers := range [][]client.Header{
			{{Key: "country", Value: []byte("fr")}}, {{Key: "country", Value: []byte("de")}}, nil,
			{{Key: "country", Value: []byte("de")}, {Key: "test"}}, {{Key: "country", Value: []byte("de")}},
		} {
			if err := cl.Queue(topic).Send(ctx, &client.Record{Value: fmt.Append(nil, i), Headers: headers}); err != nil {
				t.Fatal(err)
			}
		}
		got, err := q.Receive(ctx, 10, 0)
		if err != nil || len(got) != 2 || got[0].Offset != 1 || got[1].Offset != 4 {
			t.Fatalf("%s: %+v, %v", topic, got, err)
		}
		for _, m := range got {
			if err := m.Accept(ctx); err != nil {
				t.Error(err)
			}
		}
		if counts, err := q.Count(ctx); err != nil || counts != (client.QueueCounts{}) {
			t.Errorf("%s: %+v, %v", topic, counts, err)
		}
	}
	if counts, err := cl.Queue("jobs").Count(ctx); err != nil || counts.Ready != 5 {
		t.Errorf("the queue has no filter: %+v, %v", counts, err)
	}
	err := cl.Subscription("jobs", "billing").Alter(ctx, map[string]string{"queue.filter": "country"})
	if !errors.Is(err, client.CodeInvalidConfig) {
		t.Errorf("a filter that is none: %v", err)
	}
}

// TestExpiry: what nobody comes for becomes a dead letter when it expires, whoever leads. With priorities, urgent
// messages overtake the others.
func TestExpiry(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("jobs.dead", 1, 3, "queue", "true")
	c.CreateTopic("jobs", 1, 3, "queue", "true", "queue.dead.letter.topic", "jobs.dead", "queue.priorities", "true")
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	q, soon := cl.Queue("jobs"), client.Expires(time.Now().Add(time.Second))
	for i, headers := range [][]client.Header{
		{soon}, {soon, client.Priority(9)}, nil, {client.Priority(9)}, {client.Priority(0)},
	} {
		if err := q.Send(ctx, &client.Record{Value: fmt.Append(nil, i), Headers: headers}); err != nil {
			t.Fatal(err)
		}
	}
	c.Crash(c.Leader("jobs", 0))
	letters, err := cl.Queue("jobs.dead").Receive(ctx, 1, 0)
	for err == nil && len(letters) < 2 {
		var more []*client.Message
		more, err = cl.Queue("jobs.dead").Receive(ctx, 1, 0)
		letters = append(letters, more...)
	}
	if err != nil {
		counts, e := q.Count(t.Context())
		t.Fatalf("%d dead letters, %v; %+v, %v", len(letters), err, counts, e)
	}
	for _, m := range letters {
		if !slices.ContainsFunc(m.Headers, func(h client.Header) bool {
			return h.Key == client.DeadLetterReason && string(h.Value) == "expired"
		}) {
			t.Errorf("message %s: %v", m.Value, m.Headers)
		}
	}
	order := ""
	for range 3 {
		got, err := q.Receive(ctx, 1, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		order += string(got[0].Value)
	}
	if order != "324" {
		t.Errorf("received in the order %s", order)
	}
	_, err = cl.Admin().AlterTopic(ctx, "jobs", map[string]string{"queue.order": "key"}, nil)
	if !errors.Is(err, client.CodeInvalidConfig) {
		t.Errorf("priorities and an order: %v", err)
	}
}

// TestExpiryWaitsForUpgrades: while a broker of an older release may read what a queue writes, nothing expires.
func TestExpiryWaitsForUpgrades(t *testing.T) {
	t.Parallel()
	older := release(feature.Range{Oldest: feature.Base, Newest: feature.QueueFacts - 1})
	c := brokertest.Start(t, brokertest.Options{Tune: older})
	c.CreateTopic("jobs", 1, 3, "queue", "true", "queue.expire.ms", "1", "queue.priorities", "true")
	ctx, cancel := c.Context()
	defer cancel()
	q := newClient(t, c).Queue("jobs")
	if err := q.Send(ctx, &client.Record{Timestamp: time.Now().Add(-time.Hour)}); err != nil {
		t.Fatal(err)
	}
	if got, err := q.Receive(ctx, 1, 0); err != nil || len(got) != 1 {
		t.Errorf("%v, %v", got, err)
	}
}

// TestFullQueue: a queue refuses messages at its bound, loses none, and takes more when workers have made room.
func TestFullQueue(t *testing.T) {
	t.Parallel()
	const size, segment, bound = 16 << 10, 64 << 10, 128 << 10
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs", 1, 1, "queue", "true", "segment.bytes", fmt.Sprint(segment),
		"max.unsettled.bytes", fmt.Sprint(bound))
	ctx, cancel := c.Context()
	defer cancel()
	send := func() error {
		sent, err := c.Broker(1).SendMessages(ctx, "jobs", []api.Message{{Value: make([]byte, size)}})
		if err != nil {
			return err
		}
		return sent[0].Err
	}
	c.Eventually("the queue takes a message", send)
	taken, err := 1, send()
	for ; err == nil && taken*size < 2*bound; err = send() {
		taken++
	}
	if api.CodeOf(err) != api.CodeStorageFull || taken*size < bound || taken*size > bound+segment+size {
		t.Fatalf("after %d messages: %v", taken, err)
	}
	got := receive(t, c, 1, 100, time.Minute, time.Hour)
	if len(got) != taken {
		t.Fatalf("received %d of %d messages", len(got), taken)
	}
	settle(t, c, 1, got, api.Settlement{Verb: api.SettleAccept})
	c.Eventually("the queue takes messages again", send)
}

// TestBoundWaitsForUpgrades: a queue gets no bound while a broker may lead that would ignore it.
func TestBoundWaitsForUpgrades(t *testing.T) {
	t.Parallel()
	older := release(feature.Range{Oldest: feature.Base, Newest: feature.QueueBound - 1})
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: older})
	ctx, cancel := c.Context()
	defer cancel()
	req := api.CreateTopicRequest{Name: "jobs", Settings: map[string]string{"max.unsettled.bytes": "1"}}
	if _, err := c.Broker(1).CreateTopic(ctx, req); api.CodeOf(err) != api.CodeInvalidConfig {
		t.Errorf("creating it: %v", err)
	}
}

// TestExpiryBegins: messages expire in a topic that becomes a queue, although no worker comes.
func TestExpiryBegins(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("dead", 1, 1, "queue", "true")
	c.CreateTopic("jobs", 1, 1)
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	c.Produce("jobs", 0, "x")
	settings := map[string]string{"queue": "true", "queue.expire.ms": "1", "queue.dead.letter.topic": "dead"}
	if _, err := cl.Admin().AlterTopic(ctx, "jobs", settings, nil); err != nil {
		t.Fatal(err)
	}
	if got, err := cl.Queue("dead").Receive(ctx, 1, 0); err != nil || len(got) != 1 {
		t.Errorf("%v, %v", got, err)
	}
}

// TestRequests: each request gets its own reply, also when the topic of the replies grows, or their leader dies.
func TestRequests(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("jobs", 2, 3, "queue", "true")
	c.CreateTopic("idle", 1, 3, "queue", "true")
	ctx, cancel := c.Context()
	defer cancel()
	var requesters []*client.Requester
	for range 2 {
		r, err := newClient(t, c).NewRequester(ctx, "replies")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = r.Close() }()
		requesters = append(requesters, r)
	}
	if _, err := newClient(t, c).Admin().CreatePartitions(ctx, "replies", 40); err != nil {
		t.Fatal(err)
	}
	working, stop := context.WithCancel(ctx)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	workers.Go(func() {
		err := newClient(t, c).Queue("jobs").Work(working, func(ctx context.Context, m *client.Message) error {
			return m.Reply(ctx, append([]byte("re: "), m.Value...))
		})
		if err != nil {
			t.Errorf("worker: %v", err)
		}
	})
	var asking sync.WaitGroup
	for i := range 40 {
		if i == 20 {
			asking.Wait()
			c.Crash(c.Leader("replies", 0))
		}
		asking.Go(func() {
			reply, err := requesters[i%2].Request(ctx, "jobs", &client.Record{Value: fmt.Append(nil, i)})
			if err != nil || string(reply.Value) != fmt.Sprintf("re: %d", i) {
				t.Errorf("request %d: %+v, %v", i, reply, err)
			}
		})
	}
	asking.Wait()
	short, end := context.WithTimeout(ctx, time.Second)
	defer end()
	if _, err := requesters[0].Request(short, "idle", &client.Record{}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("nobody works on it: %v", err)
	}
}

// TestWorkMatching: workers find the queues that match, also those that are created later.
func TestWorkMatching(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	ctx, cancel := c.Context()
	defer cancel()
	cl, done := newClient(t, c), make(chan string, 9)
	working, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		ended <- cl.WorkMatching(working, "mails-.*", "", func(_ context.Context, m *client.Message) error {
			done <- m.Topic
			return nil
		})
	}()
	for _, name := range []string{"old-mails-de", "mails-de", "mails-fr"} {
		c.CreateTopic(name, 1, 1, "queue", "true")
		if err := cl.Queue(name).Send(ctx, &client.Record{}); err != nil {
			t.Fatal(err)
		}
		if name == "old-mails-de" {
			continue
		}
		select {
		case got := <-done:
			if got != name {
				t.Errorf("a message of %s came", got)
			}
		case <-ctx.Done():
			t.Fatal("nobody works on " + name)
		}
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if err := cl.WorkMatching(ctx, "mails(", "", nil); err == nil {
		t.Error("that is no regular expression")
	}
}

// TestNoPartitionStarves: calls that come in a pattern get to all partitions.
func TestNoPartitionStarves(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs", 3, 1, "queue", "true")
	ctx, cancel := c.Context()
	defer cancel()
	const rounds = 40
	for p := range int32(3) {
		c.Produce("jobs", p, slices.Repeat([]string{"job"}, rounds)...)
	}
	to, from := map[int32]int{}, map[int32]int{}
	for range rounds {
		sent, err := c.Broker(1).SendMessages(ctx, "jobs", []api.Message{{}})
		if err != nil {
			t.Fatal(err)
		}
		to[sent[0].Partition]++
		from[receive(t, c, 1, 1, brokertest.Patience, time.Hour)[0].Partition]++
	}
	if len(to) != 3 || len(from) != 3 {
		t.Errorf("sent to %v, received from %v", to, from)
	}
}

// TestSubscriptionsOnly: nothing is kept for the queue itself, so a subscription alone makes room in a full one.
func TestSubscriptionsOnly(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs", 1, 1, "queue", "true", "subscriptions.only", "billing", "segment.bytes", "65536",
		"max.unsettled.bytes", "131072")
	ctx, cancel := c.Context()
	defer cancel()
	send := func() error {
		sent, err := c.Broker(1).SendMessages(ctx, "jobs", []api.Message{{Value: make([]byte, 16<<10)}})
		if err != nil {
			return err
		}
		return sent[0].Err
	}
	for n := 0; api.CodeOf(send()) != api.CodeStorageFull; n++ {
		if n > 100 {
			t.Fatal("nothing is kept for the first subscription")
		}
	}
	cl := newClient(t, c)
	if _, err := cl.Queue("jobs").Receive(ctx, 1, 0); !errors.Is(err, client.CodeInvalidRequest) {
		t.Errorf("receiving from the queue itself: %v", err)
	}
	if names, err := cl.Queue("jobs").Subscriptions(ctx); err != nil || len(names) != 1 || names[0] != "billing" {
		t.Errorf("messages are kept for %q: %v", names, err)
	}
	if err := cl.Subscription("jobs", "billing").Purge(ctx); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the queue takes messages again", send)
}

// TestShareGroupBeginsInAllPartitions: also in those that a fetch has no room for. Else a busy group would begin at a
// later end there, and miss messages.
func TestShareGroupBeginsInAllPartitions(t *testing.T) {
	t.Parallel()
	const partitions = 4
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs", partitions, 1, "queue", "true", "subscriptions.only", "billing")
	req := api.SharedRequest{Group: "billing", Max: 1, MaxBytes: 1 << 20}
	for p := range int32(partitions) {
		c.Produce("jobs", p, "kept")
		req.Partitions = append(req.Partitions, api.TopicPartition{Topic: "jobs", Partition: p})
	}
	ctx, cancel := c.Context()
	defer cancel()
	c.Eventually("all partitions serve as queues", func() error {
		_, err := c.Broker(1).CountMessages(ctx, api.QueueRef{Queue: "jobs", Subscription: "billing"})
		return err
	})
	if _, err := c.Broker(1).ReceiveShared(ctx, req); err != nil {
		t.Fatal(err)
	}
	if begun, err := c.Broker(1).SharePositions(ctx, "billing"); err != nil || len(begun) != partitions {
		t.Errorf("after a fetch of one message the group has begun in %+v: %v", begun, err)
	}
}

// TestShareGroupGetsWhatWasKeptForIt: it does not begin at the end of a queue that names it in subscriptions.only.
func TestShareGroupGetsWhatWasKeptForIt(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs", 1, 1, "queue", "true", "subscriptions.only", "audit, billing")
	c.Produce("jobs", 0, "kept")
	ctx, cancel := c.Context()
	defer cancel()
	c.Eventually("the group gets the message", func() error {
		got, err := c.Broker(1).ReceiveShared(ctx, api.SharedRequest{Group: "billing", Max: 1, MaxBytes: 1 << 20,
			Partitions: []api.TopicPartition{{Topic: "jobs"}}})
		if err == nil && (len(got.Partitions) == 0 || got.Partitions[0].Err != nil) {
			err = fmt.Errorf("it gets %+v", got)
		}
		return err
	})
}

// TestDuplicatesWithoutKey: messages with the same ID meet in one partition, whoever sends them.
func TestDuplicatesWithoutKey(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs", 3, 1, "queue", "true", "queue.dedup.ms", "3600000")
	ctx, cancel := c.Context()
	defer cancel()
	q := newClient(t, c).Queue("jobs")
	for i := range 20 {
		id := record.HeaderField{Key: record.DedupHeader, Value: fmt.Append(nil, i/2)}
		if err := q.Send(ctx, &client.Record{Headers: []client.Header{client.Header(id)}}); err != nil {
			t.Fatal(err)
		}
		sent, err := c.Broker(1).SendMessages(ctx, "jobs", []api.Message{{Headers: []record.HeaderField{id}}})
		if err != nil || sent[0].Err != nil {
			t.Fatal(err, sent)
		}
	}
	if got := receive(t, c, 1, 100, brokertest.Patience, time.Hour); len(got) != 10 {
		t.Errorf("%d messages with 10 IDs", len(got))
	}
}

// TestSendKeepsOrder: no message is stored behind a failed one with the same key. Other messages are stored.
func TestSendKeepsOrder(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs", 1, 1, "queue", "true", "max.message.bytes", "4096")
	ctx, cancel := c.Context()
	defer cancel()
	a, b, large := []byte("a"), []byte("b"), make([]byte, 5000)
	sent, err := c.Broker(1).SendMessages(ctx, "jobs",
		[]api.Message{{Key: a}, {Key: a, Value: large}, {Value: large}, {Key: b}, {Key: a}, {}})
	if err != nil {
		t.Fatal(err)
	}
	for i, stored := range []bool{true, false, false, true, false, true} {
		if (sent[i].Err == nil) != stored {
			t.Errorf("message %d: %v", i, sent[i].Err)
		}
	}
	if got := receive(t, c, 1, 10, brokertest.Patience, time.Hour); len(got) != 3 {
		t.Errorf("%d messages are stored", len(got))
	}
}

// TestRepliesAreNotCompacted: replies have no keys, so a compacted topic would refuse them all.
func TestRepliesAreNotCompacted(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	ctx, cancel := c.Context()
	defer cancel()
	alterBrokers(ctx, t, c, "log.cleanup.policy", "compact")
	cl := newClient(t, c)
	r, err := cl.NewRequester(ctx, "replies")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	p, err := cl.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Close(ctx) }()
	if err := p.Produce(ctx, &client.Record{Topic: "replies", Value: []byte("without a key")}); err != nil {
		t.Error(err)
	}
}
