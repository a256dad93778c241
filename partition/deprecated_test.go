package partition

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func TestDeprecatedReads(t *testing.T) {
	c := newCluster(t, 1)
	batch := func(ms int64) []byte { return recordtest.Batch(1, 10, recordtest.Time(ms)) }
	c.mustAppend(batch(1000))
	r, size := c.leader().rep, len(batch(1000))
	fetch := func(req FetchRequest, batches int) {
		if res, err := r.Fetch(t.Context(), req); err != nil || len(res.Batches) != batches || res.Bytes != batches*size {
			t.Errorf("%+v: %d batches of %d bytes (%v), want %d batches", req, len(res.Batches), res.Bytes, err, batches)
		}
	}
	fetch(FetchRequest{MinBytes: 2 * size, MaxBytes: 1 << 20, MaxWait: time.Millisecond}, 1)
	done := make(chan struct{})
	go func() {
		defer close(done)
		fetch(FetchRequest{MinBytes: 2 * size, MaxBytes: 1 << 20, MaxWait: time.Hour}, 2)
	}()
	c.eventually("the fetch waits", func() bool { return r.waiting() == 1 })
	c.mustAppend(batch(2000))
	<-done
	fetch(FetchRequest{MinBytes: 2 * size, MaxBytes: size + 1, MaxWait: time.Hour}, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := r.Fetch(ctx, FetchRequest{Offset: 2, MaxWait: time.Hour}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("after the caller's deadline: %v", err)
	}

	if offset, _, _, err := r.OffsetForTimestamp(1500); offset != 1 || err != nil {
		t.Errorf("OffsetForTimestamp: %d, %v", offset, err)
	}
	if _, ms, _, err := r.MaxTimestamp(); ms != 2000 || err != nil {
		t.Errorf("MaxTimestamp: %d, %v", ms, err)
	}
}

func TestDeprecatedProposeUpkeep(t *testing.T) {
	c := newCluster(t, 1, withMachine)
	n := c.leader()
	n.disk.SetFreeBytes(1000)
	c.eventually("commands are refused", func() bool {
		_, err := n.rep.Propose(t.Context(), []byte("\x80word"))
		return errors.Is(err, ErrStorageFull)
	})
	if applied, err := n.rep.ProposeUpkeep(t.Context(), []byte("\x80word")); err != nil || applied == nil {
		t.Errorf("on a full disk: %v, %v", applied, err)
	}
}
