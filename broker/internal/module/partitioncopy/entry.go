package partitioncopy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A request has at most so many entries. It takes no further entry once it has requestBytes.
const entriesMax, requestBytes = 4096, 384 << 10

// step says what a request asks for. The values are sent between clusters.
type step byte

const (
	// In these two, an entry stands for a partition. Its Digest is the sum of those that the caller knows.
	stepSourceDigests step = iota + 1
	stepTargetDigests

	stepBase
	stepExport
	stepImport // the Base of an entry is its patch
)

type entry struct {
	tp api.TopicPartition
	id api.PartitionID // only within a cluster
	Want
}

func (e entry) size() int { return len(e.tp.Topic) + len(e.Name) + len(e.Base) + 40 }

type request struct {
	step    step
	final   bool
	entries []entry
}

// encode leaves out the topic of an entry if the previous one has the same.
func (r request) encode() []byte {
	var topic string
	return wire.PutList(wire.PutBool([]byte{byte(r.step)}, r.final), r.entries, func(b []byte, e entry) []byte {
		if e.tp.Topic == topic {
			b = wire.PutString(b, "")
		} else {
			b, topic = wire.PutString(b, e.tp.Topic), e.tp.Topic
		}
		b = wire.PutUint(wire.PutInt(b, int64(e.tp.Partition)), uint64(e.id))
		return wire.PutInt(wire.PutBytes(wire.PutUint(putKey(b, e.Key), e.Digest), e.Base), int64(e.End))
	})
}

func decodeRequest(b []byte) (request, error) {
	r := wire.NewReader(b)
	req := request{step: step(r.Byte()), final: r.Bool()}
	count := r.Count(8)
	if count > entriesMax {
		r.Fail("too many entries")
	}
	var topic string
	for ; count > 0 && r.Err() == nil; count-- {
		topic = cmp.Or(r.Str(), topic)
		e := entry{tp: api.TopicPartition{Topic: topic, Partition: r.Int32()}, id: api.PartitionID(r.Uint()),
			Want: Want{Key: readKey(&r), Digest: r.Uint(), Base: r.Bytes(), End: record.Offset(r.Int())}}
		if e.tp.Partition < 0 || e.End < 0 {
			r.Fail("a negative partition or offset")
		}
		req.entries = append(req.entries, e)
	}
	return req, r.End()
}

func putKey(b []byte, k Key) []byte { return wire.PutString(wire.PutBool(b, k.Subscription), k.Name) }
func readKey(r *wire.Reader) Key    { return Key{Subscription: r.Bool(), Name: r.Str()} }

// status is the outcome of an entry. The values are sent between clusters.
type status byte

const (
	statusDeferred  status = iota // the reply had no room for it
	statusUnchanged               // the caller has it
	statusDone
	statusMore    // done, and the item needs another patch
	statusFailed  // the next round may succeed; the data is the reason
	statusRefused // the item cannot be copied; likewise
)

type result struct {
	status status
	data   []byte
}

func failure(err error) result {
	out := result{statusFailed, fmt.Appendf(nil, "%.300s", err.Error())}
	if coded, ok := errors.AsType[*api.Error](err); ok && !coded.Code.Retriable() && coded.Code != api.CodeInternal {
		out.status = statusRefused
	}
	return out
}

func putResult(b []byte, r result) []byte {
	b = append(b, byte(r.status))
	if r.status < statusDone {
		return b
	}
	return wire.PutBytes(b, r.data)
}

// decodeResults reads the reply to a request with count entries.
func decodeResults(b []byte, count int) ([]result, error) {
	r := wire.NewReader(b)
	if r.Count(1) != count {
		r.Fail("the results do not match the request")
	}
	results := make([]result, count)
	for i := range results {
		results[i].status = status(r.Byte())
		if results[i].status > statusRefused {
			r.Fail("unknown status")
		}
		if results[i].status >= statusDone {
			results[i].data = r.Bytes()
		}
	}
	return results, r.End()
}

// digests are those of a partition's items.
type digests map[Key]uint64

// sum is 0 for a partition without items.
func (d digests) sum() (sum uint64) {
	var b []byte
	for k, digest := range d {
		b = wire.PutUint(putKey(b[:0], k), digest)
		sum += Digest(b)
	}
	return sum
}

// keys returns the subscriptions last, because they may depend on the other items.
func (d digests) keys() []Key {
	return slices.SortedFunc(maps.Keys(d), func(a, b Key) int {
		if a.Subscription == b.Subscription {
			return cmp.Compare(a.Name, b.Name)
		}
		if a.Subscription {
			return 1
		}
		return -1
	})
}

func (d digests) encode() []byte {
	return wire.PutList(nil, d.keys(), func(b []byte, k Key) []byte { return wire.PutUint(putKey(b, k), d[k]) })
}

func decodeDigests(b []byte) (digests, error) {
	r, d := wire.NewReader(b), digests{}
	for range r.Count(3) {
		k := readKey(&r)
		d[k] = r.Uint()
	}
	return d, r.End()
}
