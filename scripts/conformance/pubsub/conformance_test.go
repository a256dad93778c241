// Package conformance drives a cluster that loses brokers with Google's clients for Pub/Sub: those for Go, Python and
// Java. It is a module of its own, so that nobody else needs them.
package conformance

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/api/option"

	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// patience bounds each test.
const patience = 2 * time.Minute

const project = "conformance"

// cluster is three brokers.
type cluster struct{ procs *procs.Cluster }

// start runs a cluster whose clients know only the first broker.
func start(t *testing.T) *cluster { return startCluster(t, false) }

// startCluster runs a cluster, and sets the one variable that clients need.
func startCluster(t *testing.T, balanced bool) *cluster {
	binary := cmp.Or(os.Getenv("FLOTILLA_BINARY"), "../../../bin/flotilla")
	if _, err := os.Stat(binary); err != nil {
		t.Fatalf("%v: 'make build' makes the binary", err)
	}
	addrs := []string{ports.For(t), ports.For(t), ports.For(t)}
	c, err := procs.NewCluster(procs.Config{Binary: binary, Brokers: 3, Wrap: func(i int, argv []string) []string {
		return append(argv, "--pubsub-addr", addrs[i])
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := c.StartAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	addr := addrs[0]
	if balanced {
		b, err := procs.NewBalancer(addrs)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(b.Close)
		addr = b.Addr()
	}
	t.Setenv("PUBSUB_EMULATOR_HOST", addr)
	return &cluster{c}
}

func TestClients(t *testing.T) { testClients(t, start(t)) }

// TestClientsBalanced sends each connection to the next broker, so acks reach other brokers than their streams.
func TestClientsBalanced(t *testing.T) { testClients(t, startCluster(t, true)) }

func testClients(t *testing.T, c *cluster) {
	t.Run("go", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		client, err := pubsub.NewClient(ctx, project, option.WithGRPCConnectionPool(4))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		g := &goClient{c, client}
		t.Run("backlog", func(t *testing.T) { g.backlog(ctx, t) })
		t.Run("empty pull", func(t *testing.T) { g.emptyPull(ctx, t) })
		t.Run("brokers are killed", func(t *testing.T) { g.kills(ctx, t) })
		t.Run("exactly once in order", func(t *testing.T) { g.onceInOrder(ctx, t) })
		t.Run("push", func(t *testing.T) { g.push(ctx, t) })
	})
	t.Run("rest", restMethods)
	t.Run("python", func(t *testing.T) {
		python := filepath.Join(os.Getenv("CONFORMANCE_PUBSUB_PYTHON"), "bin", "python")
		runClient(t, python, python, "client.py")
	})
	t.Run("java", func(t *testing.T) {
		jars := os.Getenv("CONFORMANCE_PUBSUB_JAVA")
		runClient(t, jars, "java", "-cp", filepath.Join(jars, "*"), "Client.java")
	})
}

// goClient is Google's client for Go.
type goClient struct {
	cluster *cluster
	*pubsub.Client
}

func (g *goClient) topic(ctx context.Context, t *testing.T, name string) *pubsub.Publisher {
	t.Helper()
	_, err := g.TopicAdminClient.CreateTopic(ctx, &pb.Topic{Name: "projects/" + project + "/topics/" + name})
	if err != nil {
		t.Fatal(err)
	}
	p := g.Publisher(name)
	t.Cleanup(p.Stop)
	return p
}

// subscribe makes a subscription. Only the settings need to be given.
func (g *goClient) subscribe(
	ctx context.Context, t *testing.T, topic, name string, s *pb.Subscription,
) *pubsub.Subscriber {
	t.Helper()
	s.Name, s.Topic = "projects/"+project+"/subscriptions/"+name, "projects/"+project+"/topics/"+topic
	if _, err := g.SubscriptionAdminClient.CreateSubscription(ctx, s); err != nil {
		t.Fatal(err)
	}
	return g.Subscriber(name)
}

// kills: two brokers are killed, one after the other, while messages go to two subscriptions. Each gets all of them.
// The one with exactly-once delivery gets none again after the client was told that the acknowledgement counts.
func (g *goClient) kills(ctx context.Context, t *testing.T) {
	const total = 3000
	topic := g.topic(ctx, t, "kills")
	plain := g.subscribe(ctx, t, "kills", "plain", &pb.Subscription{})
	once := g.subscribe(ctx, t, "kills", "once", &pb.Subscription{EnableExactlyOnceDelivery: true})
	var sent sync.WaitGroup
	sent.Go(func() {
		for i := range total {
			r := topic.Publish(ctx, &pubsub.Message{Data: fmt.Append(nil, i)})
			if victim := map[int]int{total / 3: 1, total * 2 / 3: 2}[i]; victim > 0 {
				g.cluster.procs.Kill(victim)
				if err := g.cluster.procs.Start(ctx, victim); err != nil {
					t.Error(err)
				}
			}
			if i%100 == 99 { // so that the kills are in the middle of it
				if _, err := r.Get(ctx); err != nil {
					t.Error(err)
				}
			}
		}
	})
	var both sync.WaitGroup
	for _, sub := range []*pubsub.Subscriber{plain, once} {
		both.Go(func() {
			exactly := sub == once
			sub.ReceiveSettings.MaxDurationPerAckExtension = 10 * time.Second // for the messages of a killed stream
			ctx, done := context.WithCancel(ctx)
			defer done()
			var mu sync.Mutex
			got, acked, again := map[string]bool{}, map[string]bool{}, 0
			err := sub.Receive(ctx, func(ctx context.Context, m *pubsub.Message) {
				mu.Lock()
				if acked[m.ID] && exactly {
					t.Errorf("%s came again after its acknowledgement", m.Data)
				}
				mu.Unlock()
				status, err := m.AckWithResult().Get(ctx)
				mu.Lock()
				defer mu.Unlock()
				if acked[m.ID] {
					again++
				}
				// An ack that fails may still have counted, if its broker was killed before it responded.
				acked[m.ID] = acked[m.ID] || err == nil && status == pubsub.AcknowledgeStatusSuccess
				if got[string(m.Data)] = true; len(got) == total {
					done()
				}
			})
			if err != nil || len(got) != total {
				t.Errorf("exactly once: %t: %d of %d messages, %v", exactly, len(got), total, err)
			}
			t.Logf("exactly once: %t: %d messages, %d of them again", exactly, len(got), again)
		})
	}
	both.Wait()
	sent.Wait()
}

// onceInOrder: the client gets acknowledgements through that it does not wait for, although they may overtake one
// another. Each message comes once, in the order of its key.
func (g *goClient) onceInOrder(ctx context.Context, t *testing.T) {
	const total, keys = 3000, 5
	topic := g.topic(ctx, t, "ordered")
	topic.EnableMessageOrdering = true
	sub := g.subscribe(ctx, t, "ordered", "ordered",
		&pb.Subscription{EnableExactlyOnceDelivery: true, EnableMessageOrdering: true})
	for i := range total {
		topic.Publish(ctx, &pubsub.Message{OrderingKey: fmt.Sprint(i % keys), Data: fmt.Append(nil, i/keys)})
	}
	receiving, done := context.WithCancel(ctx)
	defer done()
	var mu sync.Mutex
	next, confirmed := map[string]int{}, 0
	var acks sync.WaitGroup
	err := sub.Receive(receiving, func(_ context.Context, m *pubsub.Message) {
		mu.Lock()
		defer mu.Unlock()
		if want := fmt.Sprint(next[m.OrderingKey]); string(m.Data) != want {
			t.Errorf("key %s: message %s instead of %s", m.OrderingKey, m.Data, want)
		}
		next[m.OrderingKey]++
		result := m.AckWithResult()
		acks.Go(func() {
			if _, err := result.Get(ctx); err != nil {
				t.Errorf("key %s, message %s: %v", m.OrderingKey, m.Data, err)
			}
			mu.Lock()
			defer mu.Unlock()
			if confirmed++; confirmed == total {
				done()
			}
		})
	})
	acks.Wait()
	if err != nil || confirmed != total {
		t.Errorf("%d of %d acknowledgements, %v", confirmed, total, err)
	}
}

// push: an endpoint gets all messages by HTTP.
func (g *goClient) push(ctx context.Context, t *testing.T) {
	const total = 100
	var mu sync.Mutex
	got, all := map[string]bool{}, make(chan struct{})
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var m struct{ Message struct{ Data []byte } }
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		before := len(got)
		if got[string(m.Message.Data)] = true; len(got) == total && before < total {
			close(all)
		}
	}))
	defer endpoint.Close()
	topic := g.topic(ctx, t, "pushed")
	g.subscribe(ctx, t, "pushed", "pushing", &pb.Subscription{PushConfig: &pb.PushConfig{PushEndpoint: endpoint.URL}})
	for i := range total {
		topic.Publish(ctx, &pubsub.Message{Data: fmt.Append(nil, i)})
	}
	select {
	case <-all:
	case <-ctx.Done():
		t.Errorf("%d of %d messages", len(got), total)
	}
}

// runClient runs a program in another language, if 'make conformance-pubsub' has found what it needs.
func runClient(t *testing.T, needs string, argv ...string) {
	if _, err := os.Stat(needs); err != nil {
		t.Skip("what this client needs is not there: 'make conformance-pubsub' fetches it, where its language is installed")
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), "PYTHONDONTWRITEBYTECODE=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", argv, err, out)
	}
	t.Logf("%s", out)
}
