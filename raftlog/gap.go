package raftlog

import (
	"math"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
)

// A batch that has lost its records still has a frame, and so does each marker of a transaction. A compacted log would
// grow for ever by these. Condense puts one frame in the place of a run of them: a gap.
//
// The entries of a gap have one term. Its frame has the index of the last of them, and its payload is a batch without
// records that has the offsets of all of them. So to a reader of records a gap is one more empty batch.
//
// Raft may still ask for the terms of these entries, and gets stand-ins. But no state machine can replay a gap. A
// checkpoint always covers it, and a log refuses to store a stand-in. A new replica gets the segment as a file.

// gapType is the type of a gap's frame. Raft has no such type.
const gapType raft.LogType = 0x80

// standInData is the command that GetLog answers for each entry of a gap.
const standInData = "\xffgap"

func standIn(i Index, term uint64) raft.Log {
	return raft.Log{Index: uint64(i), Term: term, Type: raft.LogCommand, Data: []byte(standInData)}
}

func isStandIn(e *raft.Log) bool { return e.Type == raft.LogCommand && string(e.Data) == standInData }

// holdsBatch says whether the payload of a frame is a record batch.
func holdsBatch(t raft.LogType, payload []byte) bool { return t == gapType || IsBatch(t, payload) }

// gap is a run of entries that is still growing. The zero value has none.
type gap struct {
	last       frameHeader
	base, next record.Offset
}

func (g gap) empty() bool { return g.last.index == 0 }

// takes says whether the frame that follows the gap's last one fits into it.
func (g gap) takes(f frame) bool {
	return !g.empty() && f.header.term == g.last.term && f.after-g.base <= math.MaxInt32
}

// with returns the gap with one more frame.
func (g gap) with(f frame) gap {
	if g.empty() {
		g.base = f.before
	}
	g.last, g.next = f.header, f.after
	return g
}

// entry is what the gap's frame is made of.
func (g gap) entry() raft.Log {
	return raft.Log{Index: uint64(g.last.index), Term: g.last.term, Type: gapType, AppendedAt: g.last.time(),
		Data: record.BuildEmpty(g.base, g.next, int32(g.last.term))}
}
