package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"
)

// guarantee is what a reader is promised in addition to at-least-once delivery.
type guarantee int

const (
	// inOrder: the messages of a key are first delivered in the order in which they were sent.
	inOrder guarantee = iota
	// storedOnce: all deliveries of a message have the same ID, however often the sender retried.
	storedOnce
)

// ledger records the messages of one sender and checks what readers receive. Unlike package checker it needs no
// offsets, so it serves every protocol. The body of a message is its index in the ledger.
type ledger struct {
	w       *workload
	acked   *counter
	untimed bool // see untimedLedger

	mu       sync.Mutex // also guards the readers
	messages []message
}

const clockSlack = 50 * time.Millisecond // brokers use the wall clock, in whole milliseconds

type message struct {
	key   string
	due   time.Time // a delivery before this time is a violation
	acked bool
}

// reader is a group, queue or subscription that must receive every acknowledged message of a ledger.
type reader struct {
	*ledger
	name       string
	guarantees []guarantee
	progress   *counter
	ids        map[int]string       // of the first delivery, by message
	newest     map[string]int       // the last new message, by key
	settledAt  map[string]time.Time // by ID
	lastAt     map[int]time.Time    // of the last delivery, by message; only in the ordinary run
}

func (w *workload) ledger() *ledger { return &ledger{w: w, acked: w.counter("sent")} }

// untimedLedger is for messages that are rare, or that wait in a backlog. They must only have arrived in the end.
func (w *workload) untimedLedger() *ledger { return &ledger{w: w, acked: &counter{}, untimed: true} }

// next adds a message and returns its body, and a function to call when the broker has acknowledged it.
func (l *ledger) next(key string, delay time.Duration) (body string, acknowledged func()) {
	sent := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.messages)
	l.messages = append(l.messages, message{key: key, due: time.Now().Add(delay - clockSlack)})
	return strconv.Itoa(n), func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.messages[n].acked = true
		l.acked.Add(1)
		l.acked.waits.completed(span{sent, time.Now()})
	}
}

func (l *ledger) length() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.messages)
}

// mark returns a function that forgets all later acknowledgements, so that readers may miss those messages.
func (l *ledger) mark() (rewind func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	marked := slices.Clone(l.messages)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		for n := range l.messages {
			l.messages[n].acked = n < len(marked) && marked[n].acked
		}
	}
}

// reader adds a reader that must receive new messages after every step, and all messages in the end.
func (l *ledger) reader(name string, guarantees ...guarantee) *reader {
	r := l.replay(name, guarantees...)
	if !l.untimed {
		r.progress = l.w.counter(name)
	}
	l.w.readers = append(l.w.readers, r)
	l.w.atEnd(func(context.Context) error { return r.complete() })
	return r
}

// replay returns a reader for one pass over stored messages. The caller checks complete.
func (l *ledger) replay(name string, guarantees ...guarantee) *reader {
	return &reader{ledger: l, name: name, guarantees: guarantees, progress: &counter{},
		ids: map[int]string{}, newest: map[string]int{}, settledAt: map[string]time.Time{}, lastAt: map[int]time.Time{}}
}

// received checks a delivery. The ID names the stored copy of the message, and asked is when the request began.
// Call it before acknowledging the delivery.
func (r *reader) received(body, id string, asked time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n, err := strconv.Atoi(body)
	if err != nil || n < 0 || n >= len(r.messages) {
		r.w.violation("%s: message %q (%s) was never sent", r.name, body, id)
		return
	}
	m := r.messages[n]
	firstID, again := r.ids[n]
	settledAt, settled := r.settledAt[id]
	if r.w.ordinary {
		r.recordDelivery(n, id)
	}
	switch {
	case time.Now().Before(m.due):
		r.w.violation("%s: message %d was delivered %s early", r.name, n, time.Until(m.due))
	case settled && asked.After(settledAt):
		r.w.violation("%s: message %d (%s) was redelivered %s after it was settled", r.name, n, id, time.Since(settledAt))
	case again && r.w.ordinary: // the rules decide on the recorded duplicate
	case again && id != firstID && slices.Contains(r.guarantees, storedOnce):
		r.w.violation("%s: message %d is stored twice, as %s and %s", r.name, n, firstID, id)
	case !again && n < r.newest[m.key] && slices.Contains(r.guarantees, inOrder):
		r.w.violation("%s: key %q is out of order: message %d came after %d", r.name, m.key, n, r.newest[m.key])
	case !again:
		r.ids[n], r.newest[m.key] = id, n
		r.progress.Add(1)
		if m.acked { // nobody waits for a message whose send has failed
			r.progress.waits.completed(span{m.due.Add(clockSlack), time.Now()})
		}
	}
}

// settled records that the broker has promised not to deliver a message again.
func (r *reader) settled(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.settledAt[id] = time.Now()
}

// missing returns the acknowledged messages that the reader has not received. The caller holds mu.
func (r *reader) missing() (lost []int) {
	for n, m := range r.messages {
		if _, ok := r.ids[n]; m.acked && !ok {
			lost = append(lost, n)
		}
	}
	return lost
}

// complete returns nil if the reader has received all acknowledged messages.
func (r *reader) complete() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	lost := r.missing()
	if len(lost) > 0 {
		return fmt.Errorf("%s: %d acknowledged messages are missing, first %v, due at %s", r.name, len(lost),
			lost[:min(len(lost), 10)], r.messages[lost[0]].due.Format(time.TimeOnly))
	}
	return nil
}
