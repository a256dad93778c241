package recordcmd

import "bytes"

// lookahead reads lines, and can return to a marked one. Its user bounds how far it reads while a mark is set.
type lookahead struct {
	lines  *lineReader
	number int // of the line returned last

	marked   bool
	markedAt int    // number when the mark was set
	held     []byte // lines that were read ahead, each with a newline
	at       int    // of the next line in held
	heldErr  error  // what followed them
}

// next is that of a lineReader.
func (l *lookahead) next() (line []byte, err error) {
	if l.at < len(l.held) {
		line, _, _ = bytes.Cut(l.held[l.at:], []byte("\n"))
		l.at += len(line) + 1
		l.number++
		return line, nil
	}
	err = l.heldErr
	if err == nil {
		line, err = l.lines.next()
	}
	l.number = l.lines.number
	switch {
	case !l.marked:
		l.heldErr = nil
	case err != nil:
		l.heldErr = err
	default:
		l.held = append(append(l.held, line...), '\n')
		l.at = len(l.held)
	}
	return line, err
}

// ready reports whether next returns without waiting for input.
func (l *lookahead) ready() bool { return l.at < len(l.held) || csvLines{l.lines}.Ready() }

func (l *lookahead) mark() {
	l.held, l.at = l.held[l.at:], 0
	l.marked, l.markedAt = true, l.number
}

// rewind returns to the mark, and removes it.
func (l *lookahead) rewind() { l.marked, l.number, l.at = false, l.markedAt, 0 }
