package rest

import (
	"context"
	"io"
	"net/http"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// copies is how often a text is in memory: as JSON, decoded, and on its way to a leader or to the client.
const copies = 3

// Reserve adds the memory for n bytes of JSON to the request. A request never holds more than its whole share.
func (q *Request) Reserve(ctx context.Context, n int64) error {
	held, timeout := q.Memory.Held(), server.StallTimeout
	if held > 0 {
		timeout = server.HoldMax // requests could wait for one another
	}
	return q.Memory.Reserve(ctx, q.Memory.Budget.Clamp(held+copies*n)-held, timeout)
}

// ReadBody reserves memory for a body of at most limit bytes, and reads it. A body without a Content-Length is charged
// as the largest one.
func (q *Request) ReadBody(ctx context.Context, limit int64) ([]byte, error) {
	size := q.HTTP.ContentLength
	switch {
	case size == 0:
		return nil, nil
	case size > limit:
		return nil, tooLarge(limit)
	case size < 0:
		size = limit
	}
	if err := q.Reserve(ctx, size); err != nil {
		return nil, err
	}
	defer q.EvictIfSlow(size)()
	body, err := io.ReadAll(io.LimitReader(q.HTTP.Body, limit+1))
	if err != nil {
		return nil, Errorf(http.StatusBadRequest, "the request body cannot be read: %v", err)
	}
	if int64(len(body)) > limit {
		return nil, tooLarge(limit)
	}
	return body, nil
}

func tooLarge(limit int64) error {
	return Errorf(http.StatusRequestEntityTooLarge, "the request body exceeds the limit of %d bytes", limit)
}
