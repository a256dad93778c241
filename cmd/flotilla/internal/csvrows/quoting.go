package csvrows

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// The values of --quoting. Without one, a file is read as QuotingDouble for as long as that is its only reading.
const (
	QuotingDouble    = "double"    // RFC 4180
	QuotingNone      = "none"      // every character but the delimiter and the line end is part of a cell
	QuotingBackslash = "backslash" // the text format of PostgreSQL and MySQL
)

// EscapedNull is null with QuotingBackslash.
const EscapedNull = `\N`

var (
	escapes = map[rune]rune{'0': 0, 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v', 'Z': 0x1a}
	// likelyEscape matches what the text format of a database has most often.
	likelyEscape = regexp.MustCompile(`\\[\\Nnt\t\n]`)
)

// parse returns the cells of the next row, and which of them are quoted or escaped. A blank line has none.
func (r *Reader) parse() (cells []string, literal []bool, err error) {
	f := &r.feed
	f.row, f.given, f.rowLine = f.row[:0], 0, f.number+1
	r.warnings.line = f.rowLine
	if err := f.extendRow(); err != nil || isBlank(f.row) {
		return nil, nil, err
	}
	mayBeEscaped := r.mayBeUnquoted() && !r.sawQuoted && r.Delimiter == '\t'
	if mayBeEscaped && likelyEscape.Match(f.row) {
		r.warnings.Printf("backslashes are stored as they are: pass --quoting backslash if PostgreSQL or MySQL wrote " +
			"them as escapes")
	}
	switch {
	case r.quoting == QuotingBackslash:
		return r.parseEscaped()
	case r.quoting == QuotingNone, r.unquoted:
		cells = splitPlain(f.row, r.Delimiter)
		return cells, make([]bool, len(cells)), nil
	}
	return r.parseQuoted()
}

func splitPlain(line []byte, delimiter rune) []string {
	return strings.Split(strings.TrimSuffix(string(line), "\n"), string(delimiter))
}

func (r *Reader) parseQuoted() ([]string, []bool, error) {
	f := &r.feed
	cells, err := r.parser.Read()
	if _, malformed := errors.AsType[*csv.ParseError](err); malformed {
		cells, err = r.parseStrayQuotes()
		return cells, make([]bool, len(cells)), err
	}
	if err != nil {
		return nil, nil, err
	}
	if r.mayBeSeveralRows() {
		return nil, nil, fmt.Errorf("line %d: quotes join the lines up to %d, which may also be separate rows: pass "+
			"--quoting none if quotes are ordinary characters, or --quoting double if this is one row", f.rowLine, f.number)
	}
	quoted := r.quotedCells(len(cells))
	r.sawQuoted = r.sawQuoted || slices.Contains(quoted, true)
	return cells, quoted, nil
}

// mayBeUnquoted reports whether the file may be one of those that databases write without any quoting.
func (r *Reader) mayBeUnquoted() bool {
	return r.quoting == "" && !r.quotedHeader && (r.Delimiter == '\t' || r.Delimiter == '|')
}

// mayBeSeveralRows reports whether the first and the last line of the row are each as wide as the header.
func (r *Reader) mayBeSeveralRows() bool {
	if !r.mayBeUnquoted() || r.feed.number == r.feed.rowLine || len(r.header) < 2 {
		return false
	}
	lines := slices.Collect(bytes.Lines(r.feed.row))
	isRow := func(line []byte) bool { return len(splitPlain(line, r.Delimiter)) == len(r.header) }
	return isRow(lines[0]) && isRow(lines[len(lines)-1])
}

// parseStrayQuotes reads a row that violates RFC 4180, if its quotes can only be ordinary characters.
func (r *Reader) parseStrayQuotes() ([]string, error) {
	f := &r.feed
	cells := splitPlain(f.row, r.Delimiter)
	if !slices.ContainsFunc(cells, func(c string) bool { return strings.HasPrefix(strings.TrimSpace(c), `"`) }) {
		return cells, nil // as in 5" nail
	}
	// A quote that is never closed may also mean that the file is truncated.
	isWholeLine := f.number == f.rowLine && bytes.Count(f.row, []byte(`"`))%2 == 0
	fitsHeader := r.header == nil || len(cells) == len(r.header)
	if isWholeLine && fitsHeader && r.mayBeUnquoted() && !r.sawQuoted {
		r.unquoted = true // as in "Heroes" (live)
		return cells, nil
	}
	return nil, fmt.Errorf(`line %d: a quote is misplaced or never closed: put quotes around the whole value, and `+
		`write a quote in it as "", or pass --quoting none if all quotes are ordinary characters`, f.rowLine)
}

// quotedCells reports which cells of the parser's last row begin with a quote.
func (r *Reader) quotedCells(count int) []bool {
	quoted, rest := make([]bool, count), r.feed.row
	restLine, _ := r.parser.FieldPos(0)
	for i := range quoted {
		line, column := r.parser.FieldPos(i)
		for ; restLine < line; restLine++ {
			_, rest, _ = bytes.Cut(rest, []byte("\n"))
		}
		quoted[i] = column <= len(rest) && rest[column-1] == '"'
	}
	return quoted
}

func (r *Reader) parseEscaped() ([]string, []bool, error) {
	f := &r.feed
	for endsInEscape(f.row) {
		switch err := f.extendRow(); {
		case err == io.EOF:
			return nil, nil, fmt.Errorf("line %d: the input ends in a backslash: pass --quoting none if that is an "+
				"ordinary character", f.rowLine)
		case err != nil:
			return nil, nil, err
		}
	}
	cells, escaped := splitEscaped(f.row, r.Delimiter)
	return cells, escaped, nil
}

// endsInEscape reports whether the line end is part of a cell, as MySQL writes it.
func endsInEscape(row []byte) bool {
	row = bytes.TrimSuffix(row, []byte("\n"))
	return (len(row)-len(bytes.TrimRight(row, `\`)))%2 == 1
}

// splitEscaped leaves EscapedNull as it is, and does not count it as escaped.
func splitEscaped(row []byte, delimiter rune) (cells []string, escaped []bool) {
	text := strings.TrimSuffix(string(row), "\n") + string(delimiter)
	var cell []byte
	start, inEscape := 0, false
	for i, c := range text {
		switch {
		case inEscape:
			if meant, ok := escapes[c]; ok {
				c = meant
			}
			cell = utf8.AppendRune(cell, c)
			inEscape = false
		case c == '\\':
			inEscape = true
		case c == delimiter:
			written, value := text[start:i], string(cell)
			if written == EscapedNull {
				value = written
			}
			cells, escaped = append(cells, value), append(escaped, value != written)
			cell, start = cell[:0], i+utf8.RuneLen(c)
		default:
			cell = utf8.AppendRune(cell, c)
		}
	}
	return cells, escaped
}
