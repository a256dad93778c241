package pubsub

import (
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// held knows which messages the clients of streams have, for flow control. Clients acknowledge by calls of their own.
// If these go to another broker, a message counts here until the end of its lock as it was when this broker last heard.
type held struct {
	mu sync.Mutex
	by map[holding]*window
}

// holding is a message that a client has.
type holding struct{ subscription, ackID string }

// window is what the client of one stream has. held.mu guards it.
type window struct {
	most, mostBytes int // 0: any number
	bytes           int
	messages        map[holding]*heldMessage
	lookAt          int           // with so many messages, those are forgotten whose locks have ended
	freed           chan struct{} // something has gone
}

type heldMessage struct {
	token api.MessageToken
	bytes int
	until time.Time
	heard bool // the client has said something about it, so it did arrive
}

func newHeld() *held { return &held{by: map[holding]*window{}} }

func newWindow(most, mostBytes int64) *window {
	return &window{most: int(max(most, 0)), mostBytes: int(max(mostBytes, 0)), messages: map[holding]*heldMessage{},
		freed: make(chan struct{}, 1)}
}

// add counts messages as the client's.
func (h *held) add(w *window, subscription string, list []api.Delivery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range list {
		d := &list[i]
		m := &heldMessage{token: d.Token, bytes: len(d.Value) + len(d.Key), until: d.Until}
		at := holding{subscription, toAckID(d.Token)}
		h.by[at], w.messages[at] = w, m
		w.bytes += m.bytes
	}
	if len(w.messages) > w.lookAt { // a client without flow control always has room
		h.expire(w, time.Now())
		w.lookAt = 2*len(w.messages) + api.MaxReceive
	}
}

// settled takes note of what a client says about a message.
func (h *held) settled(subscription, ackID string, s api.Settlement) {
	h.mu.Lock()
	defer h.mu.Unlock()
	at := holding{subscription, ackID}
	w := h.by[at]
	if w == nil {
		return
	}
	if s.Verb == api.SettleExtend {
		w.messages[at].until, w.messages[at].heard = time.Now().Add(s.Lock), true
		return
	}
	h.remove(w, at)
	select {
	case w.freed <- struct{}{}:
	default:
	}
}

func (h *held) remove(w *window, at holding) {
	w.bytes -= w.messages[at].bytes
	delete(w.messages, at)
	delete(h.by, at)
}

// room is how much the client of a stream may get: no messages if there is none. Then some may come free at next.
func (h *held) room(w *window, now time.Time) (messages, bytes int, next time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	messages, bytes = w.room()
	if messages > 0 {
		return messages, bytes, next
	}
	next = h.expire(w, now)
	messages, bytes = w.room()
	return messages, bytes, next
}

// expire forgets messages whose locks have ended, and says when the next one does.
func (h *held) expire(w *window, now time.Time) (next time.Time) {
	for at, m := range w.messages {
		if !m.until.After(now) {
			h.remove(w, at)
		} else if next.IsZero() || m.until.Before(next) {
			next = m.until
		}
	}
	return next
}

func (w *window) room() (messages, bytes int) {
	messages, bytes = api.MaxReceive, pullBytes
	if w.most > 0 {
		messages = min(messages, w.most-len(w.messages))
	}
	if w.mostBytes > 0 {
		bytes = min(bytes, w.mostBytes-w.bytes)
	}
	if messages <= 0 || bytes <= 0 {
		return 0, 0
	}
	return messages, bytes
}

// close forgets a stream. It returns messages of which the client has not said anything to this broker.
func (h *held) close(w *window) (unheard []api.MessageToken) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for at, m := range w.messages {
		if !m.heard {
			unheard = append(unheard, m.token)
		}
		h.remove(w, at)
	}
	return unheard
}
