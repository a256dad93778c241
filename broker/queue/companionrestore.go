package queue

import (
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/raftlog"
)

// A restore ends all transactions of a partition by one command. If both the queue and its companion have some, that is
// a pair of commands, which needs feature.PulsarTransactions:
//
//	byte   CompanionCommands, with a lower half of 0
//	bytes  the companion's command
//	bytes  the queue's command

// EndTransactions implements partition.TransactionalMachine.
func (j *joined) EndTransactions(committed func(producerID int64, number uint64) bool) []byte {
	own := j.Machine.EndTransactions(committed)
	var other []byte
	if c, ok := j.companion.(partition.TransactionalMachine); ok {
		other = c.EndTransactions(committed)
	}
	switch {
	case other == nil:
		return own
	case own == nil:
		return other
	}
	return wire.PutBytes(wire.PutBytes([]byte{CompanionCommands}, other), own)
}

// applyPair returns the companion's error, or else the queue's result.
func (j *joined) applyPair(cmd []byte, at time.Time, index raftlog.Index) any {
	r := wire.NewReader(cmd[1:])
	other, own := r.Raw(), r.Raw()
	if err := r.End(); err != nil {
		return fmt.Errorf("commands of a queue and its companion: %w", err)
	}
	if err, failed := j.companion.Apply(other, at, index).(error); failed {
		return err
	}
	return j.Machine.Apply(own, at, index)
}
