package kinesis

import (
	"bytes"
	"unicode/utf8"
)

// putScanner reads the JSON of a usual PutRecords request in one pass. Package json takes four passes over the data,
// which costs as much as all other work for the request. The scanner gives up at anything unusual, such as an escape
// or an unknown member, and leaves that request and all errors to package json.
type putScanner struct{ rest []byte }

func scanPutRecords(body []byte) (req putRecordsRequest, ok bool) {
	s := putScanner{body}
	ok = s.object(func(name []byte) bool {
		switch string(name) {
		case "StreamName":
			return s.optional(&req.StreamName)
		case "StreamARN":
			return s.optional(&req.StreamARN)
		case "Records":
			return req.Records == nil && s.list('[', ']', func() bool {
				req.Records = append(req.Records, putEntry{})
				return s.entry(&req.Records[len(req.Records)-1])
			})
		}
		return false
	})
	return req, ok && len(s.rest) == 0
}

func (s *putScanner) entry(e *putEntry) bool {
	return s.object(func(name []byte) bool {
		switch string(name) {
		case "PartitionKey":
			return s.text(&e.PartitionKey)
		case "ExplicitHashKey":
			return s.optional(&e.ExplicitHashKey)
		case "Data": // the length shows whether the decoder has skipped line breaks
			raw, ok := s.quoted()
			return ok && e.Data.UnmarshalText(raw) == nil && strictBase64.EncodedLen(len(e.Data)) == len(raw)
		}
		return false
	})
}

func (s *putScanner) object(member func(name []byte) bool) bool {
	return s.list('{', '}', func() bool {
		name, ok := s.quoted()
		return ok && s.take(':') && member(name)
	})
}

// list reads one or more items.
func (s *putScanner) list(begin, end byte, item func() bool) bool {
	ok := s.take(begin) && item()
	for ok && s.take(',') {
		ok = item()
	}
	return ok && s.take(end)
}

func (s *putScanner) take(c byte) (ok bool) {
	s.rest, ok = bytes.CutPrefix(bytes.TrimLeft(s.rest, " "), []byte{c})
	return ok
}

// quoted does not know escapes. Its callers refuse backslashes.
func (s *putScanner) quoted() (raw []byte, ok bool) {
	if s.take('"') {
		raw, s.rest, ok = bytes.Cut(s.rest, []byte{'"'})
	}
	return raw, ok
}

func (s *putScanner) text(into *string) bool {
	raw, ok := s.quoted()
	*into = string(raw)
	return ok && !bytes.ContainsFunc(raw, func(r rune) bool { return r < ' ' || r == '\\' || r == utf8.RuneError })
}

func (s *putScanner) optional(into **string) bool {
	*into = new(string)
	return s.text(*into)
}
