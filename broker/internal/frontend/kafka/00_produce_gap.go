package kafka

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A refused batch leaves a gap before the next one in flight. After OUT_OF_ORDER_SEQUENCE_NUMBER for that one,
// librdkafka begins a new epoch. Whether it should depends on the first refusal:
//
//   - After a final refusal the gap remains, and the client is told of it, as in Kafka. A transactional producer would
//     otherwise keep its epoch when it aborts, and its next transaction would fail.
//   - After a retriable refusal the client's retry closes the gap, so the next batch gets a retriable error too. A new
//     epoch would abort a valid transaction, or repeat batches that a former leader has stored. Kafka reports this gap
//     too, but meets it less often: there, a broker that pauses for a few seconds causes no election.
//
// The Java client also begins a new epoch when a batch is refused for its records, such as for their size. Behind a
// retriable refusal, that refusal is therefore postponed to the batch's retry. A transaction is aborted instead, which
// repeats nothing.
//
// Partitions report their refusals in any order, so the code is chosen when the response is sent.

// refusedBatches has the idempotent batches that a response refuses.
type refusedBatches struct {
	mu   sync.Mutex
	list []refusedBatch
}

type refusedBatch struct {
	trackedBatch
	code *int16 // in the response
}

func (r *refusedBatches) add(b trackedBatch, code *int16) {
	if b.key == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, refusedBatch{b, code})
}

// refusedReply is a response to Produce that has an error.
type refusedReply struct {
	*kmsg.ProduceResponse
	refused []refusedBatch
}

// setRefusalCodes is called for each reply in the order of the connection.
func (u *unstoredBatches) setRefusalCodes(rep reply) {
	var refused []refusedBatch
	switch rep := rep.(type) {
	case refusedReply:
		refused = rep.refused
	case *largeReply:
		refused = rep.refused.list
	}
	for _, b := range refused {
		*b.code = u.refusalCode(b.trackedBatch, *b.code)
	}
}

// refusalCode returns the code that the client gets for a refused batch.
func (u *unstoredBatches) refusalCode(b trackedBatch, code int16) int16 {
	u.mu.Lock()
	defer u.mu.Unlock()
	s, tracked := u.sequences[b.key]
	if !tracked {
		return code
	}
	behindRefusal := b.follows && s.refusedEnd == b.begin
	if behindRefusal && s.retriable && b.renumbersAfter(code) {
		code = errNotEnoughReplicas
	}
	gapRemains := behindRefusal && !s.retriable
	s.refusedEnd, s.retriable = b.end, isRetriableProduce(code) && !gapRemains
	u.sequences[b.key] = s
	return code
}

// renumbersAfter reports whether a refusal makes clients send their earlier batches again under a new epoch.
func (b trackedBatch) renumbersAfter(code int16) bool {
	switch code {
	case errMessageTooLarge, errInvalidRecord, errInvalidTimestamp, errPolicyViolation:
		return !b.transactional
	}
	return code == errOutOfOrderSequence
}

// isRetriableProduce leaves out CORRUPT_MESSAGE, which the protocol calls retriable and librdkafka does not retry.
func isRetriableProduce(code int16) bool {
	switch code {
	case errNotLeader, errRequestTimedOut, errNotEnoughReplicas, errKafkaStorage, errUnknownTopicOrPartition,
		errUnknownTopicID:
		return true
	}
	return false
}
