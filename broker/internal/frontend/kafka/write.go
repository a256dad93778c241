package kafka

import (
	"context"
	"encoding/binary"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// writeChunk is the most that is given to the connection at a time, in bytes. Each chunk has its own deadline: a large
// response to a slow client may take long, but something must get through.
const writeChunk = 1 << 20

// write sends the answers to produce requests in order, until process has ended. It sleeps until an answer is ready,
// and sends those that are ready together in one write.
//
// An append that Raft has accepted does not end with its context, and partitions close only after the listeners. So a
// stop that has run out of time does not wait for the answers.
func (c *conn) write() {
	defer context.AfterFunc(c.s.aborting, func() { wake.Up(c.news) })()
	var oldest *answer // taken from answers, but not ready
	var ready []*answer
	for !c.processed.Load() {
		<-c.news
		for oldest != nil || len(c.answers) > 0 {
			if oldest == nil {
				oldest = <-c.answers
			}
			if c.s.aborting.Err() != nil {
				oldest.fill(nil, true)
			}
			if !oldest.ready.Load() {
				break
			}
			ready, oldest = append(ready, oldest), nil
		}
		if len(ready) > 0 {
			c.deliver(ready)
			ready = emptied(ready)
		}
	}
}

// deliver sends answers, and frees their places in inflight. After an error, or after an answer that ends the
// connection, nothing more is sent.
func (c *conn) deliver(answers []*answer) {
	if !c.writesEnded {
		due := answers
		closing := slices.IndexFunc(answers, func(a *answer) bool { return a.closing })
		if closing >= 0 {
			due = answers[:closing+1]
		}
		err := c.s.front.Panics.Call(panics.Kafka, "encode", func() error { return c.send(due) })
		c.writesEnded = err != nil || closing >= 0
	}
	if c.writesEnded {
		c.end()
	}
	for _, a := range answers {
		if h, ok := a.reply.(holder); ok {
			h.release()
		}
		c.s.front.OnRequest(kmsg.NameForKey(a.key), time.Since(a.came))
		a.reply = nil
	}
	c.inflight.Release(int64(len(answers)))
}

// scattered is a reply of which parts are in memory already, encoded.
type scattered interface {
	// buffers returns the response in pieces, the first of which begins with the given bytes.
	buffers(begin []byte) [][]byte
}

// establishes reports whether a client that gets this answer retries after an orderly close of the connection.
func (a *answer) establishes() bool { return a.reply != nil && a.key != keyAPIs }

func (c *conn) send(answers []*answer) error {
	if slices.ContainsFunc(answers, (*answer).establishes) {
		server.Establish(c.nc)
	}
	if f, ok := answers[0].reply.(*fetchReply); ok && f.rereadable() { // a fetch is answered alone
		answers[0].tell()
		return c.sendFetch(answers[0].service, f, answers[0].encode())
	}
	var pieces [][]byte
	held := int64(0) // the bytes of the responses that hold memory
	for _, a := range answers {
		if a.reply == nil {
			continue
		}
		c.unstored.setRefusalCodes(a.reply)
		a.askForLargerBatches()
		a.tell()
		own := a.encode()
		if holdsMemory(a.reply) {
			held += int64(binary.BigEndian.Uint32(own[0]))
		}
		if pieces == nil {
			pieces = own
		} else {
			pieces = append(pieces, own...)
		}
	}
	if held == 0 {
		return c.sendPieces(pieces, c.s.opts.StallTimeout)
	}
	allowed := server.TransferTime(held)
	if !c.s.front.Limited() {
		allowed += c.s.opts.StallTimeout
	}
	defer c.s.responses.For(c.nc).Evict(c.nc, allowed)()
	return c.sendPieces(pieces, c.s.unreadTimeout)
}

func holdsMemory(rep reply) bool {
	if f, ok := rep.(*fetchReply); ok {
		return f.held.bytes > 0
	}
	_, holds := rep.(holder)
	return holds
}

// encode makes the pieces of the response.
func (a *answer) encode() [][]byte {
	if a.service != nil {
		defer a.service.broker.Busy()()
	}
	// The response to ApiVersions has the oldest header, for clients that do not know yet what is spoken here.
	begin := appendHeader(nil, a.correlation, a.reply.IsFlexible() && a.key != keyAPIs)
	if _, ok := a.reply.(unframedToken); ok {
		begin = begin[:4] // only the size
	}
	var pieces [][]byte
	if s, ok := a.reply.(scattered); ok {
		pieces = s.buffers(begin)
	} else {
		pieces = [][]byte{appendReply(begin, a.reply)}
	}
	size := 0
	for _, p := range pieces {
		size += len(p)
	}
	binary.BigEndian.PutUint32(pieces[0], uint32(size-4))
	return pieces
}

func (c *conn) sendPieces(pieces [][]byte, timeout time.Duration) error {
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
		if err := c.nc.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
			return err
		}
		if err := server.WriteBuffers(c.nc, chunk); err != nil {
			return err
		}
	}
	return nil
}
