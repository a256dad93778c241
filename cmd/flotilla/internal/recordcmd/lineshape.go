package recordcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
)

// This file recognises input that does not have one record per line.

var (
	errCROnly = errors.New(`the lines end in a carriage return (CR) only: convert them with tr '\r' '\n'`)
	errArray  = errors.New("this is a JSON array, and each line is one record: split it with jq -c '.[]'")
)

// hasCRLines reports whether b is text with a carriage return between two lines. Binary data does not count.
func hasCRLines(b []byte) bool {
	return bytes.ContainsRune(bytes.Trim(b, "\r"), '\r') &&
		!bytes.ContainsFunc(b, func(r rune) bool { return r < ' ' && r != '\r' && r != '\t' })
}

var arrayStart = regexp.MustCompile(`^\s*\[\s*($|\{\s*("|$))`)

// startsArray reports whether a line is a JSON array or begins one. A log line such as "[INFO] ready" does not.
func startsArray(line []byte) bool {
	return arrayStart.Match(line) || bytes.HasPrefix(bytes.TrimSpace(line), []byte("[")) && json.Valid(line)
}

// shapeError returns the likely reason why a line is too long or is not a JSON object, or nil.
func shapeError(line []byte) error {
	switch {
	case startsArray(line):
		return errArray
	case hasCRLines(line):
		return errCROnly
	case string(bytes.TrimSpace(line)) == "{":
		return errors.New("the JSON object spans several lines: put it on one with jq -c")
	}
	return nil
}
