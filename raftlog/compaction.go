package raftlog

import (
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/crc"
)

// compactedName is the file that holds the log's Compaction.
const (
	compactedName  = "compacted"
	compactedMagic = "FLOTCPN\n"
	compactedSize  = 36
)

// Compaction is how far the records of this log have been compacted. The log only keeps it; package partition says what
// it means. Both offsets are 0 in a log that never was compacted, and after the record was lost: then compaction begins
// anew, which costs time and no records.
type Compaction struct {
	// Clean: of the records below this offset, no two have the same key.
	Clean record.Offset
	// Tombstones: below Clean, no tombstone is before this offset.
	Tombstones record.Offset
}

// encode makes the file "compacted". It is a copy of what a new pass would find out, so a bad one is only a warning.
//
//	 0       8    10   12      16      24           32    36
//	+-------+----+----+-------+-------+------------+-----+
//	| magic | v  | 36 | epoch | clean | tombstones | CRC |
//	+-------+----+----+-------+-------+------------+-----+
func (c Compaction) encode(epoch uint32) []byte {
	b := make([]byte, compactedSize)
	putPreamble(b, compactedMagic)
	le.PutUint16(b[10:], compactedSize)
	le.PutUint32(b[12:], epoch)
	le.PutUint64(b[16:], uint64(c.Clean))
	le.PutUint64(b[24:], uint64(c.Tombstones))
	le.PutUint32(b[32:], crc.Sum(b[:32]))
	return b
}

func decodeCompaction(b []byte) (c Compaction, epoch uint32, err error) {
	if err := checkPreamble(b, compactedMagic, compactedSize); err != nil {
		return c, 0, err
	}
	if err := checkCRC(b[:compactedSize]); err != nil {
		return c, 0, err
	}
	c = Compaction{Clean: record.Offset(le.Uint64(b[16:])), Tombstones: record.Offset(le.Uint64(b[24:]))}
	if c.Tombstones < 0 || c.Clean < c.Tombstones {
		return Compaction{}, 0, fmt.Errorf("invalid offsets %d and %d", c.Clean, c.Tombstones)
	}
	return c, le.Uint32(b[12:]), nil
}

// Compaction is what SetCompaction stored last.
func (l *Log) Compaction() Compaction {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.compaction
}

// SetCompaction stores how far the log has been compacted, durably. What it says of segments has to be durable before.
func (l *Log) SetCompaction(c Compaction) error {
	l.adm.Lock()
	defer l.adm.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if err := l.writeDurable(compactedName, c.encode(l.start.epoch)); err != nil {
		return err
	}
	l.mu.Lock()
	l.compaction = c
	l.mu.Unlock()
	return nil
}

// loadCompaction reads the record. One of an earlier epoch is of a log that a checkpoint has replaced.
func (s *survey) loadCompaction() error {
	if _, ok := s.sizes[compactedName]; !ok {
		return nil
	}
	b, err := s.head(compactedName, compactedSize)
	if err != nil {
		return err
	}
	c, epoch, err := decodeCompaction(b)
	switch {
	case errors.Is(err, ErrNewerFormat):
		return s.damaged(compactedName, 0, err)
	case err != nil:
		s.warnings = append(s.warnings, fmt.Sprintf("%s: %v: compaction restarts", s.path(compactedName), err))
	case epoch == s.start.epoch && s.finishInstall == nil:
		s.compaction = c
	}
	return nil
}
