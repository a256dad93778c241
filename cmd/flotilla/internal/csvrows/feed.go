package csvrows

import (
	"bytes"
	"fmt"
)

// feed gives package csv one line at a time. That package then never reads beyond a row, so feed can limit the size of
// a row and knows its line.
type feed struct {
	lines       Lines
	maxRowBytes int

	ahead  [][]byte // lines that were read and are not yet part of a row
	err    error    // follows ahead
	number int      // of the last line that has left ahead

	row     []byte // the lines of the current row, each with a newline
	rowLine int
	given   int // how much of row the parser has
}

// readAhead appends a line to ahead, and returns it.
func (f *feed) readAhead() ([]byte, error) {
	var line []byte
	if f.err == nil {
		line, f.err = f.lines.Next()
	}
	if f.err != nil {
		return nil, f.err
	}
	f.ahead = append(f.ahead, bytes.Clone(line))
	return line, nil
}

func (f *feed) dropLine() {
	f.ahead = f.ahead[1:]
	f.number++
}

func (f *feed) extendRow() error {
	if len(f.ahead) == 0 {
		if _, err := f.readAhead(); err != nil {
			return err
		}
	}
	if len(f.row)+len(f.ahead[0]) > f.maxRowBytes {
		return fmt.Errorf("line %d: the row has more than %d bytes (--max-line-bytes), or a quote is never closed "+
			"(--quoting none)", f.rowLine, f.maxRowBytes)
	}
	f.row = append(append(f.row, f.ahead[0]...), '\n')
	f.dropLine()
	return nil
}

func (f *feed) Read(p []byte) (int, error) {
	if f.given == len(f.row) {
		if err := f.extendRow(); err != nil {
			return 0, err
		}
	}
	n := copy(p, f.row[f.given:])
	f.given += n
	return n, nil
}
