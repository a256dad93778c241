package idempotent

import "github.com/flotilla-log/flotilla/proto/record"

// Hint is what the sender of a batch knows about its place in the producer's sequence. It travels in the batch's leader
// epoch, which is outside the CRC and has no meaning until the leader stamps it. So it reaches the leader by every peer
// call, and a leader of an earlier release ignores it.
type Hint int32

// The hints are below -1, which no client and no stored batch has as a leader epoch. Never renumber them.
const (
	// NoHint is for a producer that begins at sequence number 0 in a partition that does not know it.
	NoHint Hint = -1
	// FirstAttempt says that no earlier attempt may have stored the batch. If the partition has these numbers, another
	// writer has used them, and the batch is refused with api.CodeProducerFenced.
	FirstAttempt Hint = -2
	// Resumes is for the oldest unstored batch of a producer that keeps its numbers when a partition has lost track of
	// it, as Kafka's do. Such a partition accepts the batch at any sequence number.
	Resumes Hint = -3
	// Follows is for the later batches of such a producer. They must not overtake the oldest.
	Follows Hint = -4
)

// Set writes the hint into a batch that has a whole header and is not appended yet.
func (h Hint) Set(batch []byte) { record.Stamp(batch, 0, int32(h)) }

// HintOf returns the hint of a batch that is not appended yet. A value that is none of the constants means NoHint.
func HintOf(h record.Header) Hint { return Hint(h.LeaderEpoch) }

// Hint returns the hint for the next attempt of a batch.
func (d Doubt) Hint() Hint {
	if d {
		return NoHint
	}
	return FirstAttempt
}

// AdmitClient checks the producer ID of a batch that a client has encoded, and replaces whatever the client has put in
// the place of the hint. A front end must call it for each such batch. A malformed batch is left to the partition.
func AdmitClient(batch []byte, hint Hint) error {
	h, err := record.ParseHeader(batch)
	if err != nil || !h.Idempotent() {
		return nil
	}
	hint.Set(batch)
	return RefuseOwn(h.ProducerID)
}
