// Package csvrows reads CSV and TSV files as spreadsheets and people save them, and converts their cells to JSON. Where
// a file has two readings, it returns an error that names the flag which decides.
package csvrows

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

// Lines is the input of a Reader.
type Lines interface {
	// Next returns a line without its ending, which is valid until the next call, or io.EOF.
	Next() ([]byte, error)
	// Ready reports whether a whole line can be read without waiting.
	Ready() bool
}

// Options describe a file.
type Options struct {
	Delimiter   rune // 0: detect it
	HeaderLine  int  // 0: the first row that is not empty, unless it seems to be a title or data
	MaxRowBytes int
}

// Row is a row below the header.
type Row struct {
	Line  int      // where the row begins
	Cells []string // one for each column; nil if the row is empty or invalid
	Err   error    // why the row is invalid; the rows after it can still be read
}

// Reader reads rows in bounded memory.
type Reader struct {
	Columns   []string
	Delimiter rune

	header []string // Columns, and "" for each column without a name
	feed   feed
	parser *csv.Reader
}

// NewReader reads the input up to its header. It returns io.EOF if there is none.
func NewReader(lines Lines, o Options) (*Reader, error) {
	r := &Reader{Delimiter: o.Delimiter, feed: feed{lines: lines, maxRowBytes: o.MaxRowBytes}}
	if err := r.readHeader(o.HeaderLine); err != nil {
		return nil, err
	}
	return r, nil
}

// Next returns the next row, or io.EOF. After any other error, it is unknown where the next row begins.
func (r *Reader) Next() (Row, error) {
	cells, err := r.parse()
	row := Row{Line: r.feed.rowLine}
	if err != nil || countFilled(cells) == 0 {
		return row, err
	}
	row.Cells, row.Err = r.namedCells(cells)
	return row, nil
}

func (r *Reader) parse() ([]string, error) {
	f := &r.feed
	f.row, f.given, f.rowLine = f.row[:0], 0, f.number+1
	if err := f.extendRow(); err != nil || isBlank(f.row) {
		return nil, err
	}
	cells, err := r.parser.Read()
	if errors.Is(err, csv.ErrBareQuote) { // as in 5" nail, which has one reading if no cell is quoted
		cells = strings.Split(strings.TrimSuffix(string(f.row), "\n"), string(r.Delimiter))
		if !slices.ContainsFunc(cells, func(c string) bool { return strings.HasPrefix(strings.TrimSpace(c), `"`) }) {
			return cells, nil
		}
	}
	if _, ok := errors.AsType[*csv.ParseError](err); ok {
		return nil, fmt.Errorf(`line %d: a quote is misplaced or never closed: put quotes around the whole value, `+
			`and write a quote in it as ""`, f.rowLine)
	}
	return cells, err
}

func (r *Reader) namedCells(cells []string) ([]string, error) {
	if err := textfile.CheckLine(r.feed.row); err != nil {
		return nil, err
	}
	named := make([]string, 0, len(r.Columns))
	for i, cell := range cells {
		switch {
		case i < len(r.header) && r.header[i] != "":
			named = append(named, cell)
		case i < len(r.header) && strings.TrimSpace(cell) != "":
			return nil, fmt.Errorf("column %d has a value, but no name in the header", i+1)
		case i >= len(r.header): // even an empty one may have been shifted there by a delimiter in a value
			return nil, fmt.Errorf("the row has %d values, and the header has %d: put quotes around values that "+
				"contain %q, and remove any at the end of the row", len(cells), len(r.header), r.Delimiter)
		}
	}
	if len(named) < len(r.Columns) {
		return nil, fmt.Errorf("the row has %s, and the header has %d, separated by %q",
			cli.Count(len(named), "value"), len(r.Columns), r.Delimiter)
	}
	if len(named) > 1 && slices.EqualFunc(named, r.Columns, func(c, name string) bool { return nameIn(c) == name }) {
		return nil, errors.New("the row repeats the header")
	}
	return named, nil
}

// isBlank includes the Ctrl-Z with which some Windows programs end a file.
func isBlank(line []byte) bool { return len(bytes.Trim(line, " \t\r\n\x1a")) == 0 }

func countFilled(cells []string) (n int) {
	for _, cell := range cells {
		if strings.TrimSpace(cell) != "" {
			n++
		}
	}
	return n
}
