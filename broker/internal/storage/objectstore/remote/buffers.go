package remote

import (
	"cmp"
	"context"
	"io"
)

// Buffers limits the memory of a store's uploads. It holds the free buffers, which are nil until first used.
type Buffers chan []byte

// NewBuffers returns o.Uploads buffers.
func NewBuffers(o Options) Buffers {
	b := make(Buffers, cmp.Or(o.Uploads, 4))
	for range cap(b) {
		b <- nil
	}
	return b
}

// WithPart waits for a buffer, reads the next size bytes into it and calls send. The size is at most PartBytes, and
// body comes from objectstore.Exactly.
func (b Buffers) WithPart(ctx context.Context, body io.Reader, size int64, send func([]byte) error) error {
	var buffer []byte
	select {
	case buffer = <-b:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { b <- buffer }()
	if int64(len(buffer)) < size {
		buffer = make([]byte, min(2*size, PartBytes))
	}
	if _, err := io.ReadFull(body, buffer[:size]); err != nil {
		return err
	}
	if _, err := body.Read(nil); err != nil && err != io.EOF { // an error that came with the last bytes
		return err
	}
	return send(buffer[:size])
}
