package kafka

import (
	"hash/maphash"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A partition that has lost track of a producer accepts it at any sequence number, as in Kafka. An earlier batch can
// then never follow. So only the producer's oldest unstored batch may resume the sequence, and the others get a
// retriable error. Clients resend in order, which gives the rule:
//
//	A batch is the oldest if its sequence number steps back on its connection, within one epoch.
//
// A batch counts from its arrival, because its refusal may become known only after the next one has arrived. A client
// that has given a batch up, as one that is too large, steps back when it resends the next.
//
// The requests do not show whether a batch is the oldest if it has no unstored predecessor on its connection, and no
// answer suits all clients. The Java client sends new batches while older ones are on their way to another leader or
// wait under an earlier epoch, so it must be refused once. kafkajs and kafka-python can lose records after any
// refusal. Every client but Java's is therefore accepted, as in Kafka.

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

// after reports whether p comes after a sequence number of its epoch. Sequence numbers wrap at 2^31.
func (p sequencePosition) after(sequence int32) bool { return (sequence-p.sequence)&(1<<30) != 0 }

// trackedBatch is a batch in unstoredBatches. The zero value is a batch without a producer.
type trackedBatch struct {
	key    sequenceKey
	end    sequencePosition
	oldest bool
	// renumbers says that the client would answer a gap before this batch with a new epoch.
	renumbers bool
}

var sequenceSeed = maphash.MakeSeed()

// arrive is called for each batch in the order of the connection, also for one that is refused at once. The topic
// counts as the request names it, because this broker may learn of a topic ID between two batches.
func (u *unstoredBatches) arrive(
	t *kmsg.ProduceRequestTopic, p *kmsg.ProduceRequestTopicPartition, software string,
) trackedBatch {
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
	if tracked && end.epoch == h.ProducerEpoch {
		b.oldest = end.after(h.BaseSequence)
	} else {
		b.oldest = software != javaClient
	}
	b.renumbers = !b.oldest && isLibrdkafka(software)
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
	case b.oldest:
		return idempotent.Resumes
	}
	return idempotent.Follows
}

// isLibrdkafka recognises the software names of librdkafka and of the clients that wrap it.
func isLibrdkafka(software string) bool {
	return strings.Contains(software, "rdkafka") || strings.HasPrefix(software, "confluent-kafka-")
}

// refusalCode hides a gap that the refusal of an earlier batch on the connection may have left. librdkafka would resend
// all its unacknowledged batches under a new epoch, and a former leader may have stored some of them. After a retriable
// error it resends them as they are, and its oldest batch is told of a gap that remains.
func (b trackedBatch) refusalCode(code int16) int16 {
	if code == errOutOfOrderSequence && b.renumbers {
		return errNotEnoughReplicas
	}
	return code
}

// unknownProducerCode is the code of a batch whose producer the partition does not know.
func (p *produced) unknownProducerCode(b trackedBatch) int16 {
	switch p.hint(b) {
	case idempotent.Follows: // several clients would fail the batch after OUT_OF_ORDER_SEQUENCE_NUMBER
		return errNotEnoughReplicas
	case idempotent.Resumes: // the cluster's feature level does not allow it yet
		return errUnknownProducerID
	}
	return errOutOfOrderSequence
}
