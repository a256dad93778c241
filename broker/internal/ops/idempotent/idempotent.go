// Package idempotent is the broker's own idempotent producer, with which it appends for clients that have none.
//
// An append whose leader does not answer may be stored or not. The broker must send it again to avoid a loss, and the
// partition must recognize it to avoid a duplicate. So each batch has three numbers: a producer ID, an epoch and a
// sequence number. A partition stores a batch only directly after its predecessor, answers a repeated batch with its
// first result, and refuses all earlier epochs once it has stored a batch of a new one.
//
// The in-doubt rule prevents duplicates. A batch is in doubt once an attempt may have stored it, and then:
//
//  1. It is sent again only with the same records and the same numbers. It is not split, merged or renumbered.
//  2. A later refusal does not end the doubt, because the earlier attempt may still arrive. Only a proof that the batch
//     can never be stored does, such as the certain failure of its predecessor.
//  3. If the producer gives up, it reports an unknown outcome and begins a new epoch. The abandoned batch then cannot
//     be stored behind a later one.
//
// A batch that is not in doubt may be changed and renumbered freely. It is sent with the hint FirstAttempt, so that it
// cannot pass for the duplicate of another writer's batch.
//
// The package has no goroutines and no locks. Each writer batches and sends in its own way.
package idempotent

import (
	"context"
	"errors"
	"math"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Doubt is true for a batch that an attempt may have stored, or may still store. See the in-doubt rule above.
type Doubt bool

// Note records the error of an attempt that was sent, as route.Router.CallError returns it. A nil error has no effect.
func (d *Doubt) Note(err error) {
	if err != nil && MayBeStored(err) {
		*d = true
	}
}

// MayBeStored reports whether an attempt may have stored its batch in spite of an error: the answer was lost or came
// too late, or the leader itself does not know the outcome. An error without a code proves nothing, so it counts too.
func MayBeStored(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeRequestTimedOut, api.CodeInternal, api.CodeStorageError:
		return true
	}
	_, interrupted := errors.AsType[interruptedCall](err)
	return interrupted
}

// interruptedCall is implemented by transport.ErrConnLost and transport.ErrClosed, which this layer may not import.
type interruptedCall interface {
	error
	MayHaveExecuted()
}

// OutOfStep reports whether a batch was refused for its numbers. Either the partition has forgotten the producer, or
// another writer has used its ID, or a deposed leader has answered.
func OutOfStep(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeOutOfOrderSequence, api.CodeUnknownProducer, api.CodeDuplicateSequence, api.CodeProducerFenced:
		return true
	}
	return false
}

// Producer numbers the batches of one writer in one partition. The zero value has no ID yet.
type Producer struct {
	id       api.ProducerID
	sequence int32
}

// Init allocates an ID unless the producer has one. Call it before each attempt.
func (p *Producer) Init(ctx context.Context, source IDSource) error {
	if p.id.ID != 0 {
		return nil
	}
	id, err := NewID(ctx, source)
	if err == nil {
		p.id = id
	}
	return err
}

// ID returns the producer ID and the epoch.
func (p *Producer) ID() api.ProducerID { return p.id }

// Sequence returns the sequence number of the first record that Advance has not counted.
func (p *Producer) Sequence() int32 { return p.sequence }

// Advance counts the records of a batch.
func (p *Producer) Advance(records int) { p.sequence = record.AddSequence(p.sequence, int32(records)) }

// Restart begins a new epoch at sequence number 0. No batch that is in doubt may be sent again afterwards.
func (p *Producer) Restart() { *p = Producer{id: NextEpoch(p.id)} }

// DropID is Restart with a new ID, which Init allocates. It is for an ID that another writer has used.
func (p *Producer) DropID() { *p = Producer{} }

// Resync follows a refusal that is OutOfStep, and renumbers the unanswered batches so that the partition accepts them.
// If one of them is in doubt, the numbers stay: the refusal may come from a deposed leader while the new leader has
// the batch.
func (p *Producer) Resync(refusal error, inDoubt Doubt) {
	switch {
	case bool(inDoubt):
	case api.CodeOf(refusal) == api.CodeProducerFenced:
		p.DropID()
	default:
		p.Restart()
	}
}

// NextEpoch returns the next epoch of an ID. It returns the zero value if the epochs are used up.
// The MQTT state machine applies it, so its results must never change.
func NextEpoch(id api.ProducerID) api.ProducerID {
	if id.Epoch+1 == math.MaxInt16 {
		return api.ProducerID{}
	}
	return api.ProducerID{ID: id.ID, Epoch: id.Epoch + 1}
}
