// Package csvrows reads CSV and TSV files as spreadsheets and people save them, and converts their cells to JSON. Where
// a file has two readings, it returns an error that names the flag which decides.
package csvrows

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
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
	PadRows     bool   // a row may lack cells at its end, which are then empty
	Quoting     string // empty: detect it
	// Columns replace the names on HeaderLine. If that is 0, the file has no header. An empty name omits its column.
	Columns  []string
	Warnings *Warnings // may be nil
}

// Row is a row below the header.
type Row struct {
	Line    int      // where the row begins
	Cells   []string // one for each column; nil if the row is empty or invalid
	Literal []bool   // for each cell, whether it is quoted or escaped, and so is not a null marker
	Err     error    // why the row is invalid; the rows after it can still be read
}

// Reader reads rows in bounded memory.
type Reader struct {
	Columns   []string
	Delimiter rune
	HasIndex  bool     // the first column has values but no name in the file, as pandas and R write it
	Repeated  []string // the names that the header has more than once

	header     []string // Columns, and "" for each column without a name
	written    []string // the names as the file has them
	headerLine int      // 0 if the file has no header
	renamed    bool     // the names are those of Options.Columns
	padRows    bool
	feed       feed
	parser     *csv.Reader
	warnings   *Warnings

	quoting      string
	quotedHeader bool
	sawQuoted    bool // a cell has lost its quotes
	unquoted     bool // a row has shown that the file has no quoting
}

// NewReader reads the input up to its header. It returns io.EOF if there is none.
func NewReader(lines Lines, o Options) (*Reader, error) {
	r := &Reader{Delimiter: o.Delimiter, feed: feed{lines: lines, maxRowBytes: o.MaxRowBytes}, padRows: o.PadRows,
		quoting: o.Quoting, renamed: o.Columns != nil, warnings: cmp.Or(o.Warnings, &Warnings{To: io.Discard})}
	if err := r.readHeader(o); err != nil {
		return nil, err
	}
	return r, nil
}

// Next returns the next row, or io.EOF. After any other error, it is unknown where the next row begins.
func (r *Reader) Next() (Row, error) {
	cells, literal, err := r.parse()
	row := Row{Line: r.feed.rowLine}
	if err != nil || countFilled(cells) == 0 {
		return row, err
	}
	for r.padRows && len(cells) < len(r.header) {
		cells = append(cells, "")
		literal = append(literal, false)
	}
	row.Err = r.check(cells)
	if row.Err != nil {
		return row, nil
	}
	row.Cells, row.Literal = cells[:0], literal[:0]
	for i, cell := range cells {
		if r.header[i] != "" {
			row.Cells, row.Literal = append(row.Cells, cell), append(row.Literal, literal[i])
		}
	}
	return row, nil
}

func (r *Reader) check(cells []string) error {
	if err := CheckText(r.feed.row); err != nil {
		return err
	}
	named := 0
	for i, cell := range cells {
		switch {
		case i >= len(r.header): // even an empty one may have been shifted there by a delimiter in a value
			return r.tooWide(cells)
		case r.header[i] != "":
			named++
		case !r.renamed && strings.TrimSpace(cell) != "":
			return fmt.Errorf("column %d has a value, but no name in the header: pass %s", i+1,
				columnsFlags(r.headerLine, uniqueNames(r.header, 0)))
		}
	}
	if named < len(r.Columns) {
		return fmt.Errorf("the row has %s, and the header has %d, separated by %q: if its last cells are empty, pass "+
			"--pad-rows", cli.Count(named, "value"), len(r.Columns), r.Delimiter)
	}
	isName := func(cell, name string) bool { return nameIn(cell) == name }
	if named > 1 && slices.EqualFunc(trimEmpty(cells), trimEmpty(r.written), isName) {
		return errors.New("the row repeats the header: remove it, or pass --on-error skip")
	}
	return nil
}

func (r *Reader) tooWide(cells []string) error {
	err := fmt.Errorf("the row has %d values, and the header has %d: put quotes around values that contain %q",
		len(cells), len(r.header), r.Delimiter)
	if len(trimEmpty(cells)) > len(r.header) {
		return err
	}
	return fmt.Errorf("%w, or ignore the end of each row with %s", err,
		columnsFlags(r.headerLine, slices.Concat(r.header, make([]string, len(cells)-len(r.header)))))
}

// trimEmpty removes the empty cells at the end of a row.
func trimEmpty(cells []string) []string {
	for len(cells) > 0 && strings.TrimSpace(cells[len(cells)-1]) == "" {
		cells = cells[:len(cells)-1]
	}
	return cells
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
