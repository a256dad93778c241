package pubsub

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
)

// errBodyDropped ends a request that net/http tries to repeat, as after a GOAWAY. The message must be read again.
var errBodyDropped = errors.New("the body of the push is no longer in memory")

// droppableBody has no data once it was dropped.
type droppableBody struct{ data atomic.Pointer[bytes.Reader] }

func (b *droppableBody) ReadAt(p []byte, offset int64) (int, error) {
	data := b.data.Load()
	if data == nil {
		return 0, errBodyDropped
	}
	return data.ReadAt(p, offset)
}

// dropBodyWhenWritten returns a request that does not keep a large body in memory while the endpoint processes it.
func dropBodyWhenWritten(req *http.Request, body []byte) *http.Request {
	size, kept := int64(len(body)), &droppableBody{}
	if size <= pushOverheadBytes {
		return req
	}
	kept.data.Store(bytes.NewReader(body))
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(io.NewSectionReader(kept, 0, size)), nil }
	req.Body, _ = req.GetBody()
	return req.WithContext(whenWritten(req.Context(), func() { kept.data.Store(nil) }))
}

// dial bounds the socket's buffer, which would otherwise take megabytes for each endpoint that does not read.
func (p *pusher) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	nc, err := new(net.Dialer).DialContext(ctx, network, addr)
	if tcp, ok := nc.(*net.TCPConn); ok && p.socketBytes > 0 {
		_ = tcp.SetWriteBuffer(p.socketBytes) // the connection also works without these
		_ = tcp.SetLinger(0)
	}
	return nc, err
}
