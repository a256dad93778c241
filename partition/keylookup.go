package partition

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/partition/internal/keyindex"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

const (
	// keyIndexWait is how long a lookup waits for an index that is being built.
	keyIndexWait = 2 * time.Second
	// keyPageTime ends a page of a key's records early. Each record may take a read of the object store.
	keyPageTime = time.Second
	// keyCandidatesMax bounds the offsets that a lookup takes from the index at a time.
	keyCandidatesMax = 4096

	noProducer = -1
)

// keyLookup reads the records of a key as of one moment.
type keyLookup struct {
	r   *Replica
	x   *keyIndexer
	key []byte
	record.Offsets
	open  map[int64]record.Offset // the first offset of each producer's open transaction
	clean record.Offset
}

// keyVisitor gets a record, and the producer whose open transaction has it, or noProducer. False stops the lookup.
type keyVisitor func(rec record.Record, openBy int64) bool

// lookUpKey runs f until it has seen a consistent state, and returns the term in which this replica led before that.
func (r *Replica) lookUpKey(ctx context.Context, key []byte, f func(*keyLookup) error) (term uint64, err error) {
	for began := time.Now(); ctx.Err() == nil; {
		if term, err = r.Serving(); err != nil {
			return 0, err
		}
		if !r.settings.Load().KeyIndex {
			return 0, fmt.Errorf("%s: %w", r.cfg.Name, ErrNoKeyIndex)
		}
		if x := r.keys.indexer.Load(); x != nil {
			l := r.newKeyLookup(x, key)
			if err = f(l); l.overtaken() {
				continue
			}
			if !errors.Is(err, ErrKeyIndexBuilding) {
				return term, err
			}
			x.update.wakeUp()
		}
		waited := time.Since(began)
		if within(ctx, time.Millisecond+waited/8, nil); waited >= keyIndexWait || ctx.Err() != nil {
			return 0, r.keyIndexBuilding()
		}
	}
	return 0, fmt.Errorf("%s: looking up a key: %w", r.cfg.Name, ctx.Err())
}

func (r *Replica) keyIndexBuilding() error {
	st := r.KeyIndexStatus()
	if st.Err != nil {
		return fmt.Errorf("%s: %w (at offset %d: %s)", r.cfg.Name, ErrKeyIndexBuilding, st.Next, st.Err.Error())
	}
	return fmt.Errorf("%s: %w (at offset %d of %d)", r.cfg.Name, ErrKeyIndexBuilding, st.Next, r.Offsets().HighWatermark)
}

func (r *Replica) newKeyLookup(x *keyIndexer, key []byte) *keyLookup {
	l := &keyLookup{r: r, x: x, key: key, clean: r.log.Compaction().Clean}
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	l.Offsets, l.open = r.state.offsets(), make(map[int64]record.Offset, r.state.producers.open.len)
	for p := r.state.producers.open.oldest; p != nil; p = p.newer {
		l.open[p.id] = p.open.First
	}
	return l
}

// overtaken reports whether something that the lookup needed may have been removed meanwhile: records by retention,
// an abort marker by compaction, or a record in favour of one that the lookup does not see.
func (l *keyLookup) overtaken() bool {
	return l.r.Offsets().LogStart != l.LogStart || l.r.log.Compaction().Clean != l.clean ||
		record.Offset(l.r.keys.compacting.Load()) > l.Stable
}

// each visits the key's records in a range, except aborted ones. It returns the rest of the range, which includes a
// record that visit has refused. A forward lookup also ends after keyPageTime. A backward lookup visits only the
// key's newest record of each batch.
func (l *keyLookup) each(ctx context.Context, q keyindex.Query, visit keyVisitor) (_ keyindex.Query, err error) {
	q.Hash, q.Limit = keyindex.Hash(l.key), 4
	var candidates []record.Offset
	for more, began := true, time.Now(); more && q.From < q.To; {
		for len(candidates) > 0 && (candidates[0] < q.From || candidates[0] >= q.To) {
			candidates = candidates[1:]
		}
		if len(candidates) == 0 {
			q.Limit = min(4*q.Limit, keyCandidatesMax)
			if candidates, err = l.x.index.Find(ctx, q); len(candidates) == 0 {
				q.From = q.To
				return q, err
			}
		}
		if more, err = l.visitBatch(ctx, &q, candidates, visit); err != nil {
			return q, err
		}
		more = more && (q.Backward || time.Since(began) < keyPageTime)
	}
	return q, nil
}

var finders = sync.Pool{New: func() any { return new(record.Finder) }}

// visitBatch visits the candidates in the batch of the first one, and takes them out of q.
func (l *keyLookup) visitBatch(
	ctx context.Context, q *keyindex.Query, candidates []record.Offset, visit keyVisitor,
) (more bool, err error) {
	at := candidates[0]
	res, err := l.r.ReadLocal(ctx, ReadRequest{Offset: at})
	if err != nil {
		return false, err
	}
	if res.Release != nil {
		defer res.Release()
	}
	if len(res.Batches) == 0 {
		return false, fmt.Errorf("%s: no batch at offset %d", l.r.cfg.Name, at)
	}
	h, err := record.ParseHeader(res.Batches[0])
	if err != nil {
		return false, err
	}
	if h.Count == 0 || h.BaseOffset > at || h.Attributes.IsControl() { // compaction has emptied the batch
		q.Skip(at, max(at+1, h.BaseOffset))
		return true, nil
	}
	openBy, aborted, err := l.transactionAt(ctx, h, at)
	if err != nil || aborted {
		q.Skip(h.BaseOffset, h.Next())
		return true, err
	}
	if n := slices.IndexFunc(candidates, func(o record.Offset) bool { return o < h.BaseOffset || o >= h.Next() }); n > 0 {
		candidates = candidates[:n]
	}
	err = l.r.decodeStored(ctx, res.Batches, func() error {
		finder := finders.Get().(*record.Finder)
		defer finders.Put(finder)
		if err := finder.Open(res.Batches[0], l.r.cfg.Limits.StateBytes); err != nil {
			return err
		}
		for _, o := range candidates {
			rec, ok, err := finder.Find(o)
			ok = ok && rec.Key != nil && bytes.Equal(rec.Key, l.key)
			if err != nil || ok && !visit(rec, openBy) {
				q.Skip(o+1, o) // o stays in the query, in either direction
				return err
			}
			if q.Skip(o, o+1); ok && q.Backward {
				q.Skip(h.BaseOffset, h.Next())
				break
			}
		}
		more = true
		return nil
	})
	return more, err
}

// transactionAt tells the state of the transaction that a batch belongs to. at is an offset in the batch.
func (l *keyLookup) transactionAt(
	ctx context.Context, h record.Header, at record.Offset,
) (openBy int64, aborted bool, err error) {
	if !h.Attributes.IsTransactional() {
		return noProducer, false, nil
	}
	if first, ok := l.open[h.ProducerID]; ok && first <= at {
		return h.ProducerID, false, nil
	}
	// This producer's transaction has ended, so the list is final for it even beyond the last stable offset.
	list, err := l.r.log.Aborted(at, at+1)
	if errors.Is(err, raftlog.ErrOutOfRange) {
		ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
		defer cancel()
		if list, err = l.r.abortedInTiers(ctx, at, at+1); err != nil {
			err = l.r.remoteError(at, err)
		}
	}
	if err != nil {
		return noProducer, false, l.r.readError(at, err)
	}
	own := func(t record.AbortedTransaction) bool { return t.ProducerID == h.ProducerID }
	return noProducer, slices.ContainsFunc(list, own), nil
}
