package recordcmd

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"strings"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// entry is a line or a CSV row of the input.
type entry struct {
	line   int // where it begins
	record *client.Record
	err    error // why it is no record
}

// source turns input into records.
type source interface {
	// next returns the next entry from --from-line on. Its error is final. With io.EOF, the entry's line is the last one.
	next() (entry, error)
}

// openSource may wait for input.
type openSource func(in io.Reader, warnings io.Writer) (source, error)

// lineSource makes a record of each line.
type lineSource struct {
	lines    *lineReader
	fromLine int
	toRecord makeRecord
	warnings io.Writer
}

func (o *ProduceOptions) lineOpener(toRecord makeRecord) openSource {
	return func(in io.Reader, warnings io.Writer) (source, error) {
		if ext := filepath.Ext(strings.TrimSuffix(strings.ToLower(o.file), ".gz")); ext == ".csv" || ext == ".tsv" {
			cli.Printf(warnings, "warning: each line of %s becomes a record, including a header: pass --csv to "+
				"store each row as a JSON object\n", o.file)
		}
		lines, err := newLineReader(in, int(o.MaxLine), o.encoding)
		return &lineSource{lines: lines, fromLine: o.FromLine, toRecord: toRecord, warnings: warnings}, err
	}
}

func (s *lineSource) next() (entry, error) {
	for {
		line, err := s.lines.next()
		e := entry{line: s.lines.number, err: err}
		if err != nil && !errors.Is(err, errLineTooLong) {
			return e, err
		}
		if e.line < s.fromLine {
			continue
		}
		if err == nil {
			e.record, e.err = s.toRecord(bytes.Clone(line))
		}
		if e.err == nil && e.line == 1 && startsArray(line) {
			cli.Printf(s.warnings, "warning: line 1: %v\n", errArray)
		}
		return e, nil
	}
}
