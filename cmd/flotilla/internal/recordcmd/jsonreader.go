package recordcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// exportBytesMin is how much of an array shows that no log has printed it.
const exportBytesMin = 1 << 20

// jsonReader divides input that consists of JSON into pieces. It skips blank lines, and leaves a line of whole values
// as it is. After errNotJSON, the lookahead holds the lines that no piece has covered.
type jsonReader struct {
	lines       *lookahead
	splitsLines bool // a line of whole values is a document like any other
	passesText  bool // a line of text between values is a piece, and no error
	keepsLines  bool // no line is released

	document    *jsonDocument // nil between documents
	valueBytes  int           // of the values that the document has given
	hadDocument bool
	hadValue    bool // a value of a document has been read
	hadEnd      bool // a document has been read to its end
}

func (j *jsonReader) isInExport() bool { return j.valueBytes > exportBytesMin }

// next returns a piece that the caller may keep, with the errors of a lineReader.
func (j *jsonReader) next() (piece, error) {
	p, err := j.read()
	if err != nil || j.document == nil {
		p.text = bytes.Clone(p.text)
		return p, err
	}
	var compact bytes.Buffer
	err = json.Compact(&compact, p.text)
	p.text = compact.Bytes()
	return p, err
}

// check reads to the first error that is final, which is io.EOF if all input is JSON.
func (j *jsonReader) check() error {
	for {
		_, err := j.read()
		isSkipped := errors.Is(err, errLineTooLong) && !j.keepsLines
		if err != nil && !isSkipped {
			return err
		}
	}
}

func (j *jsonReader) read() (piece, error) {
	for {
		if j.document != nil {
			p, err := j.document.next()
			if err == nil {
				j.hadValue = true
				j.valueBytes += len(p.text)
				j.release(j.document.followed)
			}
			if err != io.EOF {
				return p, err
			}
			j.document, j.hadEnd = nil, true
			j.valueBytes = 0
			j.release(false)
		}
		line, err := j.lines.next()
		p := piece{text: line, line: j.lines.number}
		switch kind := kindOf(line); {
		case err != nil, kind == wholeLine && !j.splitsLines, kind == textLine && j.passesText:
			j.release(false)
			return p, err
		case kind == textLine && !j.splitsLines:
			return p, fmt.Errorf("line %d: %w", p.line, errNotJSON)
		case kind != blankLine:
			j.document, j.hadDocument = newJSONDocument(j.lines, line), true
		case j.lines.isFull():
			j.release(false)
		}
	}
}

func (j *jsonReader) release(exceptLast bool) {
	switch {
	case j.keepsLines:
	case exceptLast:
		j.lines.releaseEarlier()
	default:
		j.lines.release()
	}
}
