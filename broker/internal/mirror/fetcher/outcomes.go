package fetcher

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// outcomes finds out how transactions ended whose markers compaction may have removed from the source. It reads their
// records again, as a consumer with read_committed would.
type outcomes struct {
	read  func(context.Context, record.Offset) chunk
	start record.Offset // the source's log start
	// committed has the offsets of the committed batches in the last read, by producer. One read usually answers for
	// many transactions.
	committed map[int64][]record.Offset
}

// resolve is a partition.Resolver.
func (o *outcomes) resolve(
	ctx context.Context, t partition.OpenTransaction, hole record.Offset,
) (partition.Outcome, error) {
	for from := max(t.First, o.start); !o.isCommitted(t, hole); {
		if from >= hole {
			return partition.OutcomeRemoved, nil
		}
		c := o.read(ctx, from)
		if err := o.remember(c); err != nil {
			return 0, fmt.Errorf("reading the transaction at offset %d from the source: %w", t.First, err)
		}
		aborted := slices.ContainsFunc(c.aborted, func(a record.AbortedTransaction) bool {
			return a.ProducerID == t.ProducerID && a.FirstOffset <= from
		})
		if aborted {
			return partition.OutcomePending, nil
		}
		if len(c.batches) == 0 || c.last.Next() <= from {
			// Compaction stays below the last stable offset, so this passes. Guessing could merge two transactions.
			return 0, fmt.Errorf("waiting for the outcome of the source's transaction at offset %d", t.First)
		}
		from = c.last.Next()
	}
	return partition.OutcomeCommitted, nil
}

func (o *outcomes) isCommitted(t partition.OpenTransaction, hole record.Offset) bool {
	offsets := o.committed[t.ProducerID]
	i, _ := slices.BinarySearch(offsets, t.First)
	return i < len(offsets) && offsets[i] < hole
}

func (o *outcomes) remember(c chunk) error {
	if c.err != nil {
		return c.err
	}
	visible, err := record.Visible(c.batches, c.aborted)
	o.committed = map[int64][]record.Offset{}
	for _, batch := range visible {
		if h, _ := record.ParseHeader(batch); h.Attributes.IsTransactional() && h.Count > 0 {
			o.committed[h.ProducerID] = append(o.committed[h.ProducerID], h.BaseOffset)
		}
	}
	return err
}
