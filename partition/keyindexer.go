package partition

import (
	"cmp"
	"context"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/partition/internal/keyindex"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	keyIndexDir = "keys"
	// keyIndexStep is how many bytes are applied before the indexer wakes up. A lookup indexes the rest itself.
	keyIndexStep = 256 << 10
	// keyBacklogMax is how many applied bytes an index may lack and still be ready.
	keyBacklogMax = 64 << 20
	// A failed step is retried after a pause that doubles. The failure is logged when the pause reaches its maximum.
	keyRetryMin, keyRetryMax = 20 * time.Millisecond, 5 * time.Second
)

// keyIndexing starts and stops a replica's indexer as Settings.KeyIndex or Settings.Terms says.
type keyIndexing struct {
	indexer   atomic.Pointer[keyIndexer] // nil: the setting is off
	switching lazy                       // runs switchIndex
	removed   atomic.Bool                // the directory is known not to exist
	// compacting is the end of the newest pass of compaction. Records below it may have superseded others.
	compacting atomic.Int64
}

// keyIndexer does the background work of a key index, on leaders and followers. halt stops it and waits.
type keyIndexer struct {
	index            *keyindex.Index // not embedded, or each importing package would compile wrappers of its methods
	cancel           context.CancelFunc
	update, maintain keyTask
	bytes            int64        // applied since update was woken; only the state machine's goroutine uses it
	backlog          atomic.Int64 // bytes applied since update last reached the high watermark
	settled          settledKeys
}

type keyTask struct {
	lazy
	failure atomic.Pointer[error] // of the last step
}

func (r *Replica) indexings() [2]*keyIndexing { return [2]*keyIndexing{&r.keys, &r.terms} }

// considerKeyIndex wakes the work that the key index and the term index may need. It does not block.
func (r *Replica) considerKeyIndex() {
	s := r.settings.Load()
	if s.KeyIndex || !r.keys.removed.Load() {
		r.keys.switching.wakeUp()
	}
	if s.Terms != nil || !r.terms.removed.Load() {
		r.terms.switching.wakeUp()
	}
}

func (r *Replica) switchKeyIndex() {
	r.switchIndex(&r.keys, keyIndexDir, func(s *Settings) (keyindex.Source, bool) { return keySource{r}, s.KeyIndex })
}

// switchIndex starts an indexer if the settings want one. Otherwise it stops the indexer, and removes its directory.
func (r *Replica) switchIndex(k *keyIndexing, name string, sourceFor func(*Settings) (_ keyindex.Source, wanted bool)) {
	k.removed.Store(false) // before the settings are read, so that no change of them is missed
	x, dir := k.indexer.Load(), filepath.Join(r.cfg.Dir, name)
	if source, wanted := sourceFor(r.settings.Load()); wanted {
		if x == nil {
			x = r.newKeyIndexer(dir, source, r.seq.decoders().forKeyIndexes())
			k.indexer.Store(x)
		}
		x.update.wakeUp()
		return
	}
	if x != nil {
		k.indexer.Store(nil)
		x.halt()
		x.index.Close()
	}
	if _, err := r.cfg.FS.Stat(dir); err == nil {
		if err := r.cfg.FS.RemoveAll(dir); err != nil {
			r.logger.Warn("could not remove the key index; will retry", "partition", r.cfg.Name, "error", err)
			return
		}
	}
	k.removed.Store(true)
}

func (r *Replica) newKeyIndexer(dir string, source keyindex.Source, pool *keyindex.Pool) *keyIndexer {
	ctx, cancel := context.WithCancel(r.stopCtx)
	x := &keyIndexer{index: keyindex.New(r.cfg.FS, dir, source, pool), cancel: cancel}
	update := func(ctx context.Context) (bool, error) {
		defer x.maintain.wakeUp()
		backlog := x.backlog.Load()
		more, err := x.index.Update(ctx)
		if err == nil && !more {
			x.backlog.Add(-backlog)
		}
		return more, err
	}
	x.update.fn = r.contained(TaskState, func() { r.runKeyTask(ctx, &x.update, update) })
	x.maintain.fn = r.contained(TaskState, func() { r.runKeyTask(ctx, &x.maintain, x.index.Maintain) })
	return x
}

// runKeyTask repeats a step until there is nothing more to do.
func (r *Replica) runKeyTask(ctx context.Context, t *keyTask, step func(context.Context) (more bool, err error)) {
	for more, pause := true, keyRetryMin; more && ctx.Err() == nil && r.broken() == nil; {
		var err error
		if more, err = step(ctx); err == nil {
			t.failure.Store(nil)
			pause = keyRetryMin
			continue
		}
		t.failure.Store(&err)
		if pause < keyRetryMax && 2*pause >= keyRetryMax {
			r.logger.Warn("could not update the key index; will retry", "partition", r.cfg.Name, "error", err)
		}
		within(ctx, pause, nil)
		more, pause = true, min(2*pause, keyRetryMax)
	}
}

// applied must not block.
func (x *keyIndexer) applied(sum applySummary) {
	x.backlog.Add(sum.bytes)
	x.bytes += sum.bytes
	if x.bytes >= keyIndexStep || sum.trimmed || x.index.AwaitsEntry(uint64(sum.last)) {
		x.bytes = 0
		x.update.wakeUp()
	}
}

func (x *keyIndexer) halt() {
	x.cancel()
	x.update.close()
	x.maintain.close()
}

// indexBeforeEviction saves the index from downloading what is still local. Eviction frees the disk, so it goes on
// whatever the outcome is.
func (r *Replica) indexBeforeEviction(to record.Offset) {
	if x := r.keys.indexer.Load(); x != nil {
		_ = x.index.CatchUp(r.stopCtx, to)
	}
}

func (r *Replica) closeKeyIndex(ctx context.Context) {
	for _, k := range r.indexings() {
		k.switching.close()
		if x := k.indexer.Swap(nil); x != nil {
			x.halt()
			if r.failure.Load() == nil {
				_ = x.index.Save(ctx) // otherwise the next start reads those records again
			}
			x.index.Close()
		}
	}
}

// KeyIndexStatus describes a replica's key index.
type KeyIndexStatus struct {
	Enabled bool
	Ready   bool // it is not being built or repaired, and not far behind the log
	// Next is the first offset that is not indexed. It may stay a little below the high watermark until a lookup.
	Next                   record.Offset
	MemoryBytes, DiskBytes int64
	Err                    error // why background work fails at present
}

// KeyIndexStatus does no I/O.
func (r *Replica) KeyIndexStatus() KeyIndexStatus { return r.keys.status(r.settings.Load().KeyIndex) }

func (k *keyIndexing) status(enabled bool) KeyIndexStatus {
	st := KeyIndexStatus{Enabled: enabled}
	if x := k.indexer.Load(); x != nil && st.Enabled {
		s := x.index.Status()
		st.Ready = s.Ready && x.backlog.Load() < keyBacklogMax
		st.Next, st.MemoryBytes, st.DiskBytes = s.Next, s.MemoryBytes, s.DiskBytes
		if err := cmp.Or(x.update.failure.Load(), x.maintain.failure.Load()); err != nil {
			st.Err = *err
		}
	}
	return st
}
