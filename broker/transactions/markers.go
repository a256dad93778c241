package transactions

import (
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/txn"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
)

const (
	// markAgainMin and markAgainMax are the pauses before a marker that could not be written is tried again.
	markAgainMin = 20 * time.Millisecond
	markAgainMax = time.Second
	// markPatience is how long a marker from another broker may take. The markers that came with it are answered
	// together, and are not to wait for a partition without a quorum. Whoever asks again finds the marker on its way.
	markPatience = 250 * time.Millisecond
)

// mark has the leaders of partitions write markers: see txn.Config. Those of different transactions travel together. A
// partition that cannot write holds up its own marker.
func (t *Transactions) mark(ctx context.Context, markers []txn.Marker) error {
	var g panics.Group
	for _, m := range markers {
		g.Go(func() error {
			pauses := wake.NewBackoff(markAgainMin, markAgainMax)
			for {
				err := t.markAnywhere(ctx, m)
				if err == nil {
					return nil
				}
				t.log.Debug("a marker could not be written yet", "topic", m.Topic, "partition", m.Partition, "error", err)
				if !wake.Pause(ctx, pauses.NextBackOff()) {
					return ctx.Err()
				}
			}
		})
	}
	return g.Wait()
}

// markAnywhere has the leader of a partition write a marker. All errors are *api.Error.
func (t *Transactions) markAnywhere(ctx context.Context, m txn.Marker) error {
	ctx, cancel := context.WithTimeout(ctx, t.route.CallTimeout)
	defer cancel()
	m.Participant, _ = t.locate(m.Participant)
	leader, err := t.route.LeaderByID(m.TopicPartition, m.ID)
	switch leader {
	case api.NoBroker:
		if err == nil {
			err = t.confirmDeleted(m.Participant)
		}
	case t.route.ID:
		err = t.markHere(ctx, m)
	default:
		_, err = t.marks.Call(ctx, metadata.ServerAddress(leader), m)
	}
	return t.route.Error(err, &m.TopicPartition)
}

// onMark serves markAnywhere of other brokers.
func (t *Transactions) onMark(ctx context.Context, m txn.Marker) (struct{}, error) {
	ctx, cancel := context.WithTimeout(ctx, markPatience)
	defer cancel()
	return struct{}{}, t.route.Error(t.markHere(ctx, m), &m.TopicPartition)
}

func (t *Transactions) markHere(ctx context.Context, m txn.Marker) error {
	m.Participant, _ = t.locate(m.Participant)
	if err := t.route.CheckIdentity(m.TopicPartition, m.ID); err != nil {
		if api.CodeOf(err) == api.CodeUnknownTopicOrPartition {
			return t.confirmDeleted(m.Participant) // then there is nothing to end
		}
		return err
	}
	h, err := t.route.LedHereNow(m.TopicPartition)
	if err != nil {
		return err
	}
	return t.MarkReplica(ctx, h, m)
}

// MarkReplica writes a marker to a replica that leads, also while a recovery keeps clients off it.
func (t *Transactions) MarkReplica(ctx context.Context, h *replicas.Replica, m txn.Marker) error {
	if m.Topic == coordinators.Topic {
		c := coordinators.Of(h)
		if c == nil {
			return api.Errorf(api.CodeCoordinatorNotAvailable, "%s is starting", h.Name())
		}
		return c.Groups.EndTxn(ctx, group.TxnEnd{ProducerID: m.ProducerID, Number: m.Number, Commit: m.Commit})
	}
	r, err := t.route.RecordsOf(h)
	if err != nil && api.CodeOf(err) == api.CodeInvalidTopic && m.Number > 0 {
		return nil // a client has added an internal topic, which takes no records
	}
	if err != nil {
		return err
	}
	term, err := r.Serving()
	if err != nil {
		return err
	}
	if err := t.resolveAcknowledgements(ctx, h, m); err != nil {
		return err
	}
	_, err = r.EndTransaction(ctx, partition.Marker{
		ProducerID: m.ProducerID, Epoch: m.Epoch, Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch, Number: m.Number,
	})
	if now, _ := r.Serving(); err == nil && now != term { // another leader may have prepared acknowledgements
		return api.Errorf(api.CodeLeaderNotAvailable, "%s has changed its leader", h.Name())
	}
	if m.Number > 0 && (errors.Is(err, partition.ErrMarkerFenced) || errors.Is(err, partition.ErrProducerFenced)) {
		return nil // a later transaction is open, so this one is over
	}
	return err
}

// WriteMarker implements api.TransactionAdmin.
func (t *Transactions) WriteMarker(ctx context.Context, tp api.TopicPartition, m api.TransactionMarker) error {
	if err := idempotent.RefuseOwn(m.Producer.ID); err != nil {
		return err
	}
	if err := t.refuseFenced(tp, m.Producer); err != nil {
		return t.route.Error(err, &tp)
	}
	return t.route.Error(t.markHere(ctx, txn.Marker{
		Participant: txn.Participant{TopicPartition: tp}, ProducerID: m.Producer.ID, Epoch: m.Producer.Epoch,
		Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch,
	}), &tp)
}

// refuseFenced fails if a partition knows a later epoch of the producer. The partition itself checks that only while a
// transaction is open, and an operator would be told that an abort has succeeded when the transaction had committed.
func (t *Transactions) refuseFenced(tp api.TopicPartition, producer api.ProducerID) error {
	h, err := t.route.LedHereNow(tp)
	if err != nil {
		return nil // markHere decides what that means
	}
	r, err := t.route.RecordsOf(h)
	if err != nil {
		return nil // likewise
	}
	for _, known := range r.Producers() {
		if known.ID == producer.ID && known.Epoch > producer.Epoch {
			return api.Errorf(api.CodeProducerFenced, "%s: the marker has epoch %d, and producer %d has epoch %d",
				h.Name(), producer.Epoch, known.ID, known.Epoch)
		}
	}
	return nil
}
