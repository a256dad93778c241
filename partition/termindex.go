package partition

import (
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/partition/internal/keyindex"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

const termIndexDir = "terms"

// Terms says under which terms the term index lists a record. A term is a hash with uniform bits. The index outlasts
// the program, so the terms of a record must never change.
type Terms interface {
	// AppendTerms is called from many goroutines. It must not keep the record.
	AppendTerms([]uint64, *record.Record) []uint64
}

// TermQuery asks for the records in [From, To) that have all terms of at least one clause.
type TermQuery struct {
	Clauses  [][]uint64
	From, To record.Offset
	Limit    int
}

// SearchTerms returns, in order, at most Limit offsets that include those of all matching records in [From, end). It
// reads no record, so the result may also list records that are aborted, removed or of other terms. Where the index is
// off or incomplete, end is From. Any replica can answer, and none waits for its index to be built.
func (r *Replica) SearchTerms(ctx context.Context, q TermQuery) (_ []record.Offset, end record.Offset, _ error) {
	x := r.terms.indexer.Load()
	if x == nil {
		return nil, q.From, nil
	}
	start, next := r.Bounds()
	to := min(q.To, next)
	found, end, err := x.index.Search(ctx, q.Clauses, max(q.From, start), to, q.Limit)
	if end < to {
		x.update.wakeUp() // the memtable may be full, and a search does not flush it
	}
	if errors.Is(err, keyindex.ErrBuilding) {
		return nil, q.From, nil
	}
	if err != nil {
		return nil, q.From, fmt.Errorf("%s: searching the term index: %w", r.cfg.Name, err)
	}
	return found, max(end, q.From), nil
}

// TermIndexStatus does no I/O.
func (r *Replica) TermIndexStatus() KeyIndexStatus {
	return r.terms.status(r.settings.Load().Terms != nil)
}

func (r *Replica) switchTermIndex() {
	r.switchIndex(&r.terms, termIndexDir, func(s *Settings) (keyindex.Source, bool) {
		return termSource{keySource{r}, s.Terms}, s.Terms != nil
	})
}

// termSource implements keyindex.Source. Readers can do without a term index, so it takes less than a key index does:
// it covers only the local log, reads at the pace of consumers, and leaves the disk's reserve alone.
type termSource struct {
	keySource
	terms Terms
}

func (t termSource) View() keyindex.View {
	v := t.keySource.View()
	v.Start = max(v.Start, v.Local)
	return v
}

func (t termSource) ReadLocal(ctx context.Context, c *keyindex.Chunk) error {
	c.Terms = t.terms.AppendTerms
	return t.readAs(ctx, raftlog.WorkRead, c)
}

// ReadArchived is never needed, because the view begins with the local log.
func (termSource) ReadArchived(context.Context, *keyindex.Chunk) error { return errors.ErrUnsupported }

func (t termSource) CheckSpace(bytes int64) error {
	if free := t.r.space.ask(); free >= 0 && free-bytes < t.r.space.reserve {
		return ErrStorageFull
	}
	return nil
}
