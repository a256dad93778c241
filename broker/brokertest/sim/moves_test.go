package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// The backlog is so few entries that one request of raft holds them. At the throttle it takes 10 s.
const (
	backlogBatches, backlogBatchBytes = 20, 512 << 10
	backlogThrottle                   = 1 << 20
)

// moving is a cluster with one partition, whose leadership moves to a broker that must catch up first.
type moving struct {
	*testing.T
	c     *Cluster
	admin *client.Admin
	tp    api.TopicPartition
}

func TestClientsDoNotWaitForABrokerThatReturns(t *testing.T) {
	withMoving(t, 3, func(m moving) {
		preferred := m.leader()
		m.must(preferred.Stop(time.Minute))
		m.storeBacklog()
		m.must(preferred.Start())
		m.followTo(preferred)
	})
}

func TestClientsDoNotWaitForANewReplica(t *testing.T) {
	withMoving(t, 1, func(m moving) {
		m.storeBacklog()
		to := m.c.Nodes[int(m.leader().ID)%len(m.c.Nodes)]
		errs, err := m.admin.Reassign(m.Context(), []client.PartitionTarget{
			{TopicPartition: client.TopicPartition{Topic: m.tp.Topic}, Replicas: []int32{int32(to.ID)}}})
		m.must(errors.Join(append(errs, err)...))
		m.followTo(to)
	})
}

func TestGracefulStopTransfersOneLeadershipAtATime(t *testing.T) {
	withMoving(t, 3, func(m moving) {
		const partitions = 12
		_, err := m.admin.CreateTopic(m.Context(), client.TopicSpec{Name: "many", Partitions: partitions})
		m.must(err)
		time.Sleep(10 * second)
		stopped := make(chan error, 1)
		b := m.c.Nodes[0].Up()
		go func() { stopped <- m.c.Nodes[0].Stop(time.Minute) }()
		most := 0
		for range 500 {
			time.Sleep(milli / 2)
			electing := 0
			for p := range int32(partitions) {
				if s, open := b.LocalReplica(api.TopicPartition{Topic: "many", Partition: p}); open && s.Leader == "" &&
					s.State != raft.Shutdown {
					electing++
				}
			}
			most = max(most, electing)
		}
		m.must(<-stopped)
		if most < 1 || most > 2 { // a transfer ends with the vote, a moment before the new leader is known
			m.Errorf("%d partitions were without a leader at the same time", most)
		}
	})
}

func withMoving(t *testing.T, replicas int32, test func(moving)) {
	// Two collections empty the pools, whose channels must not leave the bubble.
	defer runtime.GC()
	defer runtime.GC()
	synctest.Test(t, func(t *testing.T) {
		m := moving{T: t, c: NewCluster(rand.New(rand.NewPCG(1, 1)), 3, 3, hclog.NewNullLogger()),
			tp: api.TopicPartition{Topic: "moving"}}
		m.c.StartWithin = time.Minute
		m.c.Tune = func(cfg *broker.Config) { cfg.CatchUpBytesPerSecond = backlogThrottle }
		defer m.stop()
		for _, n := range m.c.Nodes {
			n.Disk().SetSlow(1, 2)
			m.must(n.Start())
		}
		for _, n := range m.c.Nodes {
			m.must(n.Await(time.Minute))
		}
		c, err := m.c.Client("10.0.1.1")
		m.must(err)
		defer c.Close()
		m.admin = c.Admin()
		_, err = m.admin.CreateTopic(t.Context(), client.TopicSpec{Name: m.tp.Topic, Partitions: 1,
			ReplicationFactor: replicas})
		m.must(err)
		time.Sleep(10 * second) // the preferred leader takes over
		test(m)
	})
}

// stop lets the cluster come to rest first, because raft never answers what is under way when it shuts down.
func (m moving) stop() {
	time.Sleep(10 * second)
	var killing sync.WaitGroup
	for _, n := range m.c.Nodes {
		killing.Go(func() { n.Kill(true) })
	}
	killing.Wait()
	time.Sleep(2 * time.Minute)
}

func (m moving) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m moving) leader() *Node {
	for _, n := range m.c.Nodes {
		if b := n.Up(); b != nil {
			if s, _ := b.LocalReplica(m.tp); s.Ready {
				return n
			}
		}
	}
	m.Fatal("the partition has no leader")
	return nil
}

func (m moving) appendAt(ctx context.Context, b *broker.Broker, bytes int) error {
	result := make(chan error, 1)
	b.AppendAsync(ctx, api.AppendRequest{TopicPartition: m.tp, Batch: recordtest.Batch(1, bytes)},
		func(_ api.AppendResult, err error) { result <- err })
	return <-result
}

func (m moving) storeBacklog() {
	time.Sleep(second) // a new leader begins to serve
	for range backlogBatches {
		m.must(m.appendAt(m.Context(), m.leader().Up(), backlogBatchBytes))
	}
	time.Sleep(5 * second) // the entries are no longer live traffic
}

// followTo produces and consumes until another broker serves both. Each refusal must name that broker, it must serve at
// once, and no append may take long. Otherwise a Kafka client would pause.
func (m moving) followTo(to *Node) {
	ctx, cancel := context.WithTimeout(m.Context(), time.Minute)
	defer cancel()
	from, began := m.leader().Up(), time.Now()
	produce := func(b *broker.Broker) error {
		sent := time.Now()
		err := m.appendAt(ctx, b, 10)
		if took := time.Since(sent); took > 100*milli {
			m.Errorf("an append took %s", took)
		}
		return err
	}
	var refusal error
	for next := record.Offset(backlogBatches); refusal == nil; {
		refusal = produce(from)
		if refusal == nil {
			next++
			refusal = m.awaitRecords(ctx, from, next)
		}
	}
	if e, ok := errors.AsType[*api.Error](refusal); !ok || e.Leader == nil || e.Leader.ID != to.ID {
		m.Fatalf("the refusal does not name broker %d: %v", to.ID, refusal)
	}
	m.must(produce(to.Up()))
	if took := time.Since(began); took < backlogBatches*backlogBatchBytes/backlogThrottle*second*7/10 {
		m.Errorf("the backlog was copied in %s, which exceeds the throttle", took)
	}
}

func (m moving) awaitRecords(ctx context.Context, b *broker.Broker, from record.Offset) error {
	results, err := b.Fetch(ctx, api.FetchRequest{MaxWait: 500 * milli,
		Partitions: []api.FetchPartition{{TopicPartition: m.tp, Offset: from}}})
	m.must(err)
	return results[0].Err
}
