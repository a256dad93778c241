package kafka

import (
	"hash/maphash"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/proto/record"
)

// A partition refuses a producer that it does not know, unless the batch has sequence number 0. Such a refusal has one
// of two causes, and clients need a different code for each:
//
//   - The first batch was refused, and this one was on its way behind it. On OUT_OF_ORDER_SEQUENCE_NUMBER the client
//     sends both again.
//   - The partition has forgotten the producer, or its topic was made anew. On UNKNOWN_PRODUCER_ID the client goes on
//     with a new epoch. The other code would end librdkafka's producer for good.
//
// The connection tells them apart, since it has seen the first batch.

// firstBatchesMax bounds what a connection remembers. Beyond that, any producer's first batch may be missing.
const firstBatchesMax = 4096

// firstBatches are the batches with sequence number 0 that came by one connection and are not stored yet.
type firstBatches struct {
	mu       sync.Mutex
	pending  map[sequenceKey]struct{}
	overflow bool
}

// sequenceKey is a hash of a producer and a partition; 0 for a batch without a producer.
type sequenceKey uint64

var sequenceSeed = maphash.MakeSeed()

// note is called for each batch as it comes. It returns the key for stored and missing.
func (f *firstBatches) note(t *kmsg.ProduceRequestTopic, p *kmsg.ProduceRequestTopicPartition) sequenceKey {
	h, err := record.ParseHeader(p.Records)
	if err != nil || !h.Idempotent() {
		return 0
	}
	key := sequenceKey(maphash.Comparable(sequenceSeed, struct {
		topic     string
		topicID   [16]byte
		partition int32
		producer  int64
	}{t.Topic, t.TopicID, p.Partition, h.ProducerID}))
	if h.BaseSequence != 0 {
		return key
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pending == nil {
		f.pending = map[sequenceKey]struct{}{}
	}
	if len(f.pending) < firstBatchesMax {
		f.pending[key] = struct{}{}
	} else {
		f.overflow = true
	}
	return key
}

// stored notes that the partition has a batch of the producer, and so its first one.
func (f *firstBatches) stored(key sequenceKey) {
	if key == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.pending, key)
}

// missing says that the client may still have to repeat its first batch.
func (f *firstBatches) missing(key sequenceKey) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, pending := f.pending[key]
	return pending || f.overflow
}
