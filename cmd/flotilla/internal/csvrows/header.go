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

func (r *Reader) readHeader(o Options) error {
	if err := r.skipToHeader(o.HeaderLine); err != nil {
		return err
	}
	first, line := r.feed.ahead[0], r.feed.number+1
	if err := r.checkFirstLine(first); err != nil {
		return fmt.Errorf("line %d: %w", line, err)
	}
	sample := r.readSample()
	candidates := []rune{r.Delimiter}
	if r.Delimiter == 0 {
		candidates = r.bestDelimiters(sample)
	}
	if len(candidates) > 1 {
		return fmt.Errorf("line %d: both %q and %q may separate the columns: pass --delimiter %[2]q or --delimiter %[3]q",
			line, candidates[0], candidates[1])
	}
	r.Delimiter = candidates[0]
	r.parser = newParser(&r.feed, r.Delimiter, first)
	rows := r.parseSample(sample, r.Delimiter)
	if r.renamed && o.HeaderLine == 0 {
		if len(rows) > 0 && resembles(rows[0].Cells, o.Columns) {
			return fmt.Errorf("line %d seems to be a header: pass --header-line %[1]d to replace its names", line)
		}
		return r.setColumns(o.Columns)
	}
	cells, quoted, err := r.parse()
	if err != nil {
		return err
	}
	r.headerLine, r.written, r.quotedHeader = line, namesIn(cells), slices.Contains(quoted, true)
	if err := r.useHeader(o, cells, rows[min(1, len(rows)):]); err != nil {
		return fmt.Errorf("line %d: %w", line, err)
	}
	return nil
}

// resembles reports whether the cells have at least half of the names, and no number or date in place of another.
func resembles(cells, names []string) bool {
	same := 0
	for i, cell := range cells[:min(len(cells), len(names))] {
		switch {
		case names[i] == "":
		case strings.EqualFold(nameIn(cell), names[i]):
			same++
		case numberOrDate.MatchString(cell):
			return false
		}
	}
	return 2*same >= countFilled(names)
}

func (r *Reader) useHeader(o Options, cells []string, below []sampleRow) error {
	if err := CheckText(r.feed.row); err != nil {
		return err
	}
	if r.renamed {
		return r.setColumns(o.Columns)
	}
	startsUnnamed := len(r.written) > 1 && r.written[0] == ""
	r.HasIndex = startsUnnamed && len(below) > 0 && below[0].startsFilled
	if o.HeaderLine == 0 {
		if err := r.checkIsHeader(cells, below); err != nil {
			return err
		}
	}
	return r.setColumns(r.written)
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

func (r *Reader) checkFirstLine(line []byte) error {
	mayHaveCR := r.renamed && r.quoting == QuotingBackslash
	switch err := CheckText(line); {
	case err != nil:
		return err
	case !mayHaveCR && bytes.Contains(bytes.TrimRight(line, "\r"), []byte("\r")):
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

// sampleRow is a row that is not empty.
type sampleRow struct {
	Line         int      // from 0
	Cells        []string // nil if the row is malformed
	startsFilled bool     // the first cell is not empty
}

func (r *Reader) parseSample(sample []byte, delimiter rune) (rows []sampleRow) {
	add := func(line int, cells []string) {
		if countFilled(cells) > 0 {
			rows = append(rows, sampleRow{Line: line, Cells: cells, startsFilled: countFilled(cells[:1]) > 0})
		}
	}
	lines := bytes.Split(sample, []byte("\n"))
	if r.quoting == QuotingNone || r.quoting == QuotingBackslash {
		r.splitSample(lines, delimiter, add)
		return rows
	}
	p := newParser(bytes.NewReader(sample), delimiter, lines[0])
	for {
		cells, err := p.Read()
		switch e, malformed := errors.AsType[*csv.ParseError](err); {
		case malformed && delimiter == '\t' && errors.Is(err, csv.ErrQuote) && e.StartLine == e.Line:
			add(e.Line-1, splitPlain(lines[e.Line-1], delimiter))
		case malformed: // cells are those before the error
			rows = append(rows, sampleRow{startsFilled: len(cells) == 0 || countFilled(cells[:1]) > 0})
		case err != nil:
			return rows
		default:
			line, _ := p.FieldPos(0)
			add(line-1, cells)
		}
	}
}

// splitSample calls add for each row of a file without quotes.
func (r *Reader) splitSample(lines [][]byte, delimiter rune, add func(line int, cells []string)) {
	start := 0
	for i, line := range lines {
		switch {
		case r.quoting == QuotingNone:
			add(i, splitPlain(line, delimiter))
		case !endsInEscape(line):
			cells, _ := splitEscaped(bytes.Join(lines[start:i+1], []byte("\n")), delimiter)
			add(start, cells)
			start = i + 1
		}
	}
}

// bestDelimiters returns those with which the most rows are as wide as the first. If none divides the first row, that
// may be a title, and the result is the one that divides the most other rows.
func (r *Reader) bestDelimiters(sample []byte) (best []rune) {
	fallback, mostDivided, mostAlike := ',', 0, 1
	for _, delimiter := range delimiters {
		rows := r.parseSample(sample, delimiter)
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
func (r *Reader) checkIsHeader(cells []string, below []sampleRow) error {
	names := countFilled(r.written)
	if r.HasIndex {
		names++
	}
	wider := slices.DeleteFunc(slices.Clone(below), func(row sampleRow) bool { return countFilled(row.Cells) <= names })
	if len(wider) > 0 && 2*len(wider) >= len(below) {
		return r.tooFewNames(below)
	}
	if i := slices.IndexFunc(cells, numberOrDate.MatchString); i >= 0 {
		return fmt.Errorf("%.40q seems to be a value, not a column name: pass --header-line %d if this is the header, "+
			"or else name the columns, as in %s", cells[i], r.headerLine,
			columnsFlags(0, uniqueNames(nil, len(r.written))))
	}
	return nil
}

// tooFewNames suggests the first row that reaches the last column as the header, unless that row seems to be data. A
// header may have numbers, such as years, so they count as data only below a row that could be a header itself.
func (r *Reader) tooFewNames(below []sampleRow) error {
	widest := slices.MaxFunc(below, func(a, b sampleRow) int { return len(trimEmpty(a.Cells)) - len(trimEmpty(b.Cells)) })
	names, width, line := countFilled(r.written), len(trimEmpty(widest.Cells)), r.headerLine+widest.Line
	var choices []string
	if names == 1 || 2*names < width || !slices.ContainsFunc(widest.Cells, numberOrDate.MatchString) {
		choices = append(choices, fmt.Sprintf("--header-line %d if the header is %.60q", line,
			strings.Join(widest.Cells, string(r.Delimiter))))
	}
	if slices.ContainsFunc(r.written, numberOrDate.MatchString) {
		choices = append(choices, columnsFlags(0, uniqueNames(nil, len(widest.Cells)))+" if there is no header")
	}
	if len(r.written)+1 == len(widest.Cells) { // as R's write.table has it
		choices = append(choices, columnsFlags(r.headerLine, uniqueNames(append([]string{""}, r.written...), 0))+
			" if each row begins with its name")
	}
	choices = append(choices, columnsFlags(r.headerLine, uniqueNames(r.written, len(widest.Cells)))+
		" to name the other columns")
	return fmt.Errorf("the header names %s, but line %d has %d: quote values that contain the delimiter, or pass %s",
		cli.Count(names, "column"), line, width, strings.Join(choices, ", or "))
}
