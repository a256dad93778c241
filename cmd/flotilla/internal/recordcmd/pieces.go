package recordcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// The values of --input-format.
const (
	inputAuto  = "auto"
	inputLines = "lines"
	inputJSON  = "json"
)

// lookaheadTimeMax is how long a stream is held back, once, to find out whether it is JSON.
const lookaheadTimeMax = time.Second

// checkedLinesMax is how many lines in braces are parsed before the rest are taken for whole values, which spares
// NDJSON the cost.
const checkedLinesMax = 1000

const useLines = "to store each line as it is, pass --input-format lines"

// pieceReader divides the input into lines or, if the whole input is JSON, into values.
//
// A line that is a whole value is one piece either way, so the choice waits for the first other line. A regular file
// is then checked to its end. A stream may have no end, so only the lookahead checks it. If it stops being
// JSON later, the rest is read as lines.
type pieceReader struct {
	options  *ProduceOptions
	lines    lookahead
	warnings io.Writer

	isJSONFile bool // by its name
	undecided  bool
	isLog      bool        // a line has held a whole object or array, which an indenting program would have split
	warned     bool        // that the input only begins like JSON
	json       *jsonReader // nil while lines are read
}

// regularFile returns the rest of the input for a reading of its own, or nil if the input is a stream.
func regularFile(in io.Reader) *io.SectionReader {
	f, ok := in.(*os.File)
	if !ok {
		return nil
	}
	info, statErr := f.Stat()
	at, seekErr := f.Seek(0, io.SeekCurrent)
	if statErr != nil || seekErr != nil || !info.Mode().IsRegular() || info.Size() <= at {
		return nil
	}
	return io.NewSectionReader(f, at, info.Size()-at)
}

// redirectedName returns the name of the file that the shell has opened as standard input. Only Linux tells it.
func redirectedName(stdin io.Reader) (name string) {
	if f, ok := stdin.(*os.File); ok {
		name, _ = os.Readlink(fmt.Sprint("/proc/self/fd/", f.Fd()))
	}
	return name
}

func (o *ProduceOptions) openPieces(in io.Reader, warnings io.Writer) (*pieceReader, error) {
	name := cmp.Or(o.redirected, o.file)
	ext := filepath.Ext(strings.TrimSuffix(strings.ToLower(name), ".gz"))
	if o.inputFormat == inputAuto && (ext == ".csv" || ext == ".tsv") {
		cli.Printf(warnings, "warning: each line of %s becomes a record, including a header: pass --csv to "+
			"store each row as a JSON object\n", name)
	}
	lines, err := newLineReader(in, int(o.MaxLine), o.encoding)
	r := &pieceReader{options: o, lines: lookahead{lines: lines}, warnings: warnings, isJSONFile: ext == ".json",
		undecided: o.inputFormat == inputAuto && o.key.separator == "" && o.key.regex == ""}
	if err != nil || o.inputFormat != inputJSON {
		return r, err
	}
	r.json = o.newJSONReader(&r.lines)
	if o.regular != nil {
		err = r.checkFile()
		if err != io.EOF {
			return r, err
		}
	}
	return r, nil
}

// next returns the next piece from --from-line on, with the errors of a lineReader. The caller may keep its text.
func (r *pieceReader) next() (piece, error) {
	for {
		p, err := r.read()
		if p.line >= r.options.FromLine || finalError(err) != nil {
			return p, err
		}
	}
}

func (r *pieceReader) read() (piece, error) {
	if r.json != nil {
		return r.readJSON()
	}
	line, err := r.lines.next()
	if err == nil && r.undecided && !r.isWhole(line) {
		if err := r.decide(); err != nil {
			return piece{}, err
		}
		return r.read()
	}
	if r.undecided && !r.isLog {
		r.isLog = compactValue.Match(line)
	}
	p := piece{text: bytes.Clone(line), line: r.lines.number}
	r.lines.release()
	return p, err
}

func (r *pieceReader) isWhole(line []byte) bool {
	inBraces := bytes.HasPrefix(line, []byte("{")) && bytes.HasSuffix(line, []byte("}"))
	return inBraces && r.lines.number > checkedLinesMax || kindOf(line) == wholeLine
}

// readJSON goes over to lines where the input stops being JSON. A cut-off download still fails, which ends nothing.
// So does a mistake far into one array, which is a damaged export and no log.
func (r *pieceReader) readJSON() (piece, error) {
	p, err := r.json.next()
	isCutOff := r.json.hadValue && errors.Is(err, errCutOff)
	if !errors.Is(err, errNotJSON) || isCutOff || r.json.isInExport() || r.options.inputFormat == inputJSON {
		return p, err
	}
	r.json = nil
	r.lines.rewind()
	cli.Printf(r.warnings, "warning: %v; the input was read as JSON before line %d, and as lines from there on: %s\n",
		err, r.lines.number+1, useLines)
	return r.read()
}

// decide chooses between lines and JSON. Its error refuses the input.
func (r *pieceReader) decide() error {
	r.undecided = false
	atStart := r.lines.released == 0
	first, probe, err := r.lookAhead()
	spansLines := probe.hadDocument
	isUnfinished := errors.Is(err, errLookaheadLimit) || errors.Is(err, errLineTooLong)
	claimsJSON := r.isJSONFile && atStart
	if spansLines && isUnfinished && r.options.regular != nil {
		err = r.checkFile()
		// A mistake beyond the lookahead does not turn the values before it into lines, just as in a stream.
		isUnfinished = errors.Is(err, errNotJSON) && !claimsJSON && !r.isLog
	}
	isDamaged := probe.hadValue && errors.Is(err, errCutOff) || probe.isInExport()
	switch {
	case r.isLog && (isUnfinished || errors.Is(err, errValueTooLong)):
	case spansLines && (isUnfinished || err == io.EOF):
		r.json = r.options.newJSONReader(&r.lines)
	case spansLines && !errors.Is(err, errNotJSON):
		return err
	case probe.passesText && probe.hadEnd: // as lines, the whole documents before the mistake would be rejected too
		r.json = r.options.newJSONReader(&r.lines)
	case !r.isLog && isDamaged && !claimsJSON: // it fails after its whole values
		r.json = r.options.newJSONReader(&r.lines)
	case !errors.Is(err, errNotJSON):
	case claimsJSON && onlyBrackets.Match(first):
		return fmt.Errorf("%w; correct the file or, %s", err, useLines)
	case claimsJSON || spansLines || kindOf(first) == openingLine:
		r.warned = true
		cli.Printf(r.warnings, "warning: %v; each line is read by itself\n", err)
	}
	return nil
}

var (
	// preamble matches what people leave above JSON: a blank line, a comment or a Markdown fence.
	preamble     = regexp.MustCompile("^($|//|/\\*|```)")
	compactValue = regexp.MustCompile(`^\s*[\[{]\s*[^\s\]}]`)
	onlyBrackets = regexp.MustCompile(`^[\[{ ]+$`)
)

// lookAhead returns the first unreleased line that is no preamble, the reader that has tried the lines, and the error
// at which the JSON ends. It leaves those lines unread.
func (r *pieceReader) lookAhead() (first []byte, probe *jsonReader, _ error) {
	l := &r.lines
	l.limited = true
	if r.options.regular == nil {
		ctx, cancel := context.WithTimeout(context.Background(), lookaheadTimeMax)
		defer cancel()
		l.deadline = ctx.Done()
	}
	l.rewind()
	for preamble.Match(first) {
		line, err := l.next()
		if err != nil {
			break
		}
		first = bytes.Clone(trimBlank(line))
	}
	l.rewind()
	probe = r.options.newJSONReader(l)
	probe.keepsLines = true
	err := probe.check()
	l.rewind()
	l.limited, l.deadline = false, nil
	return first, probe, err
}

// checkFile reads a regular file once more, and returns io.EOF if all of it is JSON.
func (r *pieceReader) checkFile() error {
	o := r.options
	lines, err := newLineReader(o.regular, int(o.MaxLine), o.encoding)
	if err != nil {
		return err
	}
	return o.newJSONReader(&lookahead{lines: lines}).check()
}

// newJSONReader lets text pass if the options reject each line that is no JSON. Reading all input as lines would then
// only lose its indented values.
func (o *ProduceOptions) newJSONReader(lines *lookahead) *jsonReader {
	rejectsText := o.key.jsonField != "" || o.imports.enabled || o.valueSchema.subject != ""
	return &jsonReader{lines: lines, splitsLines: o.inputFormat == inputJSON,
		passesText: rejectsText && o.inputFormat == inputAuto}
}
