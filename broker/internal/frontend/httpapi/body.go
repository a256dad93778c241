package httpapi

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"io"
	"net/http"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

const (
	// bodyBytesMax bounds a body of records, also after decompression, and settingsBytesMax any other body.
	bodyBytesMax, settingsBytesMax = 16 << 20, 1 << 20
	// discardBytesMax is the longest refused body that is read to its end, so that its client sees the error.
	discardBytesMax = 16 * bodyBytesMax
	// copies is how often a body is in memory: as JSON, as batches, and on its way to the leaders.
	copies = 3
)

// reserve raises the request's memory to what n bytes of JSON need.
func (q *request) reserve(n int) error {
	held, timeout := q.in.Memory.Held(), server.StallTimeout
	more := q.in.Memory.Budget.Clamp(copies*int64(n)) - held
	if n <= server.SmallRequest || more <= 0 {
		return nil
	}
	if held > 0 {
		timeout = server.HoldMax // requests could wait for one another
	}
	return q.in.Memory.Reserve(q.ctx, more, timeout)
}

// content returns the body without its Content-Encoding.
func (q *request) content() (io.Reader, error) {
	if strings.HasPrefix(mediaType(q.Request), "multipart/") {
		return nil, refuse(http.StatusUnsupportedMediaType, "send the JSON as the body, as curl --data-binary does")
	}
	switch coding := strings.ToLower(q.Header.Get("Content-Encoding")); coding {
	case "", "identity":
		return q.Body, nil
	case "gzip":
		r, err := gzip.NewReader(q.Body)
		if err != nil {
			return nil, invalid("", "the body is not in gzip format: %v", err)
		}
		return r, nil
	default:
		return nil, refuse(http.StatusUnsupportedMediaType, "Content-Encoding %.40q is not supported: use gzip", coding)
	}
}

// body returns the whole body as UTF-8.
func (q *request) body(limit int) ([]byte, error) {
	tooLarge := func() *problem {
		return refuse(http.StatusRequestEntityTooLarge, "the body exceeds the limit of %d bytes: split it", limit)
	}
	if q.ContentLength > int64(limit) {
		return nil, tooLarge().in("Content-Length")
	}
	r, err := q.content()
	if err != nil {
		return nil, err
	}
	var text []byte
	for room := max(int(q.ContentLength)+1, 512); err == nil; room = min(4*room, limit+1) {
		if err := q.reserve(room); err != nil {
			return nil, err
		}
		if text, err = q.fill(r, append(make([]byte, 0, room), text...)); len(text) > limit {
			return nil, tooLarge().on(lineAt(text, limit))
		}
	}
	if err != io.EOF {
		return nil, invalid("", "the body is incomplete: %v", err).on(lineAt(text, len(text)))
	}
	return toUTF8(text)
}

// fill reads until text is full.
func (q *request) fill(r io.Reader, text []byte) (_ []byte, err error) {
	defer q.in.EvictIfSlow(int64(cap(text)))()
	_ = q.control.SetReadDeadline(time.Now().Add(2 * server.StallTimeout)) // on a closed connection the read fails too
	for n := 0; err == nil && len(text) < cap(text); text = text[:len(text)+n] {
		n, err = r.Read(text[len(text):cap(text)])
	}
	return text, err
}

// toUTF8 also accepts UTF-16 with a byte order mark, which Windows PowerShell writes.
func toUTF8(text []byte) ([]byte, error) {
	switch string(text[:min(len(text), 2)]) {
	case "\xff\xfe":
		return fromUTF16(text[2:], binary.LittleEndian)
	case "\xfe\xff":
		return fromUTF16(text[2:], binary.BigEndian)
	case "\x1f\x8b":
		return nil, invalid("Content-Encoding", "the body is compressed: set this header to gzip")
	}
	if utf8.Valid(text) {
		return text, nil
	}
	for i := 0; ; {
		r, n := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError && n == 1 {
			return nil, invalid("", "byte %#x is not UTF-8: save the text as UTF-8", text[i]).on(lineAt(text, i))
		}
		i += n
	}
}

func fromUTF16(b []byte, order binary.ByteOrder) ([]byte, error) {
	text := make([]byte, 0, len(b)/2)
	for ; len(b) >= 2; b = b[2:] {
		r := rune(order.Uint16(b))
		if utf16.IsSurrogate(r) {
			if len(b) < 4 {
				break
			}
			if r, b = utf16.DecodeRune(r, rune(order.Uint16(b[2:]))), b[2:]; r == utf8.RuneError {
				break
			}
		}
		text = utf8.AppendRune(text, r)
	}
	if len(b) > 0 {
		return nil, invalid("", "invalid UTF-16: save the text as UTF-8").on(lineAt(text, len(text)))
	}
	return text, nil
}

// lineAt returns the line of a byte, from 1. Lines end with LF, CRLF or CR.
func lineAt(text []byte, at int) int {
	count := func(end string) int { return bytes.Count(text[:at], []byte(end)) }
	return 1 + count("\n") + count("\r") - count("\r\n")
}

// items reads the body, and calls visit for each of its 1 to most values. See eachItem.
func (q *request) items(limit, most int, visit func(*item) error) (text []byte, err error) {
	if q.queryErr != nil {
		return nil, q.queryErr
	}
	if text, err = q.body(limit); err != nil {
		return nil, err
	}
	defer q.broker.Busy()()
	arraysAreValues := mediaType(q.Request) == ndjsonType && q.query.Get("format") == "values"
	return text, eachItem(text, most, !arraysAreValues, visit)
}
