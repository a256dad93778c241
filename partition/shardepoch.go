package partition

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/proto/record"
)

// ErrSealed means that a batch was meant for a closed shard of a stream. The log has no earlier copy of an idempotent
// producer's batch either.
var ErrSealed = errors.New("the partition is sealed, because its shard was split or merged: write to an open shard")

const commandShardEpoch = 19

// shardEpochCommand raises the shard epoch. Like a batch, it is dead in an entry of another term.
//
//	0xF1  version 1 of this package's commands
//	0x13  shard epoch
//	uvarint  epoch
//	uvarint  term
type shardEpochCommand struct{ epoch, term uint64 }

func (c shardEpochCommand) encode() []byte {
	b := binary.AppendUvarint([]byte{ownCommandMin | commandVersion, commandShardEpoch}, c.epoch)
	return binary.AppendUvarint(b, c.term)
}

func (c shardEpochCommand) apply(s *snapshot, term uint64) {
	if c.term == term {
		s.shardEpoch = max(s.shardEpoch, c.epoch)
	}
}

// checkShardEpoch decides about a producer's batch.
func (s *sequencer) checkShardEpoch(epoch uint64) error {
	switch {
	case epoch > s.shardEpoch && s.shardEpoch%2 == 1: // a successor has reopened the partition
		return s.notLeader()
	case s.shardEpoch%2 == 1, epoch != 0 && epoch < s.shardEpoch:
		return fmt.Errorf("%s: %w", s.name, ErrSealed)
	}
	return nil
}

// RaiseShardEpoch replicates a shard epoch unless the partition has it or a higher one, and returns the high watermark
// after that. An odd epoch seals the partition: only transaction markers can follow. An even one opens it to all but
// the batches of lower epochs. The call may be repeated after any error. It needs feature.Streams.
func (r *Replica) RaiseShardEpoch(ctx context.Context, epoch uint64) (record.Offset, error) {
	for {
		if applied, end := r.shardEpoch(); applied >= epoch {
			return end, nil
		}
		_, err := r.submit(ctx, submission{enter: func(s *sequencer, sub submission) error {
			s.enqueue(&proposal{future: s.raft.propose(shardEpochCommand{epoch, s.term}.encode(), nil), reply: sub.reply})
			s.setPhase(phaseOpening) // nothing follows until a barrier has shown which epoch holds
			return nil
		}})
		if err != nil {
			return 0, err
		}
	}
}

func (r *Replica) shardEpoch() (uint64, record.Offset) {
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	return r.state.shardEpoch, r.state.next
}
