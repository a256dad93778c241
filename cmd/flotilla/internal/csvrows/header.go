package csvrows

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

const (
	delimiters     = ",;\t|" // those that are detected
	sampleLinesMax = 50
	columnsMax     = 16384
)

var (
	// delimiterLine is how a file tells Excel its delimiter.
	delimiterLine = regexp.MustCompile(`^"?sep=([,;\t|])"?$`)
	numberOrDate  = regexp.MustCompile(`^-?\d[\d.,:/TZ +-]*$`)
	jsonStart     = regexp.MustCompile(`^\s*(\[\s*)?\{\s*"|^\s*[\[{]\s*$`)
)

func (r *Reader) readHeader(headerLine int) error {
	if err := r.skipToHeader(headerLine); err != nil {
		return err
	}
	first, line := r.feed.ahead[0], r.feed.number+1
	if err := checkFirstLine(first); err != nil {
		return fmt.Errorf("line %d: %w", line, err)
	}
	sample := r.readSample()
	candidates := []rune{r.Delimiter}
	if r.Delimiter == 0 {
		candidates = bestDelimiters(sample)
	}
	if len(candidates) > 1 {
		return fmt.Errorf("line %d: both %q and %q may separate the columns: choose one with --delimiter", line,
			candidates[0], candidates[1])
	}
	r.Delimiter = candidates[0]
	r.parser = newParser(&r.feed, r.Delimiter, first)
	cells, err := r.parse()
	if err != nil {
		return err
	}
	if headerLine == 0 {
		err = checkIsHeader(cells, line, parseSample(sample, r.Delimiter))
	}
	if err == nil {
		err = r.setColumns(cells)
	}
	if err != nil {
		return fmt.Errorf("line %d: %w", line, err)
	}
	return nil
}

// skipToHeader leaves the header's first line as the only one ahead.
func (r *Reader) skipToHeader(headerLine int) error {
	for {
		line, err := r.feed.readAhead()
		if err == io.EOF && headerLine > 1 {
			return fmt.Errorf("--header-line is %d, and the input has no row from there on", headerLine)
		}
		if err != nil {
			return err
		}
		if m := delimiterLine.FindSubmatch(line); m != nil {
			r.Delimiter = cmp.Or(r.Delimiter, rune(m[1][0]))
		} else if r.feed.number+1 >= headerLine && !isEmptyRow(line) {
			return nil
		}
		r.feed.dropLine()
	}
}

func isEmptyRow(line []byte) bool { return isBlank(bytes.Trim(line, delimiters+` "`)) }

func checkFirstLine(line []byte) error {
	switch err := textfile.CheckLine(line); {
	case err != nil:
		return err
	case bytes.Contains(bytes.TrimRight(line, "\r"), []byte("\r")):
		return errors.New(`the lines end in a carriage return (CR) only: convert them with tr '\r' '\n'`)
	case jsonStart.Match(line):
		return errors.New("this is JSON, not CSV: omit --csv")
	}
	return nil
}

// readSample returns the header and the lines below it. It waits for one row only, since the input may be a slow
// stream. An error of the input comes again when the rows before it have been read.
func (r *Reader) readSample() []byte {
	f := &r.feed
	hasRow := false
	for size := 0; len(f.ahead) < sampleLinesMax && size < f.maxRowBytes && (!hasRow || f.lines.Ready()); {
		line, err := f.readAhead()
		if err != nil {
			break
		}
		size += len(line)
		hasRow = hasRow || !isEmptyRow(line)
	}
	return bytes.Join(f.ahead, []byte("\n"))
}

// newParser treats spaces after a delimiter as layout if the header has one after every delimiter.
func newParser(in io.Reader, delimiter rune, header []byte) *csv.Reader {
	p := csv.NewReader(in)
	p.Comma, p.FieldsPerRecord = delimiter, -1
	spaced := bytes.Count(header, []byte(string(delimiter)+" "))
	p.TrimLeadingSpace = delimiter > ' ' && spaced > 0 && spaced == bytes.Count(header, []byte(string(delimiter)))
	return p
}

// parseSample returns the rows that are not empty, with their lines counted from 0. A malformed row has no cells.
func parseSample(sample []byte, delimiter rune) (rows []Row) {
	header, _, _ := bytes.Cut(sample, []byte("\n"))
	p := newParser(bytes.NewReader(sample), delimiter, header)
	for {
		cells, err := p.Read()
		switch _, malformed := errors.AsType[*csv.ParseError](err); {
		case malformed:
			rows = append(rows, Row{})
		case err != nil:
			return rows
		case countFilled(cells) > 0:
			line, _ := p.FieldPos(0)
			rows = append(rows, Row{Line: line - 1, Cells: cells})
		}
	}
}

// bestDelimiters returns those with which the most rows are as wide as the first. If none divides the first row, that
// may be a title, and the result is the one that divides the most other rows.
func bestDelimiters(sample []byte) (best []rune) {
	fallback, mostDivided, mostAlike := ',', 0, 1
	for _, delimiter := range delimiters {
		rows := parseSample(sample, delimiter)
		divided, alike := 0, 0
		for _, row := range rows {
			if len(row.Cells) < 2 {
				continue
			}
			divided++
			if len(row.Cells) == len(rows[0].Cells) {
				alike++
			}
		}
		if divided > mostDivided {
			fallback, mostDivided = delimiter, divided
		}
		if alike > mostAlike {
			best, mostAlike = nil, alike
		}
		if alike == mostAlike {
			best = append(best, delimiter)
		}
	}
	if len(best) == 0 || mostDivided > 2*mostAlike {
		return []rune{fallback}
	}
	return best
}

// checkIsHeader refuses a first row that seems to be a title, because half of the rows are wider, or to be data.
func checkIsHeader(cells []string, line int, sample []Row) error {
	names, below := countFilled(cells), len(sample)-1
	wider := slices.DeleteFunc(sample, func(row Row) bool { return countFilled(row.Cells) <= names })
	if len(wider) > 0 && 2*len(wider) >= below {
		widest := slices.MaxFunc(wider, func(a, b Row) int { return countFilled(a.Cells) - countFilled(b.Cells) })
		return fmt.Errorf("the header names %s, but line %d has %d values: if a title stands above the header, pass "+
			"--header-line %[2]d; otherwise name every column, and quote values that contain the delimiter",
			cli.Count(names, "column"), line+widest.Line, countFilled(widest.Cells))
	}
	if i := slices.IndexFunc(cells, numberOrDate.MatchString); i >= 0 {
		return fmt.Errorf("%.40q seems to be a value, not a column name: add a header, or pass --header-line %d if "+
			"this is one", cells[i], line)
	}
	return nil
}

func (r *Reader) setColumns(cells []string) error {
	if len(cells) > columnsMax {
		return fmt.Errorf("the header has more than %d columns", columnsMax)
	}
	seen := map[string]bool{}
	for _, cell := range cells {
		name := nameIn(cell)
		if seen[name] {
			return fmt.Errorf("two columns are named %.60q: rename one", name)
		}
		r.header = append(r.header, name)
		if name != "" {
			seen[name] = true
			r.Columns = append(r.Columns, name)
		}
	}
	return textfile.CheckLine(r.feed.row)
}

// nameIn also removes a byte-order mark, which each of several joined files may have.
func nameIn(cell string) string {
	return strings.TrimSpace(strings.TrimPrefix(cell, cli.ByteOrderMark))
}
