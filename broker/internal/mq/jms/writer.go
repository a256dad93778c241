package jms

import (
	"bytes"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/server/pushconn"
)

const (
	// callbackBytes is the memory of a waiting callback.
	callbackBytes = 128
	// beatMin is the shortest interval of heartbeats.
	beatMin = 50 * time.Millisecond
)

// outbox is the writer's work. An idle connection has no buffer.
type outbox struct {
	frames    *bytes.Buffer
	callbacks []callback
	sealed    bool
}

// callback is run, or done with err.
type callback struct {
	run  func()
	done func(error)
	err  error
}

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// Write copies parts to the outbox, with nothing between them. It does not block.
func (c *Conn) Write(parts ...[]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outbox.sealed {
		return
	}
	if c.outbox.frames == nil {
		c.outbox.frames = buffers.Get().(*bytes.Buffer)
		c.socket.Wake()
	}
	for _, part := range parts {
		c.outbox.frames.Write(part)
	}
}

// Post has the writer run f, after all earlier callbacks.
func (c *Conn) Post(f func()) { c.locked(func() { c.post(callback{run: f}) }) }

// post queues a callback. The caller holds mu.
func (c *Conn) post(f callback) {
	if !c.outbox.sealed {
		c.outbox.callbacks = append(c.outbox.callbacks, f)
		c.socket.Wake()
	}
}

// SetHeartbeat writes beat at least once per send, and makes Read fail if the client is silent for timeout. Zero
// disables either. Only the reader may call it.
func (c *Conn) SetHeartbeat(send time.Duration, beat []byte, timeout time.Duration) {
	c.socket.SetSilence(timeout)
	if send > 0 {
		send = max(send-send/4, beatMin)
	}
	c.Post(func() { c.socket.SetHeartbeat(send, func() { c.Write(beat) }) })
}

// flushBytes is how much the writer collects before it writes. No pool counts it.
func (c *Conn) flushBytes() int {
	if c.server.Limited() {
		return pushconn.SmallOutput / 2
	}
	return 64 << 10
}

// afterWrite has the writer call f when no more than flushBytes of the frames so far are in memory.
func (c *Conn) afterWrite(f func()) {
	c.Post(func() {
		c.writeOut(c.flushBytes())
		f()
	})
}

// backlog is the memory of the unwritten frames and the waiting callbacks.
func (c *Conn) backlog() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := (len(c.outbox.callbacks) + len(c.epochs) + c.events) * callbackBytes
	if c.outbox.frames != nil {
		n += c.outbox.frames.Len()
	}
	return n
}

// seal is the last callback.
func (c *Conn) seal(last []byte) {
	c.Write(last)
	c.locked(func() { c.outbox.sealed = true })
	c.ended = true
}

// drain is the writer's work. It runs the callbacks even if the socket is broken.
func (c *Conn) drain() (last bool) {
	var callbacks []callback
	c.locked(func() { callbacks, c.outbox.callbacks = c.outbox.callbacks, nil })
	for len(callbacks) > 0 {
		if c.server.Panics.Run(c.server.Name, "write", func() { c.runCallbacks(&callbacks) }) != nil {
			c.Abort(Errorf(Internal, "internal error: see the broker's log"))
		}
	}
	c.writeOut(0)
	c.socket.Progress()
	return c.ended
}

// runCallbacks removes each callback before it runs, so that a panic skips only that one.
func (c *Conn) runCallbacks(callbacks *[]callback) {
	for len(*callbacks) > 0 {
		f := (*callbacks)[0]
		if *callbacks = (*callbacks)[1:]; f.run != nil {
			f.run()
		} else {
			f.done(f.err)
		}
	}
}

// writeOut writes the outbox's frames if they have at least a size.
func (c *Conn) writeOut(least int) {
	var frames *bytes.Buffer
	c.locked(func() {
		if c.outbox.frames != nil && c.outbox.frames.Len() >= least {
			frames, c.outbox.frames = c.outbox.frames, nil
		}
	})
	if frames == nil {
		return
	}
	c.socket.Progress()
	if frames.Len() > 0 {
		c.socket.Send(frames.Bytes())
	}
	if frames.Reset(); frames.Cap() <= 4*c.flushBytes() {
		buffers.Put(frames)
	}
}
