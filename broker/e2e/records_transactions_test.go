package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

func transactional(t *testing.T, cl *client.Client, id string, opts ...client.ProducerOption) *client.Producer {
	t.Helper()
	p, err := cl.NewProducer(append(opts, client.WithTransactionalID(id))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // at once, as the brokers may be gone
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = p.Close(ctx)
	})
	return p
}

// begin begins a transaction and writes to it.
func begin(ctx context.Context, t *testing.T, p *client.Producer, topic, value string) *client.Transaction {
	t.Helper()
	tx, err := tryBegin(ctx, p, topic, value)
	if err != nil {
		t.Fatal(err)
	}
	return tx
}

func tryBegin(ctx context.Context, p *client.Producer, topic, value string) (*client.Transaction, error) {
	tx, err := p.BeginTransaction(ctx)
	if err == nil {
		err = p.Produce(ctx, &client.Record{Topic: topic, Value: []byte(value)})
	}
	return tx, err
}

// TestClientCopies is TestKafkaCopies with the Go client.
func TestClientCopies(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("in", 3, 3)
	c.CreateTopic("out", 3, 3)
	cl := newClient(t, c)
	copies(t, c, "in", "out", func(ctx context.Context, id string, commits *atomic.Int64) {
		copyNatively(ctx, t, cl, id, commits)
	})
}

func copyNatively(ctx context.Context, t *testing.T, cl *client.Client, id string, commits *atomic.Int64) {
	producer := transactional(t, cl, id)
	group, err := cl.NewGroupConsumer("copiers", []string{"in"}, client.WithAutoCommit(0), client.WithMaxPollRecords(100))
	if err != nil {
		t.Error(err)
		return
	}
	defer group.Close(context.Background())
	for n := 1; ctx.Err() == nil; n++ {
		records, err := group.Poll(ctx)
		if err != nil || len(records) == 0 {
			continue
		}
		tx, err := producer.BeginTransaction(ctx)
		if err != nil {
			if ctx.Err() == nil {
				t.Errorf("%s: begin: %v", id, err)
			}
			return
		}
		for _, r := range records {
			producer.ProduceAsync(ctx, &client.Record{Topic: "out", Key: r.Key, Value: r.Value}, nil)
		}
		err = tx.CommitOffsets(ctx, group, nil)
		if err == nil && n%4 != 0 {
			if err = tx.Commit(ctx); err == nil {
				commits.Add(1)
				continue
			}
		}
		t.Logf("%s: transaction %d is aborted: %v, %v, %v", id, n, err, tx.Abort(ctx), group.Rewind(ctx))
	}
}

// TestTransactionTimesOut: what a program leaves open holds up nobody for longer than its timeout. If it is there after
// all, it learns so and goes on.
func TestTransactionTimesOut(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	cl := newClient(t, c)
	for timeout := 300 * time.Millisecond; ; timeout *= 2 { // until it is long enough for this machine
		if err := timeOut(t, c, cl, timeout); err == nil {
			return
		} else if timeout > 10*time.Second {
			t.Fatal(err)
		}
	}
}

// timeOut returns the error of what fails if the timeout is too short for what has to be done within it.
func timeOut(t *testing.T, c *brokertest.Cluster, cl *client.Client, timeout time.Duration) error {
	ctx, cancel := c.Context()
	defer cancel()
	p := transactional(t, cl, "slow", client.WithTransactionTimeout(timeout))
	tx, err := tryBegin(ctx, p, "t", "late")
	if err != nil {
		return fmt.Errorf("a transaction that begins: %w", err)
	}
	c.Eventually("the transaction is aborted", func() error { return inState(ctx, cl, "slow", "CompleteAbort") })
	if err := tx.Commit(ctx); !errors.Is(err, client.CodeInvalidTransactionState) {
		t.Errorf("commit: %v", err)
	}
	if err := tx.Abort(ctx); err != nil {
		t.Errorf("abort: %v", err)
	}
	if tx, err = tryBegin(ctx, p, "t", "in time"); err == nil {
		err = tx.Commit(ctx)
	}
	if err != nil {
		return fmt.Errorf("the next transaction: %w", err)
	}
	return nil
}

func inState(ctx context.Context, cl *client.Client, id, want string) error {
	d, err := cl.Admin().DescribeTransaction(ctx, id)
	if err == nil && d.State != want {
		err = fmt.Errorf("%s is %s", id, d.State)
	}
	return err
}

// TestNewProducerFencesTheOld, and ends what that has left open.
func TestNewProducerFencesTheOld(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	tx := begin(ctx, t, transactional(t, cl, "x"), "t", "old")
	if err := begin(ctx, t, transactional(t, cl, "x"), "t", "new").Commit(ctx); err != nil {
		t.Errorf("the new producer: %v", err)
	}
	if err := tx.Commit(ctx); !errors.Is(err, client.CodeProducerFenced) {
		t.Errorf("the old one commits: %v", err)
	}
	if err := inState(ctx, cl, "x", "CompleteCommit"); err != nil {
		t.Error(err)
	}
}

// TestOperatorsAbort a transaction, and its producer cannot commit it any more.
func TestOperatorsAbort(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	tx := begin(ctx, t, transactional(t, cl, "x"), "t", "v")
	list, err := cl.Admin().ListTransactions(ctx)
	if err != nil || len(list) != 1 || list[0].State != "Ongoing" || len(list[0].Partitions) != 1 ||
		list[0].Partitions[0].Topic != "t" {
		t.Errorf("the list is %+v, %v", list, err)
	}
	if err := cl.Admin().AbortTransaction(ctx, "x"); err != nil {
		t.Fatal(err)
	}
	if err := tx.Commit(ctx); !errors.Is(err, client.CodeInvalidTransactionState) {
		t.Errorf("commit: %v", err)
	}
	if err := cl.Admin().AbortTransaction(ctx, "nobody"); !errors.Is(err, client.CodeUnknownTransactionalID) {
		t.Errorf("aborting for nobody: %v", err)
	}
}

// TestConnectionsOfOtherBrokersDoNotCount: each broker numbers its connections by itself. A group's coordinator that
// has had many must not make all connections of the transaction's coordinator seem old.
func TestConnectionsOfOtherBrokersDoNotCount(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	c.CreateTopic("t", 1, 1)
	ctx, cancel := c.Context()
	defer cancel()
	b := c.Broker(coordinatorOf(t, c, "x"))
	tp, ref := api.TopicPartition{Topic: "t"}, api.TransactionRef{TransactionalID: "x"}
	takeOver := func() (err error) {
		ref.Producer, err = b.InitTransactions(ctx, api.InitTransactionsRequest{TransactionalID: "x", Timeout: time.Minute})
		return err
	}
	c.Eventually("a new client has the ID", takeOver)
	ref.Connection = 1 << 60 // as another broker would tell it
	c.Eventually("it commits offsets", func() error {
		return b.CommitTransactionOffsets(ctx, api.TransactionOffsetsRequest{TransactionRef: ref, Register: true,
			Member: api.MemberRef{Group: "g", Generation: -1}, Offsets: []api.OffsetCommit{{TopicPartition: tp}}})
	})
	c.Eventually("an old client has the ID", takeOver)
	ref.Connection = api.NextConnection()
	if err := b.AddPartitions(ctx, ref, []api.TopicPartition{tp}); err != nil {
		t.Fatal(err)
	}
	if _, err := b.EndTransaction(ctx, api.EndTransactionRequest{TransactionRef: ref, Commit: true}); err != nil {
		t.Fatal(err)
	}
}

// TestHangingTransactionEnds: a leader asks about what is open for long, and ends what no coordinator knows, and
// nothing else.
func TestHangingTransactionEnds(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t,
		brokertest.Options{Tune: func(cfg *broker.Config) { cfg.Timing.HangingAfter = 100 * time.Millisecond }})
	c.CreateTopic("t", 1, 3)
	ctx, cancel := c.Context()
	defer cancel()
	tx := begin(ctx, t, transactional(t, newClient(t, c), "x"), "t", "v")
	b := record.NewBuilder(record.BuilderOptions{ProducerID: 1 << 40, Attributes: record.Transactional})
	if err := b.Append(record.Record{Value: []byte("lost")}); err != nil {
		t.Fatal(err)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	tp := api.TopicPartition{Topic: "t"}
	leader := c.Broker(c.Leader("t", 0))
	if err := inside(leader).AppendUnregistered(ctx, tp, batch); err != nil {
		t.Fatal(err)
	}
	c.Eventually("only the known transaction is open", func() error {
		producers, err := leader.Producers(ctx, tp)
		open := 0
		for _, p := range producers {
			if p.TransactionStart >= 0 {
				open++
			}
		}
		if err == nil && open != 1 {
			err = fmt.Errorf("%d are open: %+v", open, producers)
		}
		return err
	})
	if err := tx.Commit(ctx); err != nil {
		t.Errorf("the known one: %v", err)
	}
}

// TestNewPartitionIsNotTakenForDeleted: a marker for a partition that was deleted counts as written. So a partition of
// which this broker is just hearing must never look like one, not for a moment: its transaction would stay open, and be
// aborted although it was committed.
func TestNewPartitionIsNotTakenForDeleted(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	b := c.Broker(1)
	for i := range 25 {
		tp, id := api.TopicPartition{Topic: fmt.Sprint("t", i)}, inside(b).NextPartitionID()
		var wg sync.WaitGroup
		for range 2 {
			wg.Go(func() {
				for leader := api.NoBroker; leader == api.NoBroker; {
					var err error
					if leader, err = inside(b).LeaderByID(tp, id); leader == api.NoBroker && err == nil {
						t.Errorf("partition %d, of %s, counts as deleted", id, tp.Topic)
						return
					}
				}
			})
		}
		c.CreateTopic(tp.Topic, 1, 1)
		wg.Wait()
	}
}

// TestTransactionsWaitForTheUpgrade: a cluster with a broker of an earlier release has none. Kafka clients see that
// from ApiVersions.
func TestTransactionsWaitForTheUpgrade(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Seams.Levels = feature.Range{Oldest: feature.Base, Newest: feature.Base}
	}})
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, "test", "1"
	for _, k := range brokertest.AskKafka[*kmsg.ApiVersionsResponse](c, 1, req).ApiKeys {
		if slices.Contains([]int16{24, 25, 26, 27, 28, 65, 66}, k.ApiKey) {
			t.Errorf("%s is listed", kmsg.NameForKey(k.ApiKey))
		}
	}
	ctx, cancel := c.Context()
	defer cancel()
	_, err := c.Broker(1).InitTransactions(ctx, api.InitTransactionsRequest{TransactionalID: "x", Timeout: time.Minute})
	if api.CodeOf(err) != api.CodePolicyViolation {
		t.Errorf("a producer of transactions: %v", err)
	}
}

// TestTransactionMaxTimeout: the broker's setting reaches the coordinators.
func TestTransactionMaxTimeout(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t,
		brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) { cfg.TransactionMaxTimeout = time.Hour }})
	c.CreateTopic("t", 1, 1)
	ctx, cancel := c.Context()
	defer cancel()
	cl := newClient(t, c)
	begin(ctx, t, transactional(t, cl, "x", client.WithTransactionTimeout(time.Hour)), "t", "v")
	_, err := tryBegin(ctx, transactional(t, cl, "y", client.WithTransactionTimeout(time.Hour+time.Second)), "t", "v")
	if e := new(client.Error); !errors.As(err, &e) || e.Code != client.CodeInvalidTransactionTimeout {
		t.Errorf("a timeout above the limit: %v", err)
	}
}

// TestListTransactionsWithoutACoordinator: Kafka's clients ask all brokers, and each lists what it coordinates,
// whatever the others do. Whoever asks one broker for all transactions is told that some are missing.
func TestListTransactionsWithoutACoordinator(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.OffsetsPartitions, cfg.OffsetsReplicationFactor = 3, 1
	}})
	ctx, cancel := c.Context()
	defer cancel()
	var id api.BrokerID
	c.Eventually("a producer begins", func() error {
		e, err := c.Broker(1).FindTransactionCoordinator(ctx, "copier")
		if id = e.ID; err == nil {
			_, err = c.Broker(id).InitTransactions(ctx,
				api.InitTransactionsRequest{TransactionalID: "copier", Timeout: time.Minute})
		}
		return err
	})
	c.Eventually("all coordinators serve", func() error {
		_, err := c.Broker(id).ListTransactions(ctx)
		return err
	})
	c.Stop(id%3 + 1)
	resp := brokertest.AskKafka[*kmsg.ListTransactionsResponse](c, id, kmsg.NewPtrListTransactionsRequest())
	if resp.ErrorCode != 0 || len(resp.TransactionStates) != 1 {
		t.Errorf("error %d, and the transactions %v", resp.ErrorCode, resp.TransactionStates)
	}
	if list, err := c.Broker(id).ListTransactions(ctx); err == nil {
		t.Errorf("%v are said to be all", list)
	}
}
