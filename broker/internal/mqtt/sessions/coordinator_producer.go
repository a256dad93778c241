package sessions

import (
	"bytes"
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/proto/record"
)

// comparedBytes bounds a batch that checkDuplicate decompresses.
const comparedBytes = 64 << 20

// errForeignBatch has an outbox take a new producer ID.
var errForeignBatch = api.Errorf(api.CodeProducerFenced, "another writer has used the outbox's producer ID")

// recordOutcome replicates the outcome of an outbox's batch. If an earlier release has given the outbox a producer ID
// that clients can use, the same command replaces it. At any other time, a batch may be in doubt under the old ID.
func (c *coordinator) recordOutcome(ctx context.Context, outcome state.Change) error {
	done, ended := outcome.(*state.Appended)
	if !ended || idempotent.IsOwn(done.Producer.ID) {
		return c.propose(ctx, outcome)
	}
	fresh, err := idempotent.NewID(ctx, c.Log)
	if err != nil { // the metadata may have no quorum, and the next batch tries again
		return c.propose(ctx, done)
	}
	return c.propose(ctx, done,
		&state.SetProducer{Partition: done.At.Partition, Old: idempotent.NextEpoch(done.Producer), New: fresh})
}

// checkDuplicate returns errForeignBatch if the batch that a partition has under the outbox's numbers holds other
// messages. A coordinator cannot know what its predecessors have sent, so it compares. Records that retention or
// compaction has removed count as equal.
func (c *coordinator) checkDuplicate(
	ctx context.Context, in *rules.Source, base record.Offset, messages []*mqtt.Message,
) error {
	read, err := c.readUncommitted(ctx, in, base)
	if err != nil && api.CodeOf(err) != api.CodeOffsetOutOfRange { // always retriable, so that the batch is kept
		return api.Errorf(api.CodeLeaderNotAvailable, "reading a repeated batch: %v", err)
	}
	if len(read.Batches) == 0 {
		return nil
	}
	differs := false
	err = record.Walk(read.Batches[0], comparedBytes, func(r *record.Record) error {
		if i := r.Offset - base; i >= 0 && i < record.Offset(len(messages)) {
			differs = differs || !bytes.Equal(r.Value, c.record(in, messages[i]).Value)
		}
		return nil
	})
	if differs || err != nil {
		return errForeignBatch
	}
	return nil
}
