package kinesis

import (
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/proto/record"
)

// sequence is a sequence number. Clients store these, so the format must not change. It has 56 digits, like those of
// AWS, and sorts alike as a number and as text:
//
//	4 | the stream's creation time (15) | shard (20) | position (20)
//
// The record at offset n has position 2n+1. Position 2n lies just before that record, and means the same for
// AT_SEQUENCE_NUMBER and AFTER_SEQUENCE_NUMBER. The bounds of shards and continuations have even positions.
type sequence struct {
	createdMs int64
	shard     shard.ID
	position  int64
}

func sequenceOf(s *streams.Stream, id shard.ID, offset record.Offset) string {
	return sequence{s.CreatedMs, id, 2*int64(offset) + 1}.String()
}

func sequenceBefore(s *streams.Stream, id shard.ID, offset record.Offset) string {
	return sequence{s.CreatedMs, id, 2 * int64(offset)}.String()
}

func (q sequence) String() string {
	return streams.SequenceNumber(q.createdMs, q.shard, q.position)
}

func (q sequence) at() record.Offset    { return record.Offset(q.position / 2) }
func (q sequence) after() record.Offset { return record.Offset(q.position/2 + q.position%2) }

func parseSequence(text string) (q sequence, ok bool) {
	if len(text) != 56 {
		return q, false
	}
	number := func(digits string) int64 {
		n, _ := strconv.ParseUint(digits, 10, 63) // the comparison below finds errors
		return int64(n)
	}
	q = sequence{number(text[1:16]), shard.ID(number(text[16:36])), number(text[36:])}
	return q, q.String() == text
}
