package raftlog

import (
	"errors"
	"sync"
	"time"
)

// ErrPinned comes from Rewrite and Condense while the log has a Pin. Nothing was changed: try again later.
var ErrPinned = errors.New("the log is pinned by a backup")

// Pin keeps retention and compaction from changing a log. Appends go on.
type Pin struct {
	Start      Index  // the entry before the first one
	Begin      []byte // the encoded checkpoint at Start; nil if Start is 0
	Compaction Compaction
	// Release may be called more than once.
	Release func()
}

// Pin pins the log until Release.
func (l *Log) Pin() (p Pin, err error) {
	l.adm.Lock()
	defer l.adm.Unlock()
	if err := l.usable(); err != nil {
		return p, err
	}
	p.Start, p.Compaction = l.start.index, l.Compaction() // the start changes only under adm
	if p.Start > 0 {
		if p.Begin, err = l.checkpointFile(p.Start); err != nil {
			return p, err
		}
	}
	l.pins.Add(1)
	p.Release = sync.OnceFunc(func() { l.pins.Add(-1) })
	return p, nil
}

// Pinned reports whether the log has a Pin.
func (l *Log) Pinned() bool { return l.pins.Load() > 0 }

// SaltAt returns the salt of the segment that has an entry, or 0. Compaction gives a segment a new salt.
func (l *Log) SaltAt(i Index) uint64 {
	_, view := l.viewSegment(i)
	return view.header.salt
}

// Encode is the inverse of ReadCheckpoint. Equal checkpoints have equal bytes.
func (c Checkpoint) Encode() ([]byte, error) { return encodeCheckpoint(c, false, time.Unix(0, 0)) }
