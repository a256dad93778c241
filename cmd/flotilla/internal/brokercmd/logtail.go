package brokercmd

import (
	"io"
	"sync"
)

// logTail passes a log on and remembers its newest lines.
type logTail struct {
	out io.Writer

	mu     sync.Mutex
	recent []byte
}

// logTailBytes is how much of the log is remembered at least. It is twice that at most.
const logTailBytes = 512 << 10

func (t *logTail) Write(line []byte) (int, error) {
	t.mu.Lock()
	if t.recent == nil { // a buffer that grew with the log would look like a leak
		t.recent = make([]byte, 0, 2*logTailBytes)
	}
	if len(t.recent)+len(line) > 2*logTailBytes {
		t.recent = append(t.recent[:0], t.recent[max(0, len(t.recent)-logTailBytes):]...)
	}
	t.recent = append(t.recent, line...)
	t.mu.Unlock()
	return t.out.Write(line)
}

// Recent returns the newest lines. The first may lack its beginning.
func (t *logTail) Recent() []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return append([]byte(nil), t.recent...)
}
