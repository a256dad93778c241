package openwire

import (
	"bytes"
	"cmp"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"io"
	"math"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/openwire/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// windowOverhead is what the client charges to a producer's window for a message, besides content and properties.
const windowOverhead = 1024

func (c *conn) addProducer(info *codec.ProducerInfo) error {
	// The client does not learn that a replayed producer was refused, and would then wait for its window forever.
	if d := info.Destination; d.Kind != 0 && !c.replaying {
		if err := c.Prepare(d); err != nil {
			return err
		}
	}
	if info.Window > 0 && !c.windows[info.ID] {
		if len(c.windows) >= objectsMax {
			return jms.Errorf(jms.LimitExceeded, "a connection may have %d producers with a window", objectsMax)
		}
		if err := c.Reserve(objectBytes(info.ID)); err != nil {
			return err
		}
		c.windows[info.ID] = true
	}
	return nil
}

func (c *conn) removeProducer(id codec.ID) {
	if c.windows[id] {
		delete(c.windows, id)
		c.Unreserve(objectBytes(id))
	}
}

// send responds when every part of the destination has the message.
func (c *conn) send(w *codec.Message) {
	t, err := c.transaction(w.Transaction)
	done := c.completion(w, t, len(w.Content)+len(w.Properties))
	if err == nil && w.Compressed && len(w.Content) > 0 {
		var held int
		held, err = c.inflate(w)
		defer c.Release(held)
	}
	var m jms.Message
	if err == nil {
		m, err = fromWire(w)
	}
	if err != nil {
		c.Post(func() { done(err) })
		return
	}
	var tx *jms.Tx
	if t != nil {
		tx, t.session, t.sent = t.Tx, w.Producer.Session, true
	}
	m.Awaited = w.ResponseRequired
	if w.ResponseRequired { // the application gets the exception, and decides about its transaction
		m.Tolerates = func(error) bool { return true }
	}
	c.Send(&m, tx, done)
}

// completion returns the function that reports the outcome of a send. t may be nil.
func (c *conn) completion(w *codec.Message, t *transaction, size int) func(error) {
	var ack *codec.ProducerAck
	h := w.Header
	if !h.ResponseRequired && c.windows[w.Producer] {
		ack = &codec.ProducerAck{Producer: w.Producer, Size: int32(windowOverhead + size)}
	}
	return func(err error) {
		if ack != nil {
			c.write(ack)
		}
		silent := t != nil && !h.ResponseRequired
		if silent && err != nil && !jms.Abandoned(err) {
			c.locked(func() { t.failure = cmp.Or(t.failure, err) })
		} else {
			c.respond(h, err)
		}
	}
}

// inflate decompresses the content, so that all protocols can read it. The caller releases the memory that it holds.
func (c *conn) inflate(w *codec.Message) (held int, err error) {
	packed := w.Content
	length := uint32(math.MaxUint32)
	if w.Kind == codec.BytesMessage && len(packed) >= 4 { // the length comes first; clients may compress padding too
		length, packed = binary.BigEndian.Uint32(packed), packed[4:]
	}
	r, err := zlib.NewReader(bytes.NewReader(packed))
	var content bytes.Buffer
	for limit := c.socket.frameMax(); err == nil; {
		step := min(max(held, 4<<10), limit-held)
		if step == 0 {
			return held, jms.Errorf(jms.TooLarge, "the decompressed body exceeds %d bytes", c.socket.MaxBody)
		}
		if err := c.Hold(step); err != nil {
			return held, err
		}
		held += step
		_, err = io.CopyN(&content, r, int64(step))
	}
	if !errors.Is(err, io.EOF) {
		return held, jms.Errorf(jms.Invalid, "the body cannot be decompressed: %v", err)
	}
	content.Truncate(int(min(int64(length), int64(content.Len()))))
	w.Content = content.Bytes()
	return held, nil
}
