package kafka

import (
	"encoding/binary"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

// fetchReply is a fetch response that is written from the stored batches without copying them.
type fetchReply struct {
	version        int16
	throttleMillis int32
	errorCode      int16
	sessionID      int32
	topics         []fetchedTopic
	partitions     []fetchedPartition // the memory of all topics' partitions
	hints          hints
	fetch          *sessionFetch // owns the memory of partitions; may be nil
	// held is the part of Server.responses that the records take.
	held holding
	lent lent
}

// holding is a number of bytes taken from a semaphore.
type holding struct {
	from  *server.Budget
	bytes int64
}

// release implements holder.
func (f *fetchReply) release() {
	f.lent.giveBack()
	if f.held.bytes > 0 {
		f.held.from.Release(f.held.bytes)
		f.held.bytes = 0
	}
	if f.fetch != nil {
		f.fetch.recycle()
		f.fetch, f.topics, f.partitions = nil, nil, nil
	}
}

// rereadable reports whether the response has records, and can drop nearly all of them. Those of the offsets topic
// are computed, so they have to stay.
func (f *fetchReply) rereadable() bool {
	computed := 0
	for _, t := range f.topics {
		if t.resolved != offsetstopic.Name {
			continue
		}
		for _, p := range t.partitions {
			for _, batch := range p.batches {
				computed += len(batch)
			}
		}
	}
	return f.held.bytes > 0 && computed <= 2*copyBytes
}

// fetchedTopic is a run of partitions of one topic. A topic may have several runs in one response, since the partitions
// are in the order of the session.
type fetchedTopic struct {
	name       string
	resolved   string // the name, also if the client has given the ID
	id         [16]byte
	partitions []fetchedPartition
}

type fetchedPartition struct {
	partition int32
	errorCode int16
	offsets   record.Offsets
	leader    leaderHint
	preferred *api.Endpoint // the replica to read from instead; nil: none
	batches   [][]byte
	aborted   []record.AbortedTransaction
}

// noOffsets are those of a partition that has an error.
var noOffsets = record.Offsets{LogStart: -1, Stable: -1, HighWatermark: -1}

// add appends a partition.
func (f *fetchReply) add(t *fetchTarget, p fetchedPartition) {
	if n := len(f.topics); n == 0 || f.topics[n-1].name != t.topic || f.topics[n-1].id != t.id {
		f.topics = append(f.topics, fetchedTopic{name: t.topic, resolved: t.name, id: t.id})
	}
	last := &f.topics[len(f.topics)-1]
	f.partitions = append(f.partitions, p)
	last.partitions = f.partitions[len(f.partitions)-len(last.partitions)-1:]
}

// SetThrottle implements kmsg.SetThrottleResponse.
func (f *fetchReply) SetThrottle(ms int32) { f.throttleMillis = ms }

// IsFlexible implements reply.
func (f *fetchReply) IsFlexible() bool { return f.version >= 12 }

// AppendTo implements reply.
func (f *fetchReply) AppendTo(b []byte) []byte {
	for _, p := range f.buffers(nil) {
		b = append(b, p...)
	}
	return b
}

// buffers implements scattered. What stands between the batches is short and written into pieces of one buffer.
func (f *fetchReply) buffers(begin []byte) [][]byte {
	bytes, pieces := f.estimate()
	e := fetchEncoder{b: slices.Grow(begin, bytes), pieces: make([][]byte, 0, pieces), version: f.version,
		flexible: f.IsFlexible()}
	e.int32(f.throttleMillis)
	if f.version >= 7 {
		e.int16(f.errorCode)
		e.int32(f.sessionID)
	}
	e.length(len(f.topics))
	for i := range f.topics {
		e.topic(&f.topics[i])
	}
	e.endpoints(f.hints.brokers)
	e.cut()
	return e.pieces
}

// estimate returns the usual size of the response without its batches, and the number of its pieces.
func (f *fetchReply) estimate() (bytes, pieces int) {
	const responseBytes, topicBytes, partitionBytes = 16, 22, 42
	bytes, pieces = responseBytes, 1
	for i := range f.topics {
		t := &f.topics[i]
		bytes += topicBytes + len(t.name) + partitionBytes*len(t.partitions)
		for j := range t.partitions {
			if n := len(t.partitions[j].batches); n > 0 {
				pieces += n + 1
			}
		}
	}
	return bytes, pieces
}

// fetchEncoder writes fetch responses, and the produce responses that have no errors.
type fetchEncoder struct {
	version  int16
	flexible bool
	b        []byte // what is being written
	pieces   [][]byte
}

func (e *fetchEncoder) int16(v int16) { e.b = binary.BigEndian.AppendUint16(e.b, uint16(v)) }
func (e *fetchEncoder) int32(v int32) { e.b = binary.BigEndian.AppendUint32(e.b, uint32(v)) }
func (e *fetchEncoder) int64(v int64) { e.b = binary.BigEndian.AppendUint64(e.b, uint64(v)) }

// length writes the length of an array or of bytes.
func (e *fetchEncoder) length(n int) {
	if e.flexible {
		e.b = binary.AppendUvarint(e.b, uint64(n)+1)
	} else {
		e.int32(int32(n))
	}
}

func (e *fetchEncoder) tags() {
	if e.flexible {
		e.b = append(e.b, 0)
	}
}

// endpoints ends the response with the addresses of leaders elsewhere (v16, tag 0).
func (e *fetchEncoder) endpoints(brokers []kafkaBroker) {
	if e.version < 16 || len(brokers) == 0 {
		e.tags()
		return
	}
	inner := fetchEncoder{version: e.version, flexible: true}
	inner.length(len(brokers))
	for _, b := range brokers {
		inner.int32(b.id)
		inner.string(b.host)
		inner.int32(b.port)
		if b.rack == nil {
			inner.b = append(inner.b, 0)
		} else {
			inner.string(*b.rack)
		}
		inner.tags()
	}
	e.tag(0, inner.b)
}

// leader ends a partition, with its leader elsewhere if there is one to tell (v12, tag 1).
func (e *fetchEncoder) leader(h leaderHint) {
	if !e.flexible || h.id < 0 {
		e.tags()
		return
	}
	inner := fetchEncoder{flexible: true}
	inner.int32(h.id)
	inner.int32(h.epoch)
	inner.tags()
	e.tag(1, inner.b)
}

// tag writes a list of tagged fields with this one in it.
func (e *fetchEncoder) tag(tag byte, value []byte) {
	e.b = append(e.b, 1, tag)
	e.b = binary.AppendUvarint(e.b, uint64(len(value)))
	e.b = append(e.b, value...)
}

func (e *fetchEncoder) string(s string) {
	e.length(len(s))
	e.b = append(e.b, s...)
}

// cut ends the piece that is being written. The next one uses the rest of its memory.
func (e *fetchEncoder) cut() {
	if len(e.b) > 0 {
		e.pieces = append(e.pieces, e.b)
	}
	e.b = e.b[len(e.b):]
}

// topicName writes a topic's name or ID. Fetch and Produce both have the ID from version 13 on.
func (e *fetchEncoder) topicName(name string, id [16]byte) {
	name = clip(name)
	switch {
	case e.version >= 13:
		e.b = append(e.b, id[:]...)
	case e.flexible:
		e.string(name)
	default:
		e.int16(int16(len(name)))
		e.b = append(e.b, name...)
	}
}

func (e *fetchEncoder) topic(t *fetchedTopic) {
	e.topicName(t.name, t.id)
	e.length(len(t.partitions))
	for i := range t.partitions {
		e.partition(&t.partitions[i])
	}
	e.tags()
}

func (e *fetchEncoder) partition(p *fetchedPartition) {
	e.int32(p.partition)
	e.int16(p.errorCode)
	e.int64(int64(p.offsets.HighWatermark))
	e.int64(int64(p.offsets.Stable))
	if e.version >= 5 {
		e.int64(int64(p.offsets.LogStart))
	}
	e.length(len(p.aborted))
	for _, a := range p.aborted {
		e.int64(a.ProducerID)
		e.int64(int64(a.FirstOffset))
		e.tags()
	}
	if e.version >= 11 {
		preferred := int32(-1)
		if p.preferred != nil {
			preferred = int32(p.preferred.ID)
		}
		e.int32(preferred)
	}
	size := 0
	for _, b := range p.batches {
		size += len(b)
	}
	e.length(size)
	if size > 0 {
		e.cut()
		e.pieces = append(e.pieces, p.batches...)
	}
	e.leader(p.leader)
}
