package recordcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
)

// probeBytesMax is how much valid JSON proves that the input is a document.
const probeBytesMax = 64 << 10

var errValueTooLong = errors.New("the JSON value is too long")

// jsonDocument reads JSON that spans lines, one value at a time. An array at the top level stands for its elements. The
// document ends with the first line at whose end all brackets are closed, and it never reads beyond that line.
type jsonDocument struct {
	lines   *lookahead
	decoder *json.Decoder
	unread  bytes.Buffer // the part of the current line that the decoder has not taken
	size    int          // the bytes of the lines that were read for the current value
	err     error        // of lines, or errValueTooLong

	begun, inArray bool
}

// piece is a line of the input, or a value of a document.
type piece struct {
	text []byte
	line int  // where it begins
	more bool // another piece begins on that line
}

func newJSONDocument(lines *lookahead) *jsonDocument {
	d := &jsonDocument{lines: lines}
	d.decoder = json.NewDecoder(d)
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
		return io.ErrUnexpectedEOF
	}
	d.size += len(line) + 1
	d.unread.Write(bytes.TrimSuffix(line, []byte(ctrlZ)))
	d.unread.WriteByte('\n')
	return err
}

// peek returns the next byte of the current line that is neither space nor one of skipped.
func (d *jsonDocument) peek(skipped string) (byte, bool) {
	rest, skip := io.MultiReader(d.decoder.Buffered(), bytes.NewReader(d.unread.Bytes())), []byte(" \t\r\n"+skipped)
	for b := make([]byte, 1); ; {
		if _, err := io.ReadFull(rest, b); err != nil {
			return 0, false
		}
		if !bytes.Contains(skip, b) {
			return b[0], true
		}
	}
}

// next returns a value without its indentation, or io.EOF. Any other error is final.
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
	if err != nil {
		return piece{}, fmt.Errorf("line %d: reading JSON that spans lines: %w", d.lines.number, err)
	}
	var compact bytes.Buffer
	err = json.Compact(&compact, raw)
	line := d.lines.number - bytes.Count(raw, []byte("\n"))
	_, followed := d.peek(",]")
	return piece{text: compact.Bytes(), line: line, more: followed && line == d.lines.number}, err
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

// preamble matches what people leave above JSON: a blank line, a comment or a Markdown fence.
var preamble = regexp.MustCompile("^($|//|/\\*|```)")

// peekText returns the next line, and leaves it unread. With skipPreamble, it looks past such lines without waiting.
func peekText(lines *lookahead, skipPreamble bool) []byte {
	lines.mark()
	defer lines.rewind()
	for {
		line, err := lines.next()
		line = trimBlank(line)
		looksFurther := skipPreamble && preamble.Match(line) && lines.ready()
		if err != nil || !looksFurther {
			return bytes.Clone(line)
		}
	}
}

// opensJSON reports whether a line is the valid beginning of an object or an array, and lacks its end.
func opensJSON(line []byte) bool {
	if len(line) == 0 || line[0] != '{' && line[0] != '[' {
		return false
	}
	text := io.MultiReader(bytes.NewReader(line), bytes.NewReader([]byte("\n")))
	return errors.Is(json.NewDecoder(text).Decode(new(json.RawMessage)), io.ErrUnexpectedEOF)
}

// probeDocument returns the reason why the next lines are no document, and leaves them unread. If the input may be a
// slow stream, it waits only for the first value after the first line.
func probeDocument(lines *lookahead, mayBeStream bool) error {
	lines.mark()
	defer lines.rewind()
	for d := newJSONDocument(lines); lines.at < probeBytesMax; {
		_, err := d.next()
		isEnough := mayBeStream && d.inArray && lines.number > lines.markedAt+1
		switch {
		case err == io.EOF, errors.Is(err, errValueTooLong):
			return nil
		case err != nil:
			return err
		case isEnough && !lines.ready():
			return nil
		}
	}
	return nil
}
