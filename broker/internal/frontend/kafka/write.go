package kafka

import (
	"encoding/binary"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// writeChunk is the most that is given to the connection at a time, in bytes. Each chunk has its own deadline: a large
// response to a slow client may take long, but something must get through.
const writeChunk = 1 << 20

// write sends the answers in order. After an error, or after an answer that ends the connection, it sends nothing more,
// and only frees the places of the answers that follow.
func (c *conn) write() {
	failed := false
	for a := range c.answers {
		<-a.ready
		if !failed && a.reply != nil {
			failed = c.s.front.Panics.Call(panics.Kafka, "encode", func() error { return c.send(a) }) != nil
		}
		if failed || a.closing {
			failed = true
			c.end()
		}
		if h, ok := a.reply.(holder); ok {
			h.release()
		}
		c.s.front.OnRequest(kmsg.NameForKey(a.key), time.Since(a.came))
		a.reply = nil
		c.inflight.Release(1)
	}
}

// scattered is a reply of which parts are in memory already, encoded.
type scattered interface {
	// buffers returns the response in pieces, the first of which begins with the given bytes.
	buffers(begin []byte) [][]byte
}

func (c *conn) send(a *answer) error {
	a.tell()
	pieces := a.encode()
	if _, holds := a.reply.(holder); holds && c.s.front.Limited() {
		size := binary.BigEndian.Uint32(pieces[0])
		defer c.s.responses.For(c.nc).Evict(c.nc, server.TransferTime(int64(size)))()
	}
	return c.sendPieces(pieces)
}

// encode makes the pieces of the response.
func (a *answer) encode() [][]byte {
	if a.service != nil {
		defer a.service.broker.Busy()()
	}
	// The response to ApiVersions has the oldest header, for clients that do not know yet what is spoken here.
	begin := appendHeader(nil, a.correlation, a.reply.IsFlexible() && a.key != keyAPIs)
	var pieces [][]byte
	if s, ok := a.reply.(scattered); ok {
		pieces = s.buffers(begin)
	} else {
		pieces = [][]byte{a.reply.AppendTo(begin)}
	}
	size := 0
	for _, p := range pieces {
		size += len(p)
	}
	binary.BigEndian.PutUint32(pieces[0], uint32(size-4))
	return pieces
}

func (c *conn) sendPieces(pieces [][]byte) error {
	space := make(net.Buffers, 0, len(pieces))
	for len(pieces) > 0 {
		chunk := space
		for size := 0; len(pieces) > 0 && size < writeChunk; {
			p := pieces[0]
			if fits := writeChunk - size; len(p) > fits {
				pieces[0], p = p[fits:], p[:fits]
			} else {
				pieces = pieces[1:]
			}
			chunk, size = append(chunk, p), size+len(p)
		}
		if err := c.nc.SetWriteDeadline(time.Now().Add(c.s.opts.StallTimeout)); err != nil {
			return err
		}
		if err := server.WriteBuffers(c.nc, chunk); err != nil {
			return err
		}
	}
	return nil
}
