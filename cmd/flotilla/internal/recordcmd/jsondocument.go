package recordcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

var (
	errValueTooLong = errors.New("the JSON value is too long")
	errNotJSON      = errors.New("invalid JSON")
	errCutOff       = errors.New("the input ends inside a value")
)

// jsonDocument reads JSON that spans lines, one value at a time. An array at the top level stands for its elements. The
// document ends with the first line at whose end all brackets are closed, and it never reads beyond that line.
type jsonDocument struct {
	lines   *lookahead
	decoder *json.Decoder
	unread  bytes.Buffer // the part of the current line that the decoder has not taken
	size    int          // the bytes of the lines that were read for the current value
	err     error        // of lines, or errValueTooLong

	begun, inArray bool
	followed       bool // the line on which the latest value ends has more than commas and closing brackets after it
}

// piece is a line of the input, or a value of a document.
type piece struct {
	text []byte
	line int  // where it begins
	more bool // another piece begins on that line
}

// newJSONDocument takes the line that was read last.
func newJSONDocument(lines *lookahead, first []byte) *jsonDocument {
	d := &jsonDocument{lines: lines}
	d.decoder = json.NewDecoder(d)
	d.add(first)
	return d
}

// Read gives the decoder at most one line, so that the current line is the one on which a value or an error ends.
func (d *jsonDocument) Read(p []byte) (int, error) {
	if d.unread.Len() == 0 && d.err == nil {
		d.err = d.readLine()
	}
	if d.err != nil {
		return 0, d.err
	}
	return d.unread.Read(p)
}

func (d *jsonDocument) readLine() error {
	line, err := d.lines.next()
	if errors.Is(err, errLineTooLong) || d.size > d.lines.lines.max {
		return fmt.Errorf("%w: more than %d bytes (--max-line-bytes)", errValueTooLong, d.lines.lines.max)
	}
	if err == io.EOF {
		return fmt.Errorf("%w: %w", errNotJSON, errCutOff)
	}
	d.add(line)
	return err
}

func (d *jsonDocument) add(line []byte) {
	d.size += len(line) + 1
	d.unread.Write(bytes.TrimSuffix(line, []byte(ctrlZ)))
	d.unread.WriteByte('\n')
}

// peek returns the next byte of the current line that is neither space nor one of skipped.
func (d *jsonDocument) peek(skipped string) (byte, bool) {
	counts := func(b byte) bool {
		return strings.IndexByte(" \t\r\n", b) < 0 && strings.IndexByte(skipped, b) < 0
	}
	buffered, b := d.decoder.Buffered(), make([]byte, 1)
	for {
		if n, _ := buffered.Read(b); n == 0 {
			break
		}
		if counts(b[0]) {
			return b[0], true
		}
	}
	if at := slices.IndexFunc(d.unread.Bytes(), counts); at >= 0 {
		return d.unread.Bytes()[at], true
	}
	return 0, false
}

// next returns a value with its indentation, or io.EOF. Any other error is final.
func (d *jsonDocument) next() (piece, error) {
	d.size = 0
	var raw json.RawMessage
	err := d.seekValue()
	if err == nil {
		err = d.decoder.Decode(&raw)
	}
	if err == io.EOF {
		return piece{}, err
	}
	if _, isSyntax := errors.AsType[*json.SyntaxError](err); isSyntax {
		err = d.syntaxError(err)
	}
	if err != nil {
		return piece{}, fmt.Errorf("line %d: %w", d.lines.number, err)
	}
	line := d.lines.number - bytes.Count(raw, []byte("\n"))
	_, d.followed = d.peek(",]")
	return piece{text: raw, line: line, more: d.followed && line == d.lines.number}, nil
}

// syntaxError takes an error at the very end of an input without a final newline for a cut.
func (d *jsonDocument) syntaxError(err error) error {
	next, _ := d.peek(",")
	switch text := err.Error(); {
	case d.lines.atOpenEnd() && (strings.Contains(text, `'\n'`) || strings.HasSuffix(text, `\n" in string`)):
		err = errCutOff
	case d.inArray && (next == ']' || next == '}') && strings.Contains(text, "','"): // that comma is on an earlier line
		err = fmt.Errorf("invalid character %q after a comma", next)
	}
	return fmt.Errorf("%w: %w", errNotJSON, err)
}

// seekValue steps over the brackets of top-level arrays.
func (d *jsonDocument) seekValue() error {
	for {
		if _, followed := d.peek(""); d.begun && !d.inArray && !followed {
			return io.EOF
		}
		d.begun = true
		hasValue := d.decoder.More()
		if first, _ := d.peek(""); hasValue && (d.inArray || first != '[') {
			return nil
		}
		if _, err := d.decoder.Token(); err != nil {
			return err
		}
		d.inArray = !d.inArray
	}
}

// ctrlZ ends some files that were written on Windows.
const ctrlZ = "\x1a"

func trimBlank(line []byte) []byte { return bytes.Trim(line, " \t\r"+ctrlZ) }

// lineKind says what a line is to JSON.
type lineKind int

const (
	textLine lineKind = iota
	blankLine
	wholeLine   // it ends every value that it begins
	openingLine // it is the valid beginning of an object or an array, and lacks the end
)

func kindOf(line []byte) lineKind {
	line = trimBlank(line)
	switch {
	case len(line) == 0:
		return blankLine
	case json.Valid(line):
		return wholeLine
	case line[0] != '{' && line[0] != '[':
		return textLine
	}
	d := json.NewDecoder(io.MultiReader(bytes.NewReader(line), bytes.NewReader([]byte("\n"))))
	for {
		switch err := d.Decode(new(json.RawMessage)); {
		case err == io.EOF:
			return wholeLine
		case errors.Is(err, io.ErrUnexpectedEOF):
			return openingLine
		case err != nil:
			return textLine
		}
	}
}
