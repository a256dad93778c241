package client_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

func newCopier(t *testing.T, c *client.Client) *client.Producer {
	t.Helper()
	p, err := c.NewProducer(client.WithTransactionalID("copier"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close(t.Context()) })
	return p
}

func begin(t *testing.T, p *client.Producer) *client.Transaction {
	t.Helper()
	tx, err := p.BeginTransaction(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	return tx
}

func ended() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// TestOffsetsOfAPartitionThatWent: the member has the new generation, so only the member itself can tell.
func TestOffsetsOfAPartitionThatWent(t *testing.T) { synctest.Test(t, testOffsetsOfAPartitionThatWent) }

func testOffsetsOfAPartitionThatWent(t *testing.T) {
	f, c := connect(t, 1, 2)
	fillAll(f, 2, 10)
	a := newMember(t, c, client.WithAutoCommit(0), client.WithSessionTimeout(time.Second))
	tx := begin(t, newCopier(t, c))
	pollN(t, a, 20)
	pa, pb := startPump(a), startPump(newMember(t, c, client.WithAutoCommit(0), client.WithSessionTimeout(time.Second)))
	eventually(t, "the other member reads one partition again", func() bool { return pb.count() >= 10 })
	pa.stop()
	pb.stop()
	both := map[client.TopicPartition]client.Commit{{Topic: "t"}: {Offset: 10}, {Topic: "t", Partition: 1}: {Offset: 10}}
	if err := tx.CommitOffsets(testContext(t), a, both); !errors.Is(err, client.CodeIllegalGeneration) {
		t.Errorf("CommitOffsets: %v", err)
	}
}

// TestFailedRewind: a transaction loop skips no records, even if it ignores the error of Rewind.
func TestFailedRewind(t *testing.T) { synctest.Test(t, testFailedRewind) }

func testFailedRewind(t *testing.T) {
	f, c := connect(t, 1, 1)
	fillAll(f, 1, 10)
	g, p, ctx := newMember(t, c, client.WithAutoCommit(0)), newCopier(t, c), testContext(t)
	pollN(t, g, 10)
	if g.Rewind(ended()) == nil {
		t.Fatal("Rewind has not asked the coordinator")
	}
	fillAll(f, 1, 10)
	pollN(t, g, 10)
	tx := begin(t, p)
	if err := tx.CommitOffsets(ctx, g, nil); !errors.Is(err, client.CodeIllegalGeneration) {
		t.Fatalf("CommitOffsets: %v", err)
	}
	if err := errors.Join(tx.Abort(ctx), g.Rewind(ctx)); err != nil {
		t.Fatal(err)
	}
	first := pollN(t, g, 20)[0].Offset
	tx = begin(t, p)
	if err := errors.Join(tx.CommitOffsets(ctx, g, nil), tx.Commit(ctx)); err != nil || first != 0 {
		t.Errorf("read again from %d on: %v", first, err)
	}
}

// TestAbortWithoutTime: the next transaction begins all the same, and has none of the records.
func TestAbortWithoutTime(t *testing.T) { synctest.Test(t, testAbortWithoutTime) }

func testAbortWithoutTime(t *testing.T) {
	f, c := connect(t, 1, 1)
	p, ctx := newCopier(t, c), testContext(t)
	tx, outcome := begin(t, p), make(chan error)
	f.MoveLeader("t", 0, -1)
	p.ProduceAsync(ctx, &client.Record{Topic: "t"}, func(_ *client.Record, err error) { outcome <- err })
	if tx.Abort(ended()) == nil {
		t.Fatal("Abort has not waited for the record")
	}
	if <-outcome == nil {
		t.Error("the record was stored")
	}
	f.MoveLeader("t", 0, 0)
	tx = begin(t, p)
	if err := errors.Join(p.Produce(ctx, &client.Record{Topic: "t"}), tx.Commit(ctx)); err != nil {
		t.Error(err)
	}
}

// TestTransactionInARecreatedTopic: its first records have gone, so it must not commit the others.
func TestTransactionInARecreatedTopic(t *testing.T) {
	synctest.Test(t, testTransactionInARecreatedTopic)
}

func testTransactionInARecreatedTopic(t *testing.T) {
	f, c := connect(t, 1, 1)
	p, ctx := newCopier(t, c), testContext(t)
	tx := begin(t, p)
	if err := p.Produce(ctx, &client.Record{Topic: "t"}); err != nil {
		t.Fatal(err)
	}
	f.ForgetProducers("t")
	if err := p.Produce(ctx, &client.Record{Topic: "t"}); !errors.Is(err, client.CodeOutOfOrderSequence) {
		t.Errorf("Produce: %v", err)
	}
	if tx.Commit(ctx) == nil {
		t.Error("it is committed")
	}
	if err := tx.Abort(ctx); err != nil {
		t.Fatal(err)
	}
	tx = begin(t, p)
	if err := errors.Join(p.Produce(ctx, &client.Record{Topic: "t"}), tx.Commit(ctx)); err != nil {
		t.Error(err)
	}
}

// TestFailedTransactionIsNotRetriable: a caller that repeats Commit while the error is retriable must get to Abort.
func TestFailedTransactionIsNotRetriable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := connect(t, 1, 1)
		p := newProducer(t, c, client.WithTransactionalID("id"), client.WithDeliveryTimeout(time.Second))
		tx, ctx := begin(t, p), testContext(t)
		f.MoveLeader("t", 0, -1)
		cause := p.Produce(ctx, &client.Record{Topic: "t"})
		if !client.IsRetriable(cause) {
			t.Fatalf("Produce without a leader: %v", cause)
		}
		err := tx.Commit(ctx)
		if client.IsRetriable(err) || !errors.Is(err, client.ErrDeliveryTimeout) ||
			client.CodeOf(err) != client.CodeOf(cause) {
			t.Errorf("Commit: %v, retriable: %t", err, client.IsRetriable(err))
		}
		if err := tx.Abort(ctx); err != nil {
			t.Error(err)
		}
	})
}
