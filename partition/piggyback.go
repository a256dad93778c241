package partition

import (
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// PiggybackBytes bounds a command that travels with a batch.
const PiggybackBytes = 16 << 10

// Piggybacker is a Machine that may have a command about a batch before that is committed. The command travels in the
// batch's entry (raftlog.ExtCommand), so both take one quorum write. It is applied right after the batch, and only if
// readers of committed records see the batch then: the batch is accepted, and no transaction is open.
type Piggybacker interface {
	Machine
	// Piggyback is shown each batch outside of transactions, stamped and in order, before the leader proposes it. Other
	// appends wait meanwhile. It must not keep the batch, block, or call the replica.
	//
	// It returns nil, or a command of up to PiggybackBytes. Then done is called once, and must not block. done gets what
	// Apply returned, or nil if the command was not applied here. Another leader may still commit it then.
	Piggyback(h record.Header, batch []byte) (cmd []byte, done func(result any))
}

// piggyback asks the machine for a command about a stamped batch. It returns the extensions of the entry, and whom to
// tell the outcome.
func (s *sequencer) piggyback(h record.Header, sub submission) (extensions []byte, reply func(proposalResult)) {
	machine, ok := s.state.host.(Piggybacker)
	if !ok {
		return nil, sub.reply
	}
	cmd, done := machine.Piggyback(h, sub.data)
	if cmd == nil {
		return nil, sub.reply
	}
	producer := sub.reply
	return raftlog.AppendExtension(nil, raftlog.ExtCommand, cmd), func(res proposalResult) {
		done(res.value)
		producer(res)
	}
}

// applyPiggyback applies the command that came with an accepted batch, if there is one.
func (s *state) applyPiggyback(l *raft.Log) (any, error) {
	cmd, ok, err := raftlog.FindExtension(l.Extensions, raftlog.ExtCommand)
	if !ok || s.producers.open.oldest != nil {
		return nil, err
	}
	return s.applyMachine(cmd, l.Index)
}
