package raftlog

import (
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
)

// GetCached is GetLog for an entry in the tail cache, and returns false for any other.
func (l *Log) GetCached(index uint64, out *raft.Log) bool {
	cached, _, _ := l.getCached(Index(index), out)
	return cached
}

// ReadCached is ReadBatches for a caller that must not wait for the disk. ok is false unless the tail cache has records
// to return. ReadBatches then has the answer, or the error.
func (l *Log) ReadCached(from, limit record.Offset, maxBytes int) (res record.Read, ok bool) {
	res, _, err := l.readTail(from, limit, maxBytes)
	return res, err == nil && len(res.Batches) > 0 && !onlyEmpty(res)
}

// AbortedCached is Aborted for a caller that must not wait for the disk. ok is false if the answer is not in memory, or
// is an error.
func (l *Log) AbortedCached(from, to record.Offset) (_ []record.AbortedTransaction, ok bool) {
	_, lists, err := l.abortedSegments(from, to)
	var out abortedList
	for _, list := range lists {
		if list == nil {
			return nil, false
		}
		out = list.in(from, to, out)
	}
	return out.transactions(), err == nil
}
