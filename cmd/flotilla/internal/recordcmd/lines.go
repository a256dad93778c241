package recordcmd

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

var (
	// errLineTooLong is what lineReader returns for a line that is too long.
	errLineTooLong = errors.New("line is too long")
	errUTF16       = errors.New("line 1 is UTF-16 without a byte-order mark: save the file as UTF-8, or pass " +
		"--encoding utf-16le or --encoding utf-16be")
)

const gzipMagic = "\x1f\x8b"

// lineReader splits input into lines, in bounded memory.
type lineReader struct {
	r      *bufio.Reader
	max    int
	number int // of the line read last, from 1
	buf    []byte
	// midLine is set while the rest of a line that is too long is unread.
	midLine bool
	// encoding names the one from which the input is converted, if any.
	encoding string
}

// newLineReader reads lines of at most maxBytes (without their end) from r, which is decompressed first if it begins as
// gzip does. Lines are bytes: a caller that parses one checks it with csvrows.CheckText. A byte-order mark
// overrides the encoding.
func newLineReader(r io.Reader, maxBytes int, encodingName string) (*lineReader, error) {
	encoding, err := parseEncoding(encodingName)
	if err != nil {
		return nil, err
	}
	br := bufio.NewReaderSize(r, 64<<10)
	r = br
	if isGzip(br) {
		zr, err := gzip.NewReader(br)
		if err != nil {
			return nil, fmt.Errorf("reading gzip: %w", err)
		}
		r = zr
	}
	l := &lineReader{max: maxBytes}
	if encoding != nil {
		l.encoding = encodingName
		r = transform.NewReader(r, unicode.BOMOverride(encoding.NewDecoder()))
	}
	l.r = bufio.NewReaderSize(textfile.NewReader(r), 64<<10)
	return l, nil
}

// isGzip leaves the input unread, and never waits for more than the first line. An error of the input comes again with
// the next read.
func isGzip(br *bufio.Reader) bool {
	head, _ := br.Peek(1)
	if string(head) == gzipMagic[:1] {
		head, _ = br.Peek(len(gzipMagic))
	}
	return string(head) == gzipMagic
}

// next returns the next line without its end, which is a newline or, as on Windows, a carriage return and a newline.
// The line is valid until the call after. next returns io.EOF at the end of the input, and errLineTooLong for a line
// that can be stepped over by calling next again. Any other error is the input's and final.
func (l *lineReader) next() ([]byte, error) {
	for l.midLine {
		if err := l.fill(); err != nil {
			return nil, err
		}
	}
	if err := l.fill(); err != nil {
		return nil, err
	}
	l.number++
	line, ended := bytes.CutSuffix(l.buf, []byte("\n"))
	if ended {
		line = bytes.TrimSuffix(line, []byte("\r"))
	}
	switch {
	case len(line) > l.max:
		err := fmt.Errorf("%w: more than %d bytes (--max-line-bytes)", errLineTooLong, l.max)
		if cause := shapeError(line); cause != nil {
			err = fmt.Errorf("%w: %w", err, cause)
		}
		return nil, err
	case l.encoding != "" && bytes.Contains(line, []byte("\ufffd")): // what a decoder writes for invalid bytes
		return nil, fmt.Errorf("line %d is not valid %s: check --encoding", l.number, l.encoding)
	case l.number == 1 && isUTF16(line):
		return nil, errUTF16
	case l.number == 1 && !ended && hasCRLines(line):
		return nil, fmt.Errorf("%w, or end the input with a newline to produce it as one record", errCROnly)
	}
	return line, nil
}

// fill reads into buf up to and including the next newline. It stops as soon as the line is too long, because the
// newline may never come.
func (l *lineReader) fill() error {
	l.buf, l.midLine = l.buf[:0], false
	for len(bytes.TrimSuffix(l.buf, []byte("\r"))) <= l.max {
		switch _, err := l.r.Peek(1); {
		case err == io.EOF && len(l.buf) > 0:
			return nil
		case err == io.EOF:
			return io.EOF
		case err != nil && l.number == 0:
			return fmt.Errorf("reading input: %w", err)
		case err != nil:
			return fmt.Errorf("reading input after line %d: %w", l.number, err)
		}
		part, _ := l.r.Peek(l.r.Buffered())
		end := bytes.IndexByte(part, '\n')
		if end >= 0 {
			part = part[:end+1]
		}
		l.buf = append(l.buf, part...)
		_, _ = l.r.Discard(len(part)) // it is in the buffer
		if end >= 0 {
			return nil
		}
	}
	l.midLine = true
	return nil
}

// isUTF16 recognises Western text in UTF-16 without a byte-order mark: every other byte is 0, and no other one.
func isUTF16(line []byte) bool {
	if len(line) < 4 {
		return false
	}
	for i, c := range line {
		if (c == 0) != (line[i%2] == 0) {
			return false
		}
	}
	return (line[0] == 0) != (line[1] == 0)
}
