package recordcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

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

// pieceReader divides the input into lines. If the input begins with JSON that spans lines, it divides that JSON, and
// any that follows, into values.
type pieceReader struct {
	lines    lookahead
	fromLine int
	warnings io.Writer

	isJSONFile  bool // by its name
	onlyLines   bool // documents are no longer looked for
	hadDocument bool
	document    *jsonDocument // nil between documents
}

func (o *ProduceOptions) openPieces(in io.Reader, warnings io.Writer) (*pieceReader, error) {
	ext := filepath.Ext(strings.TrimSuffix(strings.ToLower(o.file), ".gz"))
	if ext == ".csv" || ext == ".tsv" {
		cli.Printf(warnings, "warning: each line of %s becomes a record, including a header: pass --csv to "+
			"store each row as a JSON object\n", o.file)
	}
	lines, err := newLineReader(in, int(o.MaxLine), o.encoding)
	return &pieceReader{lines: lookahead{lines: lines}, fromLine: o.FromLine, warnings: warnings,
		isJSONFile: ext == ".json", onlyLines: o.key.separator != "" || o.key.regex != ""}, err
}

// next returns the next piece from --from-line on, with the errors of a lineReader. The caller may keep its text.
func (r *pieceReader) next() (piece, error) {
	for {
		p, err := r.read()
		if p.line >= r.fromLine || err != nil && !errors.Is(err, errLineTooLong) {
			return p, err
		}
	}
}

func (r *pieceReader) read() (piece, error) {
	for {
		if r.document == nil && !r.onlyLines {
			if err := r.findDocument(); err != nil {
				return piece{}, err
			}
		}
		if r.document != nil {
			if p, err := r.document.next(); err != io.EOF {
				return p, err
			}
			r.document = nil
			continue
		}
		line, err := r.lines.next()
		if err != nil || !r.hadDocument || len(trimBlank(line)) > 0 {
			return piece{text: bytes.Clone(line), line: r.lines.number}, err
		}
	}
}

// findDocument sets document if one begins at the next line. Text that only begins like JSON is read as lines, unless
// it is plainly a JSON file with a mistake.
func (r *pieceReader) findDocument() error {
	first := peekText(&r.lines, !r.hadDocument)
	if !opensJSON(first) {
		r.onlyLines = !r.hadDocument
		if r.onlyLines && r.isJSONFile && len(first) > 0 && !json.Valid(first) {
			cli.Printf(r.warnings, "warning: the file does not begin with JSON, so each line is read by itself\n")
		}
		return nil
	}
	err := probeDocument(&r.lines, !r.isJSONFile)
	switch onlyBrackets := len(bytes.Trim(first, "[{ ")) == 0; {
	case err != nil && r.isJSONFile && onlyBrackets:
		return fmt.Errorf("%w: correct the file, or pass it on standard input to store its lines", err)
	case err != nil:
		cli.Printf(r.warnings, "warning: %v; each line is read by itself\n", err)
		r.onlyLines = true
	default:
		r.document = newJSONDocument(&r.lines)
		r.hadDocument = true
	}
	return nil
}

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
	if e.err == nil && e.line == 1 && !s.pieces.hadDocument && startsArray(p.text) {
		cli.Printf(s.pieces.warnings, "warning: line 1: %v\n", errArray)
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
