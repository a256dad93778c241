package e2e

import (
	"context"
	"errors"
	"path"
	"testing"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/partition/transport"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/scripts/ports"
)

// echoingPeers remember their calls, to make them again.
type echoingPeers struct {
	calls.Peers
	echoes []func() error
}

func (p *echoingPeers) Call(ctx context.Context, to raft.ServerAddress, m transport.Method, b []byte) ([]byte, error) {
	p.echoes = append(p.echoes, func() error {
		_, err := p.Peers.Call(context.WithoutCancel(ctx), to, m, b)
		return err
	})
	return p.Peers.Call(ctx, to, m, b)
}

// TestLatePurgeEndsNothing: a broker's first attempt reaches the leader when its second one has succeeded, and the
// client has sent a new message.
func TestLatePurgeEndsNothing(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs", 1, 1, "queue", "true")
	ctx, cancel := c.Context()
	defer cancel()
	b, jobs := c.Broker(1), api.QueueRef{Queue: "jobs"}
	for name, empty := range map[string]func(api.Queues) error{
		"purge": func(q api.Queues) error { return q.PurgeQueue(ctx, jobs) },
		"seek":  func(q api.Queues) error { return q.SeekQueue(ctx, jobs, api.QueuePosition{Kind: api.PositionLatest}) },
	} {
		c.Produce("jobs", 0, "old", "old")
		var peers echoingPeers
		wrap := func(real calls.Peers) calls.Peers { peers.Peers = real; return &peers }
		if err := inside(b).QueuesBy(wrap, empty); err != nil {
			t.Fatal(err)
		}
		c.Produce("jobs", 0, "new")
		for _, echo := range peers.echoes {
			if err := echo(); err != nil {
				t.Fatal(err)
			}
		}
		if counts, err := b.CountMessages(ctx, jobs); err != nil || counts.Ready != 1 {
			t.Errorf("%d messages are left after a %s, and one was sent since: %v", counts.Ready, name, err)
		}
	}
}

// TestLateDropBringsNothingBack: as above, when the subscription has begun anew and has settled all messages.
func TestLateDropBringsNothingBack(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("jobs", 1, 1, "queue", "true")
	c.Produce("jobs", 0, "old", "old")
	ctx, cancel := c.Context()
	defer cancel()
	b, audit := c.Broker(1), api.QueueRef{Queue: "jobs", Subscription: "audit"}
	start := api.SharePosition{TopicPartition: api.TopicPartition{Topic: "jobs"}}
	for name, reset := range map[string]func(api.Queues) error{
		"drop": func(q api.Queues) error { return q.DropSubscription(ctx, audit) },
		"seek": func(q api.Queues) error { return q.(api.ShareGroups).SeekShareGroup(ctx, "audit", start) },
	} {
		var peers echoingPeers
		err := inside(b).QueuesBy(func(real calls.Peers) calls.Peers { peers.Peers = real; return &peers }, reset)
		err = errors.Join(err, b.PurgeQueue(ctx, audit))
		for _, echo := range peers.echoes {
			err = errors.Join(err, echo())
		}
		if counts, e := b.CountMessages(ctx, audit); err != nil || e != nil || counts.Ready != 0 {
			t.Errorf("%d messages are back after a late %s: %v, %v", counts.Ready, name, err, e)
		}
	}
}

// TestLatePurgeFindsAnotherLeader: the leader that has carried out the purge is gone when an attempt arrives late, and
// with it the memory of the call.
func TestLatePurgeFindsAnotherLeader(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("jobs", 1, 1, "queue", "true")
	ctx, cancel := c.Context()
	defer cancel()
	leader, jobs := c.Leader("jobs", 0), api.QueueRef{Queue: "jobs"}
	b := c.Broker(leader%3 + 1)
	var peers echoingPeers
	c.Eventually("the queue is purged", func() error {
		return inside(b).QueuesBy(func(real calls.Peers) calls.Peers { peers.Peers = real; return &peers },
			func(q api.Queues) error { return q.PurgeQueue(ctx, jobs) })
	})
	c.Crash(leader)
	c.Restart(leader)
	c.Produce("jobs", 0, "new")
	ready := func() (n int64) {
		c.Eventually("the leader answers", func() error {
			counts, err := b.CountMessages(ctx, jobs)
			n = counts.Ready
			return err
		})
		return n
	}
	ready() // the echoes will reach it
	for _, echo := range peers.echoes {
		_ = echo() // nobody waits for the answer
	}
	if n := ready(); n != 1 {
		t.Errorf("%d messages are left, and one was sent after the purge", n)
	}
}

var errAnswerLost = status.Error(codes.Unavailable, "the connection is lost")

// lossyClient returns a client that does not get the answer to its first call of a method. again makes that call once
// more, as if it had been held up on its way.
func lossyClient(t *testing.T, c *brokertest.Cluster, method string) (_ *client.Client, again func()) {
	t.Helper()
	var first func()
	lose := func(ctx context.Context, name string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker,
		opts ...grpc.CallOption,
	) error {
		err := invoke(ctx, name, req, reply, cc, opts...)
		if name != method || first != nil || err != nil {
			return err
		}
		first = func() { _ = invoke(t.Context(), name, req, reply, cc) }
		return errAnswerLost
	}
	// The first address refuses connections: an attempt that was never sent is no reason to give up.
	cl, err := client.New([]string{ports.For(t), c.Broker(1).GRPCAddr()}, client.WithRequestTimeout(brokertest.Patience),
		client.WithDialOptions(grpc.WithChainUnaryInterceptor(lose)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() })
	return cl, func() { first() }
}

// TestClientDoesNotRepeatDeletions: success would say that what is sent from now on is safe.
func TestClientDoesNotRepeatDeletions(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: beforePurgeIDs})
	ctx, cancel := c.Context()
	defer cancel()
	for method, call := range map[string]func(*client.Client, string) error{
		pb.Queues_Purge_FullMethodName: func(cl *client.Client, topic string) error { return cl.Queue(topic).Purge(ctx) },
		pb.Queues_DropSubscription_FullMethodName: func(cl *client.Client, topic string) error {
			return cl.Subscription(topic, "audit").Drop(ctx)
		},
		pb.Admin_DeleteTopic_FullMethodName: func(cl *client.Client, topic string) error {
			return cl.Admin().DeleteTopic(ctx, topic)
		},
	} {
		topic := path.Base(method)
		c.CreateTopic(topic, 1, 1, "queue", "true")
		cl, _ := lossyClient(t, c, method)
		if err := call(cl, topic); !errors.Is(err, errAnswerLost) || !errors.Is(err, client.ErrOutcomeUnknown) ||
			client.IsRetriable(err) {
			t.Errorf("%s without an answer: %v", method, err)
		}
	}
}

// TestLateDeletionSparesNewRecords: a client's first attempt reaches a broker when its second one has succeeded.
func TestLateDeletionSparesNewRecords(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("events", 1, 1)
	c.Produce("events", 0, "old")
	cl, again := lossyClient(t, c, pb.Log_DeleteRecords_FullMethodName)
	if _, err := cl.Admin().DeleteRecords(t.Context(), client.TopicPartition{Topic: "events"}, -1); err != nil {
		t.Fatal(err)
	}
	c.Produce("events", 0, "new")
	again()
	if p := c.Describe("events").Partitions[0]; p.LogStartOffset != 1 {
		t.Errorf("the log starts at %d, and the record at 1 was produced after the deletion", p.LogStartOffset)
	}
}
