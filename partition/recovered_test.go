package partition

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func (c *cluster) skipTo(next record.Offset) {
	c.t.Helper()
	c.eventually("the offsets are skipped", func() bool {
		return c.leader().rep.SkipOffsets(testContext(c.t), next) == nil
	})
}

func TestReadersPassSkippedOffsets(t *testing.T) {
	c := newCluster(t, 3, indexed(8), compacted(new(atomic.Int64)))
	c.fillKeys(0, 40)
	const next = 40 + record.RecoveryGap
	c.skipTo(next / 2) // an attempt that was interrupted
	c.skipTo(next)
	c.skipTo(next)
	c.fillKeys(20, 60)
	c.wantLatest("19", 19)
	c.wantLatest("20", next)
	r := c.leader().rep
	c.eventually("a record before the gap is compacted by one behind it", func() bool {
		_, err := r.Compact(t.Context(), 1<<20, noPace)
		before20 := func(r record.Record) bool { return r.Offset == 20 }
		return err == nil && !slices.ContainsFunc(records(t, r), before20)
	})
	var read []record.Record
	for at := record.Offset(1000); len(read) == 0; { // the position of a lost record
		res, err := r.Read(t.Context(), ReadRequest{Offset: at, MaxBytes: 1})
		if err != nil || res.Next <= at {
			t.Fatalf("reading at %d: next %d, %v", at, res.Next, err)
		}
		if read, err = record.Decode(res.Batches[0], 1<<20); err != nil {
			t.Fatal(err)
		}
		at = res.Next
	}
	if read[0].Offset != next {
		t.Errorf("the first record after a lost one is at %d, want %d", read[0].Offset, next)
	}
	c.wantLatest("59", next+39)
}

func TestMirrorSkipsNoOffsets(t *testing.T) {
	c := newCluster(t, 1, func(c *Config) { c.Settings.Role = Role{Mode: ModeMirror, Epoch: 1} })
	if err := c.leader().rep.SkipOffsets(testContext(t), record.RecoveryGap); !errors.Is(err, ErrReadOnly) {
		t.Fatalf("got %v, want ErrReadOnly", err)
	}
}

func TestProducerContinuesAfterLostBatches(t *testing.T) {
	c := newCluster(t, 1)
	send := func(epoch int16, sequence int32) (AppendResult, error) {
		batch := recordtest.Strings([]string{"v"}, recordtest.Producer(7, epoch, sequence))
		return c.leader().rep.Append(testContext(t), AppendRequest{Batch: batch})
	}
	wantRefusal := func(epoch int16, sequence int32, unknown bool) {
		t.Helper()
		_, err := send(epoch, sequence)
		if _, is := errors.AsType[*UnknownProducerError](err); is != unknown || !errors.Is(err, ErrOutOfOrderSequence) {
			t.Fatalf("epoch %d, sequence %d: got %v", epoch, sequence, err)
		}
	}
	if _, err := send(0, 0); err != nil {
		t.Fatal(err)
	}
	wantRefusal(0, 5, false)
	c.skipTo(1 + record.RecoveryGap)
	if res, err := send(0, 0); err != nil || res.BaseOffset != 0 {
		t.Fatalf("a retry of a batch that has survived: %+v, %v", res, err)
	}
	wantRefusal(0, 5, true)
	wantRefusal(1, 5, true)
	if res, err := send(2, 0); err != nil || res.BaseOffset != 1+record.RecoveryGap {
		t.Fatalf("a new epoch: %+v, %v", res, err)
	}
	wantRefusal(2, 5, false)
}

func TestFindCommits(t *testing.T) {
	c := newCluster(t, 1)
	r, ctx := c.leader().rep, testContext(t)
	var asked []OpenTransaction
	for i, commit := range []bool{true, false, true} {
		ticket, _, err := r.Ticket(7, 0)
		if err != nil {
			t.Fatal(err)
		}
		ticket.Number = uint64(i + 1)
		batch := recordtest.Strings([]string{"v"}, recordtest.Producer(7, 0, int32(i)), recordtest.Transactional())
		if _, err := r.Append(ctx, AppendRequest{Batch: batch, Ticket: &ticket}); err != nil {
			t.Fatal(err)
		}
		asked = append(asked, r.OpenTransactions()...)
		if _, err := r.EndTransaction(ctx, Marker{ProducerID: 7, Commit: commit, Number: ticket.Number}); err != nil {
			t.Fatal(err)
		}
	}
	since := asked[0].Since
	asked = append(asked, OpenTransaction{ProducerID: 7, Number: 4, Since: since},
		OpenTransaction{ProducerID: 8, Number: 1, Since: since})
	got, complete, err := r.FindCommits(ctx, CommitSearch{Open: asked})
	if want := []bool{true, false, true, false, false}; err != nil || !complete || !slices.Equal(got, want) {
		t.Fatalf("got %v, %v; want %v", got, err, want)
	}
}
