package raftlog

import "github.com/hashicorp/raft"

// A follower's entries lie in the buffer in which they arrived. Usually only the state machine reads them, and then the
// buffer can be used again. The tail cache passes a buffer to Options.Recycle when all of these hold:
//
//  1. The writer has given the buffer up (OwnBuffer).
//  2. The buffer's last entry leaves the cache, which the earlier ones have left already.
//  3. Unneeded has passed that entry, which ends the loans of BorrowBatch.
//  4. No other read has returned cached data from the buffer's first entry on. Such readers may keep data for ever.
//
// Every other buffer is left to the garbage collector.

// OwnBuffer gives the log the buffer that holds the data of some consecutive entries, and of no others. The caller must
// not read or store the entries afterwards. They need not have been stored.
func (l *Log) OwnBuffer(entries []*raft.Log, buffer []byte) {
	if len(entries) == 0 || l.tail.recycle == nil {
		return
	}
	last := entries[len(entries)-1]
	l.mu.Lock()
	defer l.mu.Unlock()
	if e := l.tail.get(Index(last.Index)); e != nil && e.holds(last.Data) {
		e.buffer, e.bufferFirst = buffer, entries[0].Index
	}
}

// BorrowBatch is GetLog for a cached batch without extensions, and returns false for any other entry. The data is valid
// only until Unneeded is called with this index or a higher one.
func (l *Log) BorrowBatch(index uint64, out *raft.Log) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	e := l.tail.get(Index(index))
	if e == nil || !IsBatch(e.log.Type, e.log.Data) || len(e.log.Extensions) > 0 || index <= l.tail.unneeded.Load() {
		return false
	}
	*out = e.log
	return true
}

// holds reports whether the entry's data is this very slice.
func (e *tailEntry) holds(data []byte) bool {
	return len(data) > 0 && len(e.log.Data) == len(data) && &e.log.Data[0] == &data[0]
}

// share notes that a reader may keep the data of entries up to an index. The caller holds Log.mu, at least for reading.
func (t *tailCache) share(index uint64) {
	for old := t.shared.Load(); old < index; old = t.shared.Load() {
		t.shared.CompareAndSwap(old, index)
	}
}

// mayRecycle reports whether the oldest entry has the last reference to a buffer.
func (t *tailCache) mayRecycle(e *tailEntry) bool {
	return e.buffer != nil && e.log.Index <= t.unneeded.Load() && e.bufferFirst > t.shared.Load()
}
