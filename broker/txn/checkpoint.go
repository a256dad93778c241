package txn

import (
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/wire"
)

// A checkpoint is all producers, sorted by transactional ID:
//
//	byte     version (1)
//	uvarint  number of producers; each:
//	           string transactional ID; varints producer ID, epoch, previous producer ID, previous epoch, next
//	           producer ID, timeout in ms
//	           byte state; uvarint number; varints began, updated; list of participants (topic, partition, uvarint
//	           partition ID)
//
// Equal states give equal bytes. No producers give no bytes at all.
const checkpointVersion = 1

// producerMin is how many bytes a producer takes at least.
const producerMin = 12

func encodeCheckpoint(producers map[string]*producer) []byte {
	if len(producers) == 0 {
		return nil
	}
	b := wire.PutUint([]byte{checkpointVersion}, uint64(len(producers)))
	for _, id := range slices.Sorted(maps.Keys(producers)) {
		b = putProducer(b, producers[id])
	}
	return b
}

func putProducer(b []byte, p *producer) []byte {
	b = putIdentity(putIdentity(wire.PutString(b, p.id), p.identity), p.previous)
	b = wire.PutInt(wire.PutInt(b, p.next), int64(p.timeoutMs))
	b = wire.PutUint(append(b, byte(p.state)), p.number)
	b = wire.PutInt(wire.PutInt(b, p.began), p.updated)
	return wire.PutList(b, p.participants, putParticipant)
}

// decodeCheckpoint checks the invariants that the steps rely on.
func decodeCheckpoint(b []byte) (map[string]*producer, error) {
	producers := map[string]*producer{}
	if len(b) == 0 {
		return producers, nil
	}
	r := newReader(b)
	switch v := r.Byte(); {
	case v > checkpointVersion:
		return nil, fmt.Errorf("%w: checkpoint version %d of transactions", wire.ErrNewerFormat, v)
	case v == 0:
		return nil, fmt.Errorf("%w: checkpoint version 0", wire.ErrMalformed)
	}
	for range r.Count(producerMin) {
		p := r.producer()
		if r.Err() != nil {
			break
		}
		if producers[p.id] != nil {
			r.Fail("duplicate transactional ID")
		}
		producers[p.id] = p
	}
	return producers, r.End()
}

func (r *reader) producer() *producer {
	p := &producer{
		id: r.Str(), identity: r.identity(), previous: r.identity(), next: r.Int(), timeoutMs: r.Int32(),
		state: State(r.Byte()), number: r.Uint(), began: r.Int(), updated: r.Int(),
		participants: wire.List(&r.Reader, participantMin, r.participant),
	}
	switch {
	case r.Err() != nil:
	case p.id == "" || p.producerID < 0 || p.epoch < 0:
		r.Fail("a transactional ID without a producer")
	case p.state >= states:
		r.Fail("unknown transaction state")
	case !p.open() && (len(p.participants) > 0 || p.next >= 0):
		r.Fail("partitions without a transaction")
	case !slices.IsSortedFunc(p.participants, compareParticipants):
		r.Fail("partitions out of order")
	}
	return p
}
