package recordcmd

import (
	"errors"
	"io"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// entry is a line or a CSV row of the input.
type entry struct {
	line   int  // where it begins
	more   bool // another entry begins on that line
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

// lineSource makes a record of each piece.
type lineSource struct {
	pieces   *pieceReader
	toRecord makeRecord
}

func (o *ProduceOptions) lineOpener(toRecord makeRecord) openSource {
	return func(in io.Reader, warnings io.Writer) (source, error) {
		pieces, err := o.openPieces(in, warnings)
		return &lineSource{pieces: pieces, toRecord: toRecord}, err
	}
}

func (s *lineSource) next() (entry, error) {
	p, err := s.pieces.next()
	e := entry{line: p.line, more: p.more, err: err}
	if err != nil {
		return e, finalError(err)
	}
	e.record, e.err = s.toRecord(p.text)
	needsAdvice := s.pieces.json == nil && !s.pieces.warned && s.pieces.options.inputFormat == inputAuto
	if e.err == nil && e.line == 1 && needsAdvice && startsArray(p.text) {
		cli.Printf(s.pieces.warnings, "warning: line 1: %v, or pass --input-format json\n", errArray)
	}
	return e, nil
}

// finalError returns nil for an error that rejects only one line.
func finalError(err error) error {
	if errors.Is(err, errLineTooLong) {
		return nil
	}
	return err
}
