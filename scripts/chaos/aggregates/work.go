// Package aggregates is a workload of competing writers and readers on a topic with a key index, and its checker. The
// simulation and the soak test share it.
package aggregates

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/client"
)

// All clients use the same hotKeys keys. Each keyOps operations, a new key replaces the oldest.
const hotKeys, keyOps = 3, 60

// Store is implemented by client.Keys.
type Store interface {
	Latest(ctx context.Context, key []byte) (*client.Record, error)
	Read(ctx context.Context, key []byte, from int64, limit int) (client.KeyPage, error)
	Append(ctx context.Context, key []byte, last int64, records ...*client.Record) (int64, error)
}

// Work records the operations on one topic. Each method does one round, and any number of goroutines may call them.
type Work struct {
	Topic     string
	Compacted bool

	clock atomic.Int64 // orders calls and returns
	mu    sync.Mutex
	ops   []op
}

// begin sometimes returns to an old key, whose records may be compacted or in the object store.
func (w *Work) begin(k kind, rng *rand.Rand) op {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := len(w.ops)/keyOps + rng.IntN(hotKeys)
	if rng.IntN(6) == 0 {
		n = rng.IntN(n + 1)
	}
	return op{kind: k, key: fmt.Sprint("key-", n), call: w.clock.Add(1)}
}

func (w *Work) end(o op, records []*client.Record, err error) {
	switch e, ok := errors.AsType[*client.Error](err); {
	case errors.Is(err, client.ErrOutcomeUnknown):
		o.outcome = unknown
	case ok && e.Code == client.CodeKeyConflict:
		o.outcome, o.actual = conflict, e.LastOffset
	case err != nil:
		o.outcome = failed
	}
	for _, r := range records {
		o.events = append(o.events, event{r.Offset, string(r.Value)})
	}
	o.ret = w.clock.Add(1)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ops = append(w.ops, o)
}

func (w *Work) records(o op, n int) (records []*client.Record) {
	for i := range n {
		records = append(records, &client.Record{Topic: w.Topic, Key: []byte(o.key),
			Value: fmt.Append(nil, o.call, "-", i), Headers: []client.Header{{Key: "pad", Value: make([]byte, 600)}}})
	}
	return records
}

func (w *Work) latest(ctx context.Context, s Store, o op) (int64, error) {
	r, err := s.Latest(ctx, []byte(o.key))
	if errors.Is(err, client.ErrKeyNotFound) {
		w.end(o, nil, nil)
		return client.NoOffset, nil
	} else if err != nil {
		return 0, err
	}
	w.end(o, []*client.Record{r}, nil)
	return r.Offset, nil
}

// Command reads a key, calls think, and appends if the key is unchanged.
func (w *Work) Command(ctx context.Context, s Store, rng *rand.Rand, think func()) (err error) {
	o := w.begin(latest, rng)
	if o.offset, err = w.latest(ctx, s, o); err != nil {
		return err
	}
	think()
	o.kind, o.call = conditional, w.clock.Add(1)
	records := w.records(o, 1+rng.IntN(3))
	last, err := s.Append(ctx, []byte(o.key), o.offset, records...)
	for i, r := range records {
		r.Offset = last - int64(len(records)-1-i)
	}
	w.end(o, records, err)
	return err
}

// Replay reads the history of a key in small pages.
func (w *Work) Replay(ctx context.Context, s Store, rng *rand.Rand) error {
	return w.replay(ctx, s, w.begin(page, rng).key, 3+rng.IntN(40))
}

func (w *Work) replay(ctx context.Context, s Store, key string, limit int) (err error) {
	for p := (client.KeyPage{More: true}); p.More; {
		o := op{kind: page, key: key, offset: p.Next, call: w.clock.Add(1)}
		if p, err = s.Read(ctx, []byte(key), o.offset, limit); err != nil {
			return err
		}
		o.partial, o.actual = p.More || p.Pending, p.Next
		w.end(o, p.Records, nil)
	}
	return nil
}

// Produce appends without a condition. The producer's delivery timeout bounds it.
func (w *Work) Produce(p *client.Producer, rng *rand.Rand) error {
	o := w.begin(plain, rng)
	records := w.records(o, 1)
	err := p.Produce(context.Background(), records...)
	w.end(o, records, err)
	return err
}

// Transact writes a record in a transaction, calls think, and commits or aborts. After an error, replace the producer.
func (w *Work) Transact(ctx context.Context, p *client.Producer, rng *rand.Rand, think func()) error {
	txn, err := p.BeginTransaction(ctx)
	if err != nil {
		return err
	}
	o := w.begin(transactional, rng)
	records := w.records(o, 1)
	err = p.Produce(context.WithoutCancel(ctx), records...)
	think()
	if o.call = w.clock.Add(1); err != nil || rng.IntN(3) == 0 {
		o.outcome, err = failed, errors.Join(err, txn.Abort(ctx))
	} else if err = txn.Commit(ctx); err != nil {
		o.outcome = unknown
	}
	w.end(o, records, nil)
	return err
}

// Check reads all keys once more, and compares all operations with the committed records of the topic. The clients must
// have stopped, and their transactions must have ended. It returns how much it has checked, by kind.
func (w *Work) Check(ctx context.Context, s Store, log []*client.Record) (map[string]int, error) {
	keys := map[string]*history{}
	for _, o := range w.ops {
		keys[o.key] = &history{compacted: w.Compacted}
	}
	for key := range keys {
		_, err := w.latest(ctx, s, op{kind: latest, key: key, call: w.clock.Add(1)})
		if err := errors.Join(err, w.replay(ctx, s, key, 0)); err != nil {
			return nil, err
		}
	}
	counts := map[string]int{}
	for _, o := range w.ops {
		keys[o.key].ops = append(keys[o.key].ops, o)
		counts[string(o.outcome)+string(o.kind)+"s"]++
	}
	for _, r := range log {
		h := keys[string(r.Key)]
		if h == nil {
			return nil, fmt.Errorf("%s: nobody wrote the key %q", w.Topic, r.Key)
		}
		h.log = append(h.log, event{r.Offset, string(r.Value)})
	}
	for key, h := range keys {
		if err := h.check(); err != nil {
			return nil, fmt.Errorf("%s, %s: %w", w.Topic, key, err)
		}
		counts["compacted records of keys"] += len(h.stored) - len(h.log)
	}
	return counts, nil
}
