package queue

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// CompanionCommands is the first byte of a Companion's commands, whose lower half may be anything but 0. It also begins
// a checkpoint in which the companion has state: that state follows with its length, and then the queue's checkpoint.
const CompanionCommands = 0xB0

// Companion is a second service on a partition with records. Unlike a service.Joint, it leaves the checkpoints of
// partitions that do not use it unchanged.
type Companion interface {
	partition.Holder
	// Leading follows LeaderStart and LeaderStop, and shares their contract.
	Leading(bool)
}

// Attach sets the companion, before the first call of Machine. A companion with a method ChargeTo(*Account) shares the
// account of the partition.
func (s *Service) Attach(c Companion) {
	s.joined = &joined{s.cfg.Machine, c}
	if charged, ok := c.(interface{ ChargeTo(*Account) }); ok {
		charged.ChargeTo(s.cfg.Account)
	}
}

// Companion returns what was attached, or nil.
func (s *Service) Companion() Companion {
	if s.joined == nil {
		return nil
	}
	return s.joined.companion
}

// LeaderStart implements service.Service.
func (s *Service) LeaderStart() error {
	err := s.Leadership.LeaderStart()
	if t, _ := s.Current(); t != nil {
		t.tend() // not in begin: its goroutines would find no current term yet, and pause before they confirm the policy
	}
	if c := s.Companion(); c != nil {
		c.Leading(err == nil)
	}
	return err
}

// LeaderStop implements service.Service.
func (s *Service) LeaderStop() {
	if c := s.Companion(); c != nil {
		c.Leading(false)
	}
	s.Leadership.LeaderStop()
}

// joined is the state machine of a queue and its companion.
type joined struct {
	*Machine
	companion Companion
}

func (j *joined) Held() (record.Offset, bool) { return j.companion.Held() }

func (j *joined) Apply(cmd []byte, at time.Time, index raftlog.Index) any {
	if cmd[0] == CompanionCommands {
		return j.applyPair(cmd, at, index)
	}
	if cmd[0]&0xF0 == CompanionCommands {
		return j.companion.Apply(cmd, at, index)
	}
	return j.Machine.Apply(cmd, at, index)
}

func (j *joined) Checkpoint() ([]byte, error) {
	other, err := j.companion.Checkpoint()
	if err != nil {
		return nil, err
	}
	own, err := j.Machine.Checkpoint()
	if err != nil || len(other) == 0 {
		return own, err
	}
	return append(wire.PutBytes([]byte{CompanionCommands}, other), own...), nil
}

func (j *joined) Summary() []byte {
	own := j.Machine.Summary()
	if own == nil {
		return nil
	}
	other, err := j.companion.Checkpoint()
	if err != nil {
		return nil
	}
	return append(own, other...)
}

func (j *joined) Restore(b []byte) error {
	var other []byte
	if len(b) > 0 && b[0] == CompanionCommands {
		size, n := binary.Uvarint(b[1:])
		if n <= 0 || size > uint64(len(b)-1-n) {
			return fmt.Errorf("%w: checkpoint of a queue and its companion", wire.ErrMalformed)
		}
		other, b = b[1+n:][:size], b[1+n:][size:]
	}
	if err := j.companion.Restore(other); err != nil {
		return err
	}
	return j.Machine.Restore(b)
}
