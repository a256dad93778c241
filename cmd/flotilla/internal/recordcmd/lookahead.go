package recordcmd

import (
	"bytes"
	"errors"
)

// lookaheadBytesMax bounds the lines that are read ahead to find out whether the input is JSON.
const lookaheadBytesMax = 4 << 20

// errLookaheadLimit says that the input goes on, but that a lookahead may neither hold more of it nor wait longer.
var errLookaheadLimit = errors.New("the limit of the lookahead is reached")

// lookahead reads lines, and holds them until they are released, so that they can be read again.
type lookahead struct {
	lines  *lineReader
	number int // of the line returned last

	held     []byte    // lines, each with a newline
	last, at int       // where in held the line returned last begins, and the next one
	released int       // the number of the line before held
	failure  *lineRead // the error that followed held
	failed   bool      // next has returned that error
	openEnd  int       // the number of the input's last line, once that is read, if it lacks its newline

	limited  bool            // next stops at lookaheadBytesMax
	deadline <-chan struct{} // next stops waiting when it is closed; nil: never
	pending  chan lineRead   // a read that has missed the deadline, and owns lines until it has sent its result
}

// lineRead is the result of lineReader.next.
type lineRead struct {
	line   []byte
	number int
	err    error
	open   bool // the line lacks its newline
}

// next is that of a lineReader, but repeats an error until that is released.
func (l *lookahead) next() ([]byte, error) {
	if l.at == len(l.held) && l.failure == nil {
		read := l.read()
		switch {
		case errors.Is(read.err, errLookaheadLimit):
			return nil, read.err
		case read.err == nil:
			l.held = append(append(l.held, read.line...), '\n')
			if read.open {
				l.openEnd = read.number
			}
		default:
			l.failure = new(read)
		}
	}
	if l.at == len(l.held) {
		l.number, l.failed = l.failure.number, true
		return nil, l.failure.err
	}
	line, _, _ := bytes.Cut(l.held[l.at:], []byte("\n"))
	l.last, l.at = l.at, l.at+len(line)+1
	l.number++
	return line, nil
}

func (l *lookahead) read() lineRead {
	if l.limited && l.isFull() {
		return lineRead{err: errLookaheadLimit}
	}
	if l.pending == nil && (l.deadline == nil || csvLines{l.lines}.Ready()) {
		return readLine(l.lines)
	}
	if l.pending == nil {
		l.pending = make(chan lineRead, 1)
		go func(to chan<- lineRead) { to <- readLine(l.lines) }(l.pending) // it ends with the input or the process
	}
	select {
	case read := <-l.pending:
		l.pending = nil
		return read
	case <-l.deadline:
		return lineRead{err: errLookaheadLimit}
	}
}

func readLine(lines *lineReader) lineRead {
	line, err := lines.next()
	return lineRead{line, lines.number, err, !bytes.HasSuffix(lines.buf, []byte("\n"))}
}

func (l *lookahead) atOpenEnd() bool { return l.number == l.openEnd }

func (l *lookahead) isFull() bool { return len(l.held) > lookaheadBytesMax }

// release forgets what next has returned.
func (l *lookahead) release() {
	if l.at == len(l.held) {
		l.held = l.held[:0]
	} else {
		l.held = l.held[l.at:]
	}
	if l.failed {
		l.failure = nil
	}
	l.released = l.number
	l.rewind()
}

// releaseEarlier forgets the lines before the one that next has returned last.
func (l *lookahead) releaseEarlier() {
	l.held, l.at, l.last = l.held[l.last:], l.at-l.last, 0
	l.released = l.number - 1
}

// rewind returns to the first line that is not released.
func (l *lookahead) rewind() { l.number, l.last, l.at, l.failed = l.released, 0, 0, false }
