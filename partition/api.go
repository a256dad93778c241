package partition

import (
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
)

// AppendRequest is one batch to append.
type AppendRequest struct {
	// Batch is one RecordBatch v2. The replica keeps and changes it: after the call, whatever its outcome, the caller
	// must neither change it nor pass it again (a second stamp would alter an entry that is already in the log's
	// cache).
	Batch []byte
	// Expected, if not nil, must be the partition's next offset. A duplicate of an idempotent producer's batch is
	// answered first.
	Expected *record.Offset
	// Ticket is needed for the first batch of a transaction (ErrNotRegistered). It is ignored otherwise.
	Ticket *Ticket
	// Check, if not nil, validates the records.
	Check Check
	// ShardEpoch, unless it is 0, must not be below that of the partition (ErrSealed). See RaiseShardEpoch.
	ShardEpoch uint64
	// IfKey, if not nil, makes the append conditional (ErrKeyConflict). It needs Settings.KeyIndex. The caller's
	// goroutine looks the key up, also in AppendAsync. A duplicate of an idempotent producer's batch is answered first.
	IfKey *KeyCondition
	// MaxBytes replaces Settings.MaxMessageBytes for this batch if it is larger.
	MaxBytes int
	// User is whom the batch's producer ID counts for. The empty name is the broker's own, and is never refused with
	// ErrTooManyProducers.
	User string
	// Sequencing says how an idempotent producer's sequence number is checked.
	Sequencing Sequencing
}

// Sequencing is what the caller knows about a batch's place in the sequence of its producer.
type Sequencing uint8

const (
	// SequenceFromZero is for a producer that starts again from 0 after an UnknownProducerError.
	SequenceFromZero Sequencing = iota
	// SequenceFirstAttempt is SequenceFromZero for a batch that no earlier attempt may have stored. It is never answered
	// as a duplicate. If another writer has used its numbers, it is refused with ErrProducerFenced.
	SequenceFirstAttempt
	// SequenceResumes lets a producer continue at any sequence number where the partition has lost track of it. The
	// caller must know of no earlier batch that the producer may still send.
	SequenceResumes
	// SequenceFollows is for the other batches of a producer that uses SequenceResumes.
	SequenceFollows
)

// AppendResult says where a batch went.
type AppendResult struct {
	BaseOffset    record.Offset
	LogAppendTime int64 // Unix ms; -1 with CreateTime
	LogStart      record.Offset
	LeaderEpoch   int32
	Duplicate     bool // it was stored by an earlier call; BaseOffset is from then
}

// ReadRequest says what to read.
type ReadRequest struct {
	Offset    record.Offset
	MaxBytes  int // the first batch is returned even if it is larger
	Isolation record.Isolation
}

// ReadResult is what Read returns.
type ReadResult struct {
	record.Read
	record.Offsets
	LeaderEpoch int32
	// Crowded is set if the batches came from the object store, whose cache may not keep them for a second read.
	Crowded bool
}

// Status is a replica at a glance.
type Status struct {
	State         raft.RaftState
	Ready         bool               // leads and serves
	Leader        raft.ServerAddress // "" if not known
	LeaderID      raft.ServerID
	Term          uint64
	LastIndex     uint64
	CommitIndex   uint64
	AppliedIndex  uint64 // by the state machine; no-ops and barriers do not count, so it may stay below CommitIndex
	LogStart      record.Offset
	HighWatermark record.Offset
	Digest        uint64        // over all accepted batches; equal on all replicas at equal HighWatermark
	Bytes         int64         // on disk
	Clean         record.Offset // this replica was compacted up to here
	Servers       []raft.Server // latest configuration, perhaps not committed yet
	// ConfigurationCommitted says that Servers is committed, and applied here.
	ConfigurationCommitted bool
	LocalID                raft.ServerID
	Producers              int
	Followers              []Follower // of a leader: the other servers
	Err                    error      // why it failed
}
