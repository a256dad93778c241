// Package unsettled passes messages through a queue with a short retention, and leaves a few of them unsettled. The
// brokers then remove the settled records behind those. The soak and the power cuts use it.
package unsettled

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

// Topic is the queue. It has one partition.
const Topic = "unsettled"

const (
	// A segment holds about 30 messages, and a send has several, so that a batch can lose some of its records.
	paddingBytes, sendMessages = 2 << 10, 6
	// oldEvery is the distance between the messages that stay unsettled until Drain.
	oldEvery = 37
	lock     = 5 * time.Second
	wait     = 200 * time.Millisecond
)

// Settings returns those of the topic.
func Settings() map[string]string {
	return map[string]string{"queue": "true", "segment.bytes": "65536", "retention.bytes": "65536"}
}

type message struct {
	offset     int64
	stored     bool // its send was acknowledged
	deliveries int  // the highest count that a delivery has had
	accepting  bool // an acceptance was sent, and may have taken effect
	accepted   bool
}

// Work is the state of the messages. One goroutine at a time calls its methods.
type Work struct {
	Queue *client.Queue

	mu       sync.Mutex
	messages []message // by the number in their values
	problem  error     // the first
}

// Pass sends a few messages, and accepts the waiting ones that are not to stay.
func (w *Work) Pass(ctx context.Context) error {
	if err := w.send(ctx); err != nil {
		return err
	}
	return w.accept(ctx, func(number int) bool { return number%oldEvery != 0 })
}

func (w *Work) send(ctx context.Context) error {
	w.mu.Lock()
	first := len(w.messages)
	w.messages = append(w.messages, make([]message, sendMessages)...)
	w.mu.Unlock()
	records := make([]*client.Record, sendMessages)
	for i := range records {
		padding := make([]byte, paddingBytes)
		rand.Read(padding) // so that compression does not shrink it
		records[i] = &client.Record{Value: fmt.Append(nil, first+i),
			Headers: []client.Header{{Key: "padding", Value: padding}}}
	}
	if err := w.Queue.Send(ctx, records...); err != nil {
		return err
	}
	for i, r := range records {
		w.change(first+i, func(m *message) { m.offset, m.stored = r.Offset, true })
	}
	return nil
}

func (w *Work) change(number int, f func(*message)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(&w.messages[number])
}

func (w *Work) accept(ctx context.Context, wanted func(number int) bool) error {
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	deliveries, err := w.Queue.Receive(waiting, 1000, lock)
	if errors.Is(err, context.DeadlineExceeded) {
		return ctx.Err()
	}
	errs := make([]error, len(deliveries))
	var accepting sync.WaitGroup
	for i, d := range deliveries {
		number, ok := w.delivered(d)
		if !ok || !wanted(number) {
			continue
		}
		w.change(number, func(m *message) { m.accepting = true })
		accepting.Go(func() {
			errs[i] = d.Accept(ctx)
			w.change(number, func(m *message) { m.accepted = errs[i] == nil })
		})
	}
	accepting.Wait()
	return errors.Join(append(errs, err)...)
}

// delivered compares a delivery with what is known of its message.
func (w *Work) delivered(d *client.Message) (number int, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	number, err := strconv.Atoi(string(d.Value))
	if err != nil || number < 0 || number >= len(w.messages) {
		return 0, w.fail("offset %d was delivered with the unknown value %q", d.Offset, d.Value)
	}
	m := &w.messages[number]
	switch {
	case m.accepted:
		return 0, w.fail("message %d was delivered after it was accepted", number)
	case m.stored && m.offset != d.Offset:
		return 0, w.fail("message %d has moved from offset %d to %d", number, m.offset, d.Offset)
	case d.Deliveries <= m.deliveries:
		return 0, w.fail("message %d had delivery %d after delivery %d", number, d.Deliveries, m.deliveries)
	}
	m.deliveries = d.Deliveries
	return number, true
}

// fail returns false. The caller holds w.mu.
func (w *Work) fail(format string, args ...any) bool {
	if w.problem == nil {
		w.problem = fmt.Errorf(format, args...)
	}
	return false
}

// Check compares the records of the topic, as values by offset, with the messages. Pass must have returned before they
// were read. It returns how many records are gone behind the first unsettled one.
func (w *Work) Check(values map[int64]string) (removed int, _ error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	behindUnsettled := false
	for number, m := range w.messages {
		value, present := values[m.offset]
		switch {
		case !m.stored:
		case present && value != strconv.Itoa(number):
			w.fail("offset %d has %q instead of message %d", m.offset, value, number)
		case !m.accepting && !present:
			w.fail("the unsettled message %d at offset %d is lost", number, m.offset)
		case !m.accepting:
			behindUnsettled = true
		case !present && behindUnsettled:
			removed++
		}
	}
	return removed, w.problem
}

// Drain accepts the waiting messages. It returns an error until all were delivered, so the caller repeats it.
func (w *Work) Drain(ctx context.Context) error {
	if err := w.accept(ctx, func(int) bool { return true }); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for number, m := range w.messages {
		if m.stored && !m.accepting {
			return errors.Join(w.problem, fmt.Errorf("message %d was not delivered", number))
		}
	}
	return w.problem
}
