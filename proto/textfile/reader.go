package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

var (
	errUTF32    = errors.New("line 1 is UTF-32: save the file as UTF-8")
	errWorkbook = errors.New("this is a workbook or an archive (such as .xlsx, .xls, .ods or .zip), not text: " +
		"save the sheet as CSV UTF-8, or unpack the archive")
)

// NewReader returns a stream of r without its byte-order mark, converted to UTF-8 if the mark is that of UTF-16. It
// fails on invalid UTF-16, on UTF-32 and on a workbook. All other bytes pass unchanged, so the caller applies CheckLine
// to the lines that it treats as text. The reader never waits for input beyond a complete line.
func NewReader(r io.Reader) io.Reader { return &reader{in: bufio.NewReader(&finalReader{r: r})} }

type reader struct {
	in      *bufio.Reader
	started bool
	order   binary.ByteOrder // nil unless the input is UTF-16
	lines   int              // that have been converted
	pending bytes.Buffer     // converted and not yet returned
	err     error            // follows pending
}

func (r *reader) Read(p []byte) (int, error) {
	if !r.started {
		r.started = true
		r.readMark()
	}
	if r.order != nil && r.pending.Len() == 0 {
		r.convert()
	}
	switch {
	case r.pending.Len() > 0:
		return r.pending.Read(p)
	case r.err != nil:
		return 0, r.err
	}
	return r.in.Read(p)
}

func (r *reader) readMark() {
	size := 0
	switch {
	case r.startsWith("\xef\xbb\xbf"):
		size = 3
	case r.startsWith("\xff\xfe\x00\x00"), r.startsWith("\x00\x00\xfe\xff"):
		r.err = errUTF32
	case r.startsWith("\xff\xfe"):
		r.order, size = binary.LittleEndian, 2
	case r.startsWith("\xfe\xff"):
		r.order, size = binary.BigEndian, 2
	case r.startsWith("PK\x03\x04"), r.startsWith("\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"):
		r.err = errWorkbook
	}
	_, _ = r.in.Discard(size) // the mark is in the buffer
}

// startsWith waits for the next byte only while the input matches.
func (r *reader) startsWith(mark string) bool {
	for n := 1; n <= len(mark); n++ {
		head, _ := r.in.Peek(n)
		if string(head) != mark[:n] {
			return false
		}
	}
	return true
}

// convert waits for one character, and then converts those that have arrived. It is not x/text's decoder because that
// replaces an unpaired surrogate instead of failing.
func (r *reader) convert() {
	const characterBytesMax = 4
	for r.err == nil && (r.pending.Len() == 0 || r.in.Buffered() >= characterBytesMax) {
		var c rune
		c, r.err = r.readRune()
		if r.err != nil {
			return
		}
		if c == '\n' {
			r.lines++
		}
		r.pending.WriteRune(c)
	}
}

func (r *reader) readRune() (rune, error) {
	b, err := r.in.Peek(2)
	if err == nil && utf16.IsSurrogate(rune(r.order.Uint16(b))) {
		b, err = r.in.Peek(4)
	}
	if err == io.EOF && len(b) > 0 {
		return 0, r.invalid()
	}
	if err != nil {
		return 0, err
	}
	c := rune(r.order.Uint16(b))
	if len(b) == 4 {
		c = utf16.DecodeRune(c, rune(r.order.Uint16(b[2:])))
		if c == utf8.RuneError {
			return 0, r.invalid()
		}
	}
	_, err = r.in.Discard(len(b))
	return c, err
}

func (r *reader) invalid() error {
	return fmt.Errorf("line %d is not valid UTF-16 (a character is incomplete): save the file as UTF-8", r.lines+1)
}

// finalReader repeats its first error. Peek discards an error, and a terminal reports the end of its input only once.
type finalReader struct {
	r   io.Reader
	err error
}

func (f *finalReader) Read(p []byte) (n int, _ error) {
	if f.err == nil {
		n, f.err = f.r.Read(p)
	}
	return n, f.err
}
