package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// reader is a Consumer or a GroupConsumer.
type reader interface {
	Poll(ctx context.Context) ([]*client.Record, error)
}

// wantValues polls until exactly these values have come, in any order of partitions.
func wantValues(t *testing.T, from reader, want ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), brokertest.Patience)
	defer cancel()
	var got []string
	for len(got) < len(want) {
		rs, err := from.Poll(ctx)
		if err != nil && !client.IsRetriable(err) {
			t.Fatalf("after %q: %v", got, err)
		}
		for _, r := range rs {
			got = append(got, string(r.Value))
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Fatalf("read %q, want %q", got, want)
	}
}

// quickClient looks topics up often, so that tests need not wait for it.
func quickClient(t *testing.T, c *brokertest.Cluster) *client.Client {
	t.Helper()
	return newClient(t, c, client.WithMetadataMaxAge(50*time.Millisecond))
}

func member(t *testing.T, cl *client.Client, opts ...client.GroupOption) *client.GroupConsumer {
	t.Helper()
	g, err := cl.NewGroupConsumer("g", []string{"t"}, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { leave(t, g) })
	return g
}

func leave(t *testing.T, g *client.GroupConsumer) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), brokertest.Patience)
	defer cancel()
	if err := g.Close(ctx); err != nil {
		t.Errorf("closing the member: %v", err)
	}
}

// settled waits until the member knows where it begins in so many partitions.
func settled(c *brokertest.Cluster, g *client.GroupConsumer, partitions int32) {
	c.T.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	polled := make(chan error, 1)
	go func() {
		rs, err := g.Poll(ctx)
		if len(rs) > 0 {
			err = fmt.Errorf("read %q", rs[0].Value)
		}
		polled <- err
	}()
	c.Eventually("the member has found its place", func() error {
		for p := range partitions {
			if _, ok := g.Position(client.TopicPartition{Topic: "t", Partition: p}); !ok {
				return fmt.Errorf("not in partition %d", p)
			}
		}
		return nil
	})
	cancel()
	if err := <-polled; err != context.Canceled {
		c.T.Fatalf("poll: %v", err)
	}
}

func values(from, to int) []string {
	var out []string
	for i := from; i < to; i++ {
		out = append(out, fmt.Sprint("v", i))
	}
	return out
}

func oneBroker(t *testing.T) *brokertest.Cluster {
	t.Helper()
	return brokertest.Start(t,
		brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) { cfg.OffsetsPartitions = 1 }})
}

func remake(c *brokertest.Cluster, cl *client.Client) {
	c.T.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	if err := cl.Admin().DeleteTopic(ctx, "t"); err != nil {
		c.T.Fatal(err)
	}
	c.CreateTopic("t", 1, 1)
}

// A group that had read ten records of a topic reads all of the topic that has its name now.
func TestGroupReadsARecreatedTopicFromItsBeginning(t *testing.T) {
	t.Parallel()
	c := oneBroker(t)
	c.CreateTopic("t", 1, 1)
	cl := quickClient(t, c)
	c.Produce("t", 0, values(0, 10)...)
	g := member(t, cl)
	wantValues(t, g, values(0, 10)...)
	leave(t, g)
	remake(c, cl)
	c.Produce("t", 0, values(10, 35)...)
	wantValues(t, member(t, cl, client.WithStart(client.Latest())), values(10, 35)...)
}

// The same for readers that run all the while, whatever they commit of what they had read before.
func TestRunningReadersNoticeARecreatedTopic(t *testing.T) {
	t.Parallel()
	c := oneBroker(t)
	c.CreateTopic("t", 1, 1)
	cl := quickClient(t, c)
	alone := newConsumer(t, cl)
	ctx, cancel := c.Context()
	defer cancel()
	if err := alone.AssignTopic(ctx, "t", client.Earliest()); err != nil {
		t.Fatal(err)
	}
	g := member(t, cl, client.WithAutoCommit(0), client.WithStart(client.Latest()))
	settled(c, g, 1)
	c.Produce("t", 0, values(0, 10)...)
	wantValues(t, alone, values(0, 10)...)
	old, err := g.Poll(ctx)
	for err == nil && old[len(old)-1].Offset < 9 {
		old, err = g.Poll(ctx)
	}
	if err != nil {
		t.Fatal(err)
	}
	remake(c, cl)
	c.Produce("t", 0, values(10, 35)...)
	wantValues(t, alone, values(10, 35)...)
	if err := g.CommitRecords(ctx, old...); err != nil {
		t.Errorf("committing what was read before: %v", err)
	}
	if at, err := g.Committed(ctx, client.TopicPartition{Topic: "t"}); err != nil ||
		at[client.TopicPartition{Topic: "t"}].Offset != -1 {
		t.Errorf("the commit counts for the topic made anew: %v %v", at, err)
	}
	wantValues(t, g, values(10, 35)...)
}

// A consumer begins where it is told to, also if its client still knows an earlier topic of that name.
func TestConsumerBeginsInARecreatedTopic(t *testing.T) {
	t.Parallel()
	c := oneBroker(t)
	c.CreateTopic("t", 1, 1)
	ctx, cancel := c.Context()
	defer cancel()
	clients := map[client.Position]*client.Client{client.AtOffset(8): newClient(t, c), client.FromEnd(2): newClient(t, c)}
	for _, cl := range clients {
		if _, err := cl.Partitions(ctx, "t"); err != nil {
			t.Fatal(err)
		}
	}
	remake(c, newClient(t, c))
	c.Produce("t", 0, values(0, 10)...)
	for start, cl := range clients {
		k := newConsumer(t, cl)
		if err := k.AssignTopic(ctx, "t", start); err != nil {
			t.Fatal(err)
		}
		wantValues(t, k, values(8, 10)...)
	}
}

// The topic is made anew after a consumer has looked up where to begin, and before it fetches.
func TestTopicIsRecreatedAfterTheLookup(t *testing.T) {
	t.Parallel()
	c := oneBroker(t)
	c.CreateTopic("t", 1, 1)
	c.Produce("t", 0, values(0, 10)...)
	ctx, cancel := c.Context()
	defer cancel()
	answered, remade := make(chan struct{}), make(chan struct{})
	var once sync.Once
	slow := func(call context.Context, method string, req, reply any, cc *grpc.ClientConn, next grpc.UnaryInvoker,
		opts ...grpc.CallOption) error {
		err := next(call, method, req, reply, cc, opts...)
		if r, ok := reply.(*pb.ListOffsetsResponse); ok && err == nil && r.GetOffsets()[0].GetError() == nil {
			once.Do(func() { close(answered) })
			select {
			case <-remade:
			case <-ctx.Done():
			}
		}
		return err
	}
	k := newConsumer(t, newClient(t, c, client.WithDialOptions(grpc.WithChainUnaryInterceptor(slow))))
	if err := k.AssignTopic(ctx, "t", client.Latest()); err != nil {
		t.Fatal(err)
	}
	select {
	case <-answered:
	case <-ctx.Done():
		t.Fatal("the consumer has looked nothing up")
	}
	remake(c, newClient(t, c))
	c.Produce("t", 0, values(10, 35)...)
	close(remade)
	wantValues(t, k, values(10, 35)...)
}

// A topic that goes does not keep a member from committing what it has read of others.
func TestCommitBesideADeletedTopic(t *testing.T) {
	t.Parallel()
	c := oneBroker(t)
	c.CreateTopic("t", 1, 1)
	c.CreateTopic("u", 1, 1)
	c.Produce("t", 0, "one")
	c.Produce("u", 0, "two")
	cl := quickClient(t, c)
	g, err := cl.NewGroupConsumer("g", []string{"t", "u"}, client.WithAutoCommit(0))
	if err != nil {
		t.Fatal(err)
	}
	defer leave(t, g)
	wantValues(t, g, "one", "two")
	ctx, cancel := c.Context()
	defer cancel()
	if err := cl.Admin().DeleteTopic(ctx, "t"); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the rest is committed", func() error { // it may be told to join again first
		committing, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		go func() { _, _ = g.Poll(committing) }()
		if err := g.Commit(committing); err != nil {
			return err
		}
		at, err := g.Committed(ctx)
		if err != nil || len(at) != 1 || at[client.TopicPartition{Topic: "u"}].Offset != 1 {
			return fmt.Errorf("committed: %v %w", at, err)
		}
		return nil
	})
}

// A producer that had written to a topic goes on in the one that has its name now.
func TestProducerGoesOnInARecreatedTopic(t *testing.T) {
	t.Parallel()
	c := oneBroker(t)
	c.CreateTopic("t", 1, 1)
	cl := quickClient(t, c)
	p, err := cl.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := c.Context()
	defer cancel()
	produce := func(values []string) {
		t.Helper()
		for _, v := range values {
			if err := p.Produce(ctx, &client.Record{Topic: "t", Value: []byte(v)}); err != nil {
				t.Fatalf("%s: %v", v, err)
			}
		}
		if _, err := p.Append(ctx, "t", 0, []*client.Record{{Value: []byte("appended")}}); err != nil {
			t.Fatalf("append: %v", err)
		}
	}
	produce(values(0, 10))
	remake(c, cl)
	produce(values(10, 15))
	if err := p.Close(ctx); err != nil {
		t.Fatal(err)
	}
	k := newConsumer(t, cl)
	if err := k.AssignTopic(ctx, "t", client.Earliest()); err != nil {
		t.Fatal(err)
	}
	wantValues(t, k, append(values(10, 15), "appended")...)
}

// Where records were deleted that a group had not read yet, it goes on at the oldest that is left, also if it would
// begin at the end without a position.
func TestGroupBehindTheLogStart(t *testing.T) {
	t.Parallel()
	c := oneBroker(t)
	c.CreateTopic("t", 1, 1)
	cl := quickClient(t, c)
	c.Produce("t", 0, values(0, 3)...)
	g := member(t, cl)
	wantValues(t, g, values(0, 3)...)
	leave(t, g)
	c.Produce("t", 0, values(3, 20)...)
	ctx, cancel := c.Context()
	defer cancel()
	if _, err := cl.Admin().DeleteRecords(ctx, client.TopicPartition{Topic: "t"}, 10); err != nil {
		t.Fatal(err)
	}
	wantValues(t, member(t, cl, client.WithStart(client.Latest())), values(10, 20)...)
}

// Partitions that a topic gets while it is read are read from their beginning, whoever reads, and from wherever on.
func TestAddedPartitionsAreReadFromTheirBeginning(t *testing.T) {
	t.Parallel()
	c := oneBroker(t)
	c.CreateTopic("t", 1, 1)
	c.Produce("t", 0, "before")
	ctx, cancel := c.Context()
	defer cancel()
	cl := quickClient(t, c)
	alone := newConsumer(t, cl)
	if err := alone.AssignTopic(ctx, "t", client.Latest()); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the consumer has found its place", func() error {
		if _, ok := alone.Position(client.TopicPartition{Topic: "t"}); !ok {
			return fmt.Errorf("it has not")
		}
		return nil
	})
	g := member(t, cl, client.WithStart(client.Latest()))
	settled(c, g, 1)
	leave(t, g) // so that nobody has the new partitions before there is something in them
	if _, err := cl.Admin().CreatePartitions(ctx, "t", 3); err != nil {
		t.Fatal(err)
	}
	c.Produce("t", 1, "one")
	c.Produce("t", 2, "two")
	wantValues(t, alone, "one", "two")
	wantValues(t, member(t, cl, client.WithStart(client.Latest())), "one", "two")
}

// A member that begins at the end has a position from then on: what is written while it is away is not missed.
func TestBeginningAtTheEndIsAPosition(t *testing.T) {
	t.Parallel()
	c := oneBroker(t)
	c.CreateTopic("t", 1, 1)
	c.Produce("t", 0, "before")
	cl := quickClient(t, c)
	g := member(t, cl, client.WithStart(client.Latest()))
	settled(c, g, 1)
	leave(t, g)
	c.Produce("t", 0, "meanwhile")
	wantValues(t, member(t, cl, client.WithStart(client.Latest())), "meanwhile")
}
