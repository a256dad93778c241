package partition

import (
	"context"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Check validates the records of one batch while the leader parses them. Visit must not block, because it may hold one
// of the broker's decoders. A visit of record 0 begins a new pass.
type Check interface {
	record.Visitor
	// Finish ends a pass, and may block. An error refuses the batch, unless the log has that batch already. A Check
	// that first had to fetch something can ask for another pass.
	Finish(ctx context.Context) (again bool, err error)
}

// finishCheck returns the outcome of a check that has had its first pass.
func (r *Replica) finishCheck(ctx context.Context, check Check, batch []byte) error {
	if check == nil {
		return nil
	}
	for {
		if again, err := check.Finish(ctx); err != nil || !again {
			return err
		}
		if err := r.seq.decoders().decode(ctx, func() error {
			_, err := record.InspectEach(batch, r.cfg.Limits.StateBytes, false, check)
			return err
		}); err != nil {
			return err
		}
	}
}
