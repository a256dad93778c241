package partition

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// The first byte of an entry says what it is: below 0x80 a record batch, 0x80 to 0xEF a command of the group's Machine,
// and from 0xF0 on one of this package, whose low four bits are the format version.
const (
	machineCommandMin = 0x80
	ownCommandMin     = 0xF0
	commandVersion    = 1

	commandTrim   = 1
	commandClean  = 2
	commandRewind = 3
)

var errCommand = errors.New("command is not understood")

// trimCommand moves the log start, and lets go of a machine group's entries up to an index. Both only ever move
// forward.
//
//	0xF1  version 1 of this package's commands
//	0x01  trim
//	uvarint  log start, an offset
//	uvarint  index up to which entries without records may go; 0: none
type trimCommand struct {
	logStart record.Offset
	index    raftlog.Index
}

func (c trimCommand) encode() []byte {
	b := make([]byte, 0, 2+2*binary.MaxVarintLen64)
	b = append(b, ownCommandMin|commandVersion, commandTrim)
	b = binary.AppendUvarint(b, uint64(c.logStart))
	return binary.AppendUvarint(b, uint64(c.index))
}

// cleanCommand says that all replicas have compacted their logs up to an offset (see tombstones.go).
//
//	0xF1  version 1 of this package's commands
//	0x02  clean
//	uvarint  the offset
type cleanCommand struct {
	upTo record.Offset
}

func (c cleanCommand) encode() []byte {
	return binary.AppendUvarint([]byte{ownCommandMin | commandVersion, commandClean}, uint64(c.upTo))
}

// rewindCommand sets the clock back to the time of its own entry (see rewind.go).
//
//	0xF1  version 1 of this package's commands
//	0x03  rewind
type rewindCommand struct{}

func (rewindCommand) encode() []byte { return []byte{ownCommandMin | commandVersion, commandRewind} }

// command is one of this package.
type command interface{ encode() []byte }

// decodeCommand decodes a command of this package. An unknown version or kind was written by a newer release: a replica
// that skipped it would silently differ from the others, so it must stop instead.
func decodeCommand(b []byte) (c command, err error) {
	unknown := func() error {
		return fmt.Errorf("%w: it begins with %x; a newer release may have written it", errCommand, b[:min(2, len(b))])
	}
	if len(b) < 2 || b[0] != ownCommandMin|commandVersion {
		return nil, unknown()
	}
	r := reader{b: b[2:]}
	switch b[1] {
	case commandTrim:
		c = trimCommand{logStart: r.offset(), index: raftlog.Index(r.uvarint())}
	case commandForgetProducers:
		c = forgetProducersCommand{}
	case commandExpireProducers:
		c = r.expireProducersCommand()
	case commandImportProducers:
		c = r.importProducersCommand()
	case commandClean:
		c = cleanCommand{upTo: r.offset()}
	case commandArchive, commandEvict, commandForget:
		c = r.remoteCommand(b[1])
	case commandRole:
		c = roleCommand{role: r.role(), term: r.uvarint()}
	case commandMirrorStatus:
		c = mirrorStatusCommand{epoch: r.uvarint(), stopped: string(r.optionalBytes())}
	case commandShardEpoch:
		c = shardEpochCommand{epoch: r.uvarint(), term: r.uvarint()}
	case commandRewind:
		c = rewindCommand{}
	default:
		return nil, unknown()
	}
	if err := r.end(); err != nil {
		return nil, fmt.Errorf("%w: %T: %w", errCommand, c, err)
	}
	return c, nil
}
