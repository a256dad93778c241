package sessions

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/proto/record"
)

// errOldProducer has an outbox take a new producer ID.
var errOldProducer = api.Errorf(api.CodeProducerFenced, "the outbox's producer is older than the cluster's recovery")

// Reconcile applies state.Recover if this broker leads the state and a recovery holds it. It reports whether it does.
func (s *Service) Reconcile(ctx context.Context) (recovered bool, _ error) {
	h := s.Route.Recovering(statePartition)
	if h == nil {
		return false, nil
	}
	c, err := coordinatorOf(h)
	if err != nil {
		return true, err
	}
	return true, c.propose(ctx, &state.Recover{})
}

// predatesRecovery reports whether an outbox got its producer before the latest recovery. The state may then have lost
// later batches of that producer, and the partition would take a new batch for the repetition of one of them.
func (c *coordinator) predatesRecovery(producer api.ProducerID) bool {
	r := c.Route.Metadata.Latest().Recovery
	return r != nil && idempotent.Allocated(producer.ID) < r.FirstProducerID
}

// findRecovered returns the offset of a batch that was stored before the recovery, and otherwise errOldProducer.
func (c *coordinator) findRecovered(
	ctx context.Context, in *rules.Source, producer api.ProducerID, messages []*mqtt.Message,
) (record.Offset, error) {
	began := time.UnixMilli(c.Route.Metadata.Latest().Recovery.StartedMs)
	if slices.ContainsFunc(messages, func(m *mqtt.Message) bool { return m.Time.After(began) }) {
		return 0, errOldProducer
	}
	offset, found, err := c.findBatch(ctx, in, producer, earliestTimestamp(in, messages))
	switch {
	case err != nil: // always retriable: a failed read must not discard the batch
		return 0, api.Errorf(api.CodeLeaderNotAvailable, "searching a recovered partition: %v", err)
	case !found:
		return 0, errOldProducer
	}
	return offset, nil
}
