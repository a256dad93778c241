package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	eventsType = "text/event-stream"
	// heartbeat is how often an idle stream sends its position, and looks for new partitions.
	heartbeat = 5 * time.Second
	// flushBytes is how many bytes of events are written at a time.
	flushBytes = 64 << 10
)

// stream sends server-sent events. The ID of each is the cursor after it.
type stream struct {
	*reader
	begun bool
	paid  ops.Paid
}

// follow ends the response at any error. A browser then reconnects, perhaps to another broker. If the error is
// permanent, it recurs in the first read there, and its status makes the browser stop.
func (q *request) follow() error {
	r, err := q.newReader(q.number("max", math.MaxInt64, 1, math.MaxInt64))
	if err != nil {
		return err
	}
	ctx, cancel := q.waiting()
	defer cancel()
	s := stream{reader: r}
	for wait := time.Duration(0); err == nil && s.left > 0; wait = heartbeat {
		err = s.step(ctx, wait)
	}
	if !s.begun {
		return err
	}
	if err != nil && !problemOf(err).retriable() {
		_ = q.send(fmt.Appendf(nil, "event: problem\ndata: %s\n", problemOf(err).encode())) // the client may have gone
	}
	return nil
}

func (s *stream) step(ctx context.Context, wait time.Duration) error {
	if pause := s.broker.Throttled(api.UsesFetch); s.begun && pause > 0 {
		if !server.Pause(ctx, min(pause, heartbeat)) {
			return ctx.Err()
		} else if pause > heartbeat {
			return s.send(s.appendPosition(nil))
		}
	}
	ctx, memory := s.server.front.Deliveries.BeginEncoded(ctx, readBytes)
	defer memory.Close()
	memory.AllowShrinking()
	results, err := s.fetch(s.paid.Context(ctx), wait)
	if err != nil && (s.begun || !anywhere.Transient(err)) {
		return err
	}
	send := func(b []byte, besides int) error {
		memory.Resize(int64(cap(b) + besides))
		defer memory.Sending(server.ConnOf(s.Request))()
		return s.send(b)
	}
	var b []byte
	if !s.begun || len(results) == 0 {
		b = s.appendPosition(b)
	}
	if !s.begun {
		s.begun = true
		s.w.Header().Set("Content-Type", eventsType)
		s.w.Header().Set("X-Accel-Buffering", "no")
		s.w.Header().Set("Connection", "close") // a load balancer can choose another broker for the next request
		b = append([]byte("retry: 500\n"), b...)
	}
	err = s.each(results, func(partition int32, r *record.Record) (err error) {
		b = append(s.cursor.appendTo(append(b, "id: "...)), "\ndata: {"...)
		b = append(s.shown.appendRecord(b, partition, r), "}\n\n"...)
		switch {
		case memory.Shrunk() && len(b) >= memory.Shrink(readBytes):
			return errEnough // the last write keeps no batch in memory
		case !memory.Shrunk() && len(b) >= flushBytes:
			b, err = b[:0], send(b, max(readBytes, len(r.Value))) // the batch stays in memory meanwhile
		}
		return err
	})
	s.paid.Fetched(results)
	for i := range results {
		s.paid.DroppedFrom(&results[i], s.positionOf(results[i].Partition).offset)
	}
	return cmp.Or(err, send(b, 0))
}

// appendPosition gives the client an ID even without a record, so that a stream from "latest" resumes without a gap.
func (s *stream) appendPosition(b []byte) []byte {
	b = fmt.Appendf(b, "event: position\nid: %[1]s\ndata: {\"cursor\":\"%[1]s\"", s.cursor.appendTo(nil))
	return append(s.appendWarnings(b), "}\n\n"...)
}

// reconnectLater answers a retriable error with an empty stream, because an EventSource never retries after a status
// other than 200. It sends no blank line, which could reset the client's last event ID.
func (q *request) reconnectLater(p *problem, wait time.Duration) {
	q.w.Header().Set("Connection", "close")
	q.respond(http.StatusOK, eventsType, fmt.Appendf(nil, "retry: %d\n: %s", wait.Milliseconds(), p.encode()))
}
