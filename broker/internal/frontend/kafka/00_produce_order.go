package kafka

import (
	"hash/maphash"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A partition that has lost track of a producer accepts it at any sequence number, as in Kafka. It must not accept a
// batch that was sent behind a refused one, because the refused one could then never follow. The connection sees both:
//
//  1. Only the oldest batch of a producer that is not stored yet may resume the sequence. A batch counts from its
//     arrival, because its refusal may become known only after the next one has arrived.
//  2. A later batch is refused with a retriable error, unless it continues what the partition knows.
//  3. Clients resend in order. So a batch that comes again is the oldest: the client has resent the earlier ones or
//     has given them up, as it does with one that is too large.
//  4. The Java client sends to a new leader or topic ID while earlier batches are still on their way to the old one. It
//     resends a batch only when that is its oldest. So only a batch that comes again may resume its sequence.

// javaClient is the software name of Kafka's Java client in ApiVersions.
const javaClient = "apache-kafka-java"

// unstoredMax bounds the producers and partitions that a connection tracks. Beyond it, an arbitrary one is dropped.
// Its next batch then counts as its oldest, as every batch does in Kafka.
const unstoredMax = 4096

// unstoredBatches has the batches that came by one connection and are not stored yet.
type unstoredBatches struct {
	mu sync.Mutex
	// ends has the position behind the latest such batch of each producer and partition.
	ends map[sequenceKey]sequencePosition
}

// sequenceKey is a hash of a producer and a partition.
type sequenceKey uint64

type sequencePosition struct {
	epoch    int16
	sequence int32
}

// follows reports whether p is at or behind q in the same epoch. Sequence numbers wrap at 2^31.
func (p sequencePosition) follows(q sequencePosition) bool {
	return p.epoch == q.epoch && (p.sequence-q.sequence)&(1<<30) == 0
}

// trackedBatch is a batch in unstoredBatches. The zero value is a batch without a producer.
type trackedBatch struct {
	key    sequenceKey
	end    sequencePosition
	oldest bool
	resent bool // it is the oldest, and the connection has seen it or a later one
}

var sequenceSeed = maphash.MakeSeed()

// arrive is called for each batch in the order of the connection, also for one that is refused at once. The topic
// counts as the request names it, because this broker may learn of a topic ID between two batches.
func (u *unstoredBatches) arrive(t *kmsg.ProduceRequestTopic, p *kmsg.ProduceRequestTopicPartition) trackedBatch {
	h, err := record.ParseHeader(p.Records)
	if err != nil || !h.Idempotent() {
		return trackedBatch{}
	}
	b := trackedBatch{end: sequencePosition{h.ProducerEpoch, record.AddSequence(h.LastSequence(), 1)}}
	b.key = sequenceKey(maphash.Comparable(sequenceSeed, struct {
		topic     string
		topicID   [16]byte
		partition int32
		producer  int64
	}{t.Topic, t.TopicID, p.Partition, h.ProducerID}))
	u.mu.Lock()
	defer u.mu.Unlock()
	end, tracked := u.ends[b.key]
	b.oldest = !tracked || !sequencePosition{h.ProducerEpoch, h.BaseSequence}.follows(end)
	b.resent = tracked && b.oldest
	if !tracked {
		u.makeRoom()
	}
	u.ends[b.key] = b.end
	return b
}

func (u *unstoredBatches) makeRoom() {
	if u.ends == nil {
		u.ends = map[sequenceKey]sequencePosition{}
	}
	if len(u.ends) < unstoredMax {
		return
	}
	for key := range u.ends {
		delete(u.ends, key)
		return
	}
}

// stored notes that the partition has a batch. If that is the latest, the client will send none of the earlier ones.
func (u *unstoredBatches) stored(b trackedBatch) {
	if b.key == 0 {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.ends[b.key] == b.end {
		delete(u.ends, b.key)
	}
}

// hint returns what the partition is told about a batch. From Produce version 12 on, each transaction begins at
// sequence number 0 (KIP-890). Any other beginning would mean that a part of the transaction is missing.
func (p *produced) hint(b trackedBatch) idempotent.Hint {
	switch {
	case p.transactional && p.version >= 12:
		return idempotent.NoHint
	case b.resent, b.oldest && !p.java:
		return idempotent.Resumes
	}
	return idempotent.Follows
}

// unknownProducerCode is the code of a batch whose producer the partition does not know.
func (p *produced) unknownProducerCode(b trackedBatch) int16 {
	switch {
	case p.hint(b) == idempotent.Follows: // several clients would fail the batch after OUT_OF_ORDER_SEQUENCE_NUMBER
		return errNotEnoughReplicas
	case b.oldest: // the client aborts its transaction
		return errUnknownProducerID
	}
	return errOutOfOrderSequence
}
