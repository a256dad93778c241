package httpapi

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// streamIdleMax is how long a stream of records may be silent.
const streamIdleMax = 5 * time.Minute

// stream serves the streaming mode: it reports each record while the request is still open.
func (p *producerV3) stream() error {
	if err := p.control.EnableFullDuplex(); err != nil {
		return err
	}
	p.w.Header().Set("Connection", "close") // the body may be left unread
	content, err := p.content()
	if err != nil {
		return err
	}
	ctx, cancel := p.waiting()
	defer cancel()
	conn := server.ConnOf(p.Request)
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })()
	in := &recordStream{q: p.request, ctx: ctx, content: bufio.NewReader(content)}
	in.decoder = json.NewDecoder(in)
	raw, err := in.next()
	if err == io.EOF {
		return invalid("", "the body is empty").on(1)
	} else if err != nil {
		return err
	}
	inFlight := server.Account{Budget: p.in.Memory.Budget}
	defer inFlight.Close()
	p.pipeline(func(pending chan<- *receipt) {
		for ; err == nil; raw, err = in.next() {
			n := min(int64(len(raw)), inFlight.Budget.Clamp(math.MaxInt64)-p.in.Memory.Held())
			if err = inFlight.Reserve(ctx, n, server.StallTimeout); err != nil {
				break
			}
			pending <- p.start(raw, func() { inFlight.Release(n) })
		}
		if err != io.EOF {
			pending <- failedReceipt(err)
		}
	})
	return nil
}

// recordStream splits an endless body into JSON values, and bounds each of them.
type recordStream struct {
	q       *request
	ctx     context.Context
	content *bufio.Reader
	decoder *json.Decoder
	// read and lines count what the decoder has got. end is where its last value ended.
	read, end int64
	lines     int
}

func (s *recordStream) Read(b []byte) (int, error) {
	size := int(s.read - s.end)
	if size > bodyBytesMax {
		return 0, refuse(http.StatusRequestEntityTooLarge, "a record exceeds the limit of %d bytes", bodyBytesMax)
	}
	if err := s.q.reserve(size); err != nil {
		return 0, err
	}
	// The deadline is set first, so that it cannot undo the interruption at the end of ctx.
	if err := cmp.Or(s.q.control.SetReadDeadline(time.Now().Add(streamIdleMax)), s.ctx.Err()); err != nil {
		return 0, err
	}
	defer s.q.in.EvictIfSlow(int64(size))()
	if s.read == 0 {
		if r, _, err := s.content.ReadRune(); err != nil {
			return 0, err
		} else if string(r) != byteOrderMark {
			_ = s.content.UnreadRune() // it follows a ReadRune
		}
	}
	n, err := s.content.Read(b)
	s.read, s.lines = s.read+int64(n), s.lines+bytes.Count(b[:n], []byte{'\n'})
	return n, err
}

func (s *recordStream) next() (raw json.RawMessage, err error) {
	err = s.decoder.Decode(&raw)
	s.end = s.decoder.InputOffset()
	if err == io.EOF || err == nil && utf8.Valid(raw) {
		return raw, err
	}
	rest, _ := io.ReadAll(s.decoder.Buffered()) // it reads from memory
	line := 1 + s.lines - bytes.Count(bytes.TrimLeft(append(raw, rest...), " \t\r\n"), []byte{'\n'})
	switch _, syntax := errors.AsType[*json.SyntaxError](err); {
	case err == nil:
		err = invalid("", "the record is not UTF-8")
	case syntax || errors.Is(err, io.ErrUnexpectedEOF):
		err = invalid("", "invalid JSON: %v", err)
	case s.ctx.Err() != nil:
		err = refuse(http.StatusServiceUnavailable, "the stream was ended before this record: reconnect")
	case problemOf(err).status == http.StatusInternalServerError:
		err = invalid("", "the body cannot be read: %v", err)
	}
	return nil, problemOf(err).on(line)
}
