package partition

import (
	"encoding/binary"

	"github.com/flotilla-log/flotilla/partition/internal/archive"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The commands that change the catalog. README.md has their formats.
const (
	commandArchive = 4
	commandEvict   = 5
	commandForget  = 6
)

// remoteCommand changes the catalog. apply reports whether it did; term is that of the command's entry.
type remoteCommand interface {
	command
	apply(s *snapshot, term uint64) bool
}

// archiveCommand adds an object or a page that has been uploaded and verified.
type archiveCommand struct{ entry archive.Entry }

func (c archiveCommand) encode() []byte {
	return c.entry.Append([]byte{ownCommandMin | commandVersion, commandArchive})
}

func (c archiveCommand) apply(s *snapshot, term uint64) bool {
	return s.remote.Archive(c.entry, term, s.logStart, s.next)
}

// evictCommand moves the local start.
type evictCommand struct{ to record.Offset }

func (c evictCommand) encode() []byte {
	return binary.AppendUvarint([]byte{ownCommandMin | commandVersion, commandEvict}, uint64(c.to))
}

func (c evictCommand) apply(s *snapshot, _ uint64) bool { return s.remote.Evict(c.to) }

// forgetCommand drops the objects below the log start, which makes them garbage.
type forgetCommand struct{ to archive.Point }

func (c forgetCommand) encode() []byte {
	return c.to.Append([]byte{ownCommandMin | commandVersion, commandForget})
}

func (c forgetCommand) apply(s *snapshot, _ uint64) bool { return s.remote.Forget(c.to, s.logStart) }

func (r *reader) remoteCommand(kind byte) command {
	switch kind {
	case commandArchive:
		var c archiveCommand
		r.rest(c.entry.Decode)
		return c
	case commandForget:
		var c forgetCommand
		r.rest(c.to.Decode)
		return c
	}
	return evictCommand{to: r.offset()}
}

// rest passes all remaining bytes to another decoder.
func (r *reader) rest(decode func([]byte) error) {
	if err := decode(r.b); err != nil {
		r.fail(err)
	}
	r.b = nil
}
