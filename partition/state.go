package partition

import (
	"errors"
	"fmt"
	"math/bits"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// state is the replicated state machine. apply is deterministic: its only inputs are the entries of the log, in order;
// the clock is the largest time at which a leader appended one of them, since the last rewind.
//
// raft's FSM goroutine writes it; everyone else reads it, under mu.
type state struct {
	mu          sync.RWMutex
	snapshot                  // what a checkpoint holds
	applied     raftlog.Index // of the last entry that apply saw
	appliedTerm uint64
	config      raft.Configuration // the last committed one
	configIndex raftlog.Index
	host        Machine         // nil: none
	marks       marks           // digests, see digest.go
	torn        bool            // a panic has interrupted an entry: the state must not be checkpointed or compared
	account     ProducerAccount // nil: none
	charged     int64           // to account, in bytes
	// sums knows the CRC-32C of the payloads of entries that were written a moment ago; nil: none.
	sums func(index uint64, payload []byte) (uint32, bool)
}

// applyResult is what the state machine answers for one entry.
type applyResult struct {
	accepted bool // for a batch: its stamp matched
	value    any  // of Machine.Apply
	trimmed  bool // the log start, the trim index or the catalog changed
	config   bool // the configuration changed
}

// apply applies one entry: a command or a configuration. An error is final: the replica does not understand the log and
// must stop.
func (s *state) apply(l *raft.Log) (applyResult, error) {
	s.tick(l.AppendedAt)
	res, err := s.applyEntry(l)
	s.chargeProducers()
	if err != nil {
		return res, fmt.Errorf("entry %d: %w", l.Index, err)
	}
	s.applied, s.appliedTerm = raftlog.Index(l.Index), l.Term
	return res, nil
}

func (s *state) applyEntry(l *raft.Log) (applyResult, error) {
	switch {
	case l.Type == raft.LogConfiguration:
		config, err := raftlog.DecodeConfiguration(l.Data)
		s.config, s.configIndex = config, raftlog.Index(l.Index)
		return applyResult{config: true}, err
	case len(l.Data) == 0:
		return applyResult{}, fmt.Errorf("%w: it is empty", errCommand)
	case raftlog.IsBatch(l.Type, l.Data):
		return s.applyBatch(l)
	case l.Data[0] < ownCommandMin:
		value, err := s.applyMachine(l.Data, l.Index)
		return applyResult{value: value}, err
	default:
		return s.applyOwn(l)
	}
}

// checksum is the CRC of a batch's bytes as they are, or as they were when they were written to the disk. Of a
// compacted batch it is the original's, if the bytes that are left are sound.
func (s *state) checksum(l *raft.Log, original record.Header, compacted bool) uint32 {
	if compacted && record.Intact(l.Data) {
		return original.CRC
	}
	if s.sums != nil {
		if sum, ok := s.sums(l.Index, l.Data); ok {
			return record.ChecksumOf(l.Data, sum)
		}
	}
	return record.Checksum(l.Data)
}

// tick moves the clock, never backwards. Times before 1970, and the zero time of a bootstrap entry, do not count.
func (s *state) tick(at time.Time) {
	if ns := at.UnixNano(); !at.IsZero() && ns > s.clock {
		s.clock = ns
	}
}

// tickWriting moves the writing clock by the time since the batch before, but not by more than a day.
func (s *state) tickWriting() {
	if s.lastBatch != 0 {
		s.writing += min(s.clock-s.lastBatch, writingStepNs)
	}
	s.lastBatch = s.clock
}

// applyBatch accepts the batch or leaves everything as it is. It must not keep l.Data, which may be recycled.
func (s *state) applyBatch(l *raft.Log) (applyResult, error) {
	after, ok := raftlog.Accept(l, s.next)
	if !ok {
		return applyResult{}, nil
	}
	h, compacted, err := raftlog.OriginalHeader(l)
	if err != nil {
		return applyResult{}, err
	}
	begins, ends, err := s.transactionIn(h, l)
	if err != nil {
		return applyResult{}, err
	}
	s.next = after
	s.digest = mixDigest(s.digest, h.BaseOffset, s.checksum(l, h, compacted))
	s.tickWriting()
	switch {
	case s.mirror.role.Mode.mirrored():
		return applyResult{accepted: true}, s.applyMirrored(h, l)
	case ends != nil:
		s.producers.end(*ends, s.writing)
	case h.Idempotent():
		s.producers.record(h, begins, s.writing)
	}
	value, err := s.applyPiggyback(l)
	return applyResult{accepted: true, value: value}, err
}

// transactionIn tells which transaction a batch begins, or ends as a marker. What the leader knew of the producer's
// transaction came with the entry. The state here has to say the same: else this replica would show its readers other
// records than the others do, and it stops.
func (s *state) transactionIn(h record.Header, l *raft.Log) (begins *openTransaction, ends *record.Marker, err error) {
	if !h.Idempotent() || s.mirror.role.Mode.mirrored() {
		return nil, nil, nil
	}
	t, told, err := raftlog.TransactionOf(l.Extensions)
	if err != nil {
		return nil, nil, err
	}
	p := s.producers.get(h.ProducerID)
	open := p != nil && p.open != nil
	switch {
	case h.Attributes.IsControl():
		m, err := record.ParseMarker(l.Data)
		if err != nil {
			return nil, nil, fmt.Errorf("%w: a newer release may have written it: %w", errCommand, err)
		}
		if !open || p.open.Transaction != t {
			return nil, nil, fmt.Errorf("producer %d: %w: the marker ends %+v", h.ProducerID, errDiverged, t)
		}
		return nil, &m, nil
	case told != (h.Attributes.IsTransactional() && !open):
		return nil, nil, fmt.Errorf("producer %d: %w: a transaction is open: %v; the batch begins one: %v", h.ProducerID,
			errDiverged, open, told)
	case told:
		return &openTransaction{Transaction: t, since: s.clock}, nil, nil
	}
	return nil, nil, nil
}

// errDiverged says that an entry was made for another state than this replica has.
var errDiverged = errors.New("the replica's state differs from the leader's")

// offsets are where readers begin and end.
func (s *state) offsets() record.Offsets {
	o := record.Offsets{LogStart: s.logStart, Stable: s.next, HighWatermark: s.next}
	if p := s.producers.open.oldest; p != nil {
		o.Stable = max(p.open.First, s.logStart)
	}
	return o
}

// remembers returns the batch with the same epoch and sequence numbers, if it is one of the remembered ones.
func (s *state) remembers(h record.Header) (remembered, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	p := s.producers.get(h.ProducerID)
	if p == nil || p.epoch != h.ProducerEpoch {
		return remembered{}, false
	}
	return p.find(h.BaseSequence, h.Count)
}

func (s *state) applyMachine(cmd []byte, index uint64) (any, error) {
	if s.host == nil {
		return nil, fmt.Errorf("%w: this group has no state machine", errCommand)
	}
	return s.host.Apply(cmd, time.Unix(0, s.clock).UTC(), raftlog.Index(index)), nil
}

// applyOwn applies a command of this package.
func (s *state) applyOwn(l *raft.Log) (applyResult, error) {
	cmd, err := decodeCommand(l.Data)
	switch c := cmd.(type) {
	case trimCommand:
		return s.applyTrim(c), nil
	case forgetProducersCommand:
		s.producers = producerTable{}
	case expireProducersCommand:
		c.apply(&s.producers)
	case importProducersCommand:
		return applyResult{value: c.apply(&s.snapshot)}, nil
	case remoteCommand:
		changed := c.apply(&s.snapshot, l.Term)
		return applyResult{value: changed, trimmed: changed}, nil
	case cleanCommand:
		s.cleaned.advance(min(c.upTo, s.next), s.clock)
	case roleCommand:
		c.apply(&s.snapshot, l.Term)
	case mirrorStatusCommand:
		c.apply(&s.mirror)
	case shardEpochCommand:
		c.apply(&s.snapshot, l.Term)
	case rewindCommand:
		s.rewind(l.AppendedAt)
	}
	return applyResult{}, err
}

func (s *state) applyTrim(c trimCommand) applyResult {
	start, index := min(c.logStart, s.next), c.index
	res := applyResult{trimmed: start > s.logStart || index > s.trimIndex}
	s.logStart = max(s.logStart, start)
	s.trimIndex = max(s.trimIndex, index)
	return res
}

// mixDigest folds one accepted batch into the running digest: the CRC covers the records, the offset their place. It is
// that of the bytes as they are here, and not what the batch says of itself: memory that fails between the network and
// the disk changes the one and not the other. Not cryptographic; two replicas that agree on it hold the same batches.
func mixDigest(d uint64, base record.Offset, crc uint32) uint64 {
	const prime1, prime2 = 0x9E3779B97F4A7C15, 0xC2B2AE3D27D4EB4F // xxhash's
	d ^= bits.RotateLeft64((uint64(base)^uint64(crc)<<32|uint64(crc))*prime2, 31) * prime1
	return bits.RotateLeft64(d, 27)*prime1 + prime2
}

// checkpoint encodes the state as it is, for the boundary at index. The caller holds mu, for writing.
func (s *state) checkpoint(index raftlog.Index, term uint64) (raftlog.Checkpoint, error) {
	machine, err := s.machineChunks()
	if err != nil {
		return raftlog.Checkpoint{}, fmt.Errorf("machine's checkpoint at entry %d: %w", index, err)
	}
	return raftlog.Checkpoint{
		Index: index, Term: term, NextOffset: s.next,
		Configuration: s.config.Clone(), ConfigurationIndex: s.configIndex,
		State: s.encodeWith(machine),
	}, nil
}

// chunkedMachine is a Machine whose Checkpoint would copy large states only to join them.
type chunkedMachine interface {
	// CheckpointChunks returns the bytes of Checkpoint in consecutive chunks.
	CheckpointChunks() ([][]byte, error)
}

// machineChunks encodes the Machine's state. The caller holds mu, for writing.
func (s *state) machineChunks() ([][]byte, error) {
	if s.host == nil {
		return [][]byte{s.machine}, nil
	}
	if m, ok := s.host.(chunkedMachine); ok {
		return m.CheckpointChunks()
	}
	b, err := s.host.Checkpoint()
	return [][]byte{b}, err
}

// restore replaces the state by a checkpoint's. On an error it is unchanged, unless the Machine failed.
func (s *state) restore(cp raftlog.Checkpoint) error {
	snap, err := decodeSnapshot(cp.State)
	if err != nil {
		return err
	}
	if snap.next != cp.NextOffset {
		return fmt.Errorf("%w: its next offset is %d, the log's is %d", errState, snap.next, cp.NextOffset)
	}
	if len(snap.machine) > 0 && s.host == nil {
		return fmt.Errorf("%w: it is of another kind of group", errState)
	}
	if s.host != nil {
		if err := restoreMachine(s.host, cp.State[0], snap.machine); err != nil {
			return fmt.Errorf("machine's checkpoint at entry %d: %w", cp.Index, err)
		}
	}
	snap.machine = nil
	s.snapshot = *snap
	s.chargeProducers()
	s.applied, s.appliedTerm = cp.Index, cp.Term
	s.marks = marks{since: cp.Index}
	s.config, s.configIndex = cp.Configuration, cp.ConfigurationIndex
	return nil
}
