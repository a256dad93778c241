package transport

import "github.com/hashicorp/raft"

// Buffers is a pool of memory. Its methods are called by many goroutines, and must not block.
type Buffers interface {
	// Get returns n bytes of arbitrary content. Not every buffer comes back.
	Get(n int) []byte
	// Put takes a buffer that nothing refers to any more.
	Put([]byte)
}

// newPayload returns the memory for a frame's payload. buffers may be nil.
func newPayload(h header, buffers Buffers) []byte {
	if buffers != nil && h.kind == kindAppend {
		return buffers.Get(int(h.length))
	}
	return make([]byte, h.length)
}

// Recycle takes back a buffer that GroupOptions.OwnBuffer was given, once nothing refers to it.
func (t *Transport) Recycle(buffer []byte) {
	if t.cfg.Buffers != nil {
		t.cfg.Buffers.Put(buffer)
	}
}

// passBuffer gives the buffer of an append to its group, after raft's answer. raft keeps nothing of a request that has
// only commands.
func (s *served) passBuffer() {
	if s.buffer == nil || s.group == nil || s.group.opts.OwnBuffer == nil {
		return
	}
	if req := s.rpc.Command.(*raft.AppendEntriesRequest); onlyCommands(req) {
		s.group.opts.OwnBuffer(req.Entries, s.buffer)
	}
}

// borrowedMark is the Extensions of a borrowed entry. It is recognised by its address.
var borrowedMark = []byte{0xf1}

// MarkBorrowed marks an entry without extensions whose data may be recycled once the entry is applied. A log store
// cannot tell whether raft reads an entry to apply it or to send it, because the senders of a deposed leader run on
// for a while. The transport never reads the data of a marked entry. It loads the entry again, like a deferred one.
func MarkBorrowed(l *raft.Log) { l.Extensions = borrowedMark }

// UnmarkBorrowed undoes MarkBorrowed for the state machine, and leaves other entries as they are.
func UnmarkBorrowed(l *raft.Log) {
	if borrowed(l) {
		l.Extensions = nil
	}
}

func borrowed(l *raft.Log) bool { return len(l.Extensions) > 0 && &l.Extensions[0] == &borrowedMark[0] }
