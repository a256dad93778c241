// Package queueimport moves the messages of a queue in RabbitMQ, or another AMQP 0-9-1 broker, to a queue in Flotilla.
package queueimport

import (
	"context"
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/client"
)

const (
	// A batch ends at either limit. Its last message can exceed the second.
	batchMessages = 500
	batchBytes    = 512 << 10
	// attemptsMax is how often a batch is sent while its outcome stays unknown.
	attemptsMax = 5
)

// Target stores messages, as client.Admin.ImportMessages does.
type Target func(context.Context, []client.ImportedMessage) (stored []bool, err error)

// Progress is told after each batch how many messages are moved, and how many were ready at first.
type Progress func(moved, total int)

// Result counts what Move has done, also if it has failed.
type Result struct {
	// Moved counts the messages that the target has stored.
	Moved int `json:"moved"`
	// Uncertain counts the messages that the target may have twice, or will have twice after another import.
	Uncertain int `json:"uncertain"`
}

// Move moves the messages that are ready in a queue when it begins, in order. It acknowledges each only after the
// target has stored it. If ctx ends, it still stores the messages that it has read. progress may be nil.
func Move(ctx context.Context, conn *amqp.Connection, queue string, to Target, progress Progress) (Result, error) {
	if _, err := to(ctx, nil); err != nil {
		return Result{}, err
	}
	from, err := openSource(conn, queue)
	if err != nil {
		return Result{}, sourceError(err)
	}
	m := &mover{from: from, to: to, progress: progress}
	err = m.run(ctx)
	if m.unconfirmed > 0 {
		from.awaitAcknowledgements()
	}
	// Closing requeues what was not acknowledged, and its reply shows that the acknowledgements have arrived.
	lost := from.conn.IsClosed() || from.channel.IsClosed()
	if closeErr := from.channel.Close(); lost || closeErr != nil {
		m.result.Uncertain += m.unconfirmed
		if err == nil {
			err = sourceError(errors.New("the connection was lost before the last acknowledgements were confirmed"))
		}
	}
	return m.result, err
}

func sourceError(err error) error { return fmt.Errorf("read from the source: %w", err) }

type mover struct {
	from     *source
	to       Target
	progress Progress
	result   Result
	// unconfirmed counts the stored messages whose acknowledgements the source may not have received.
	unconfirmed int
}

// batch has messages with their delivery tags.
type batch struct {
	messages []client.ImportedMessage
	tags     []uint64
}

// run begins with small batches. If the target refuses messages, few have then been delivered in vain, which a quorum
// queue counts towards its delivery limit.
func (m *mover) run(ctx context.Context) error {
	for size := 1; ; size = min(2*size, m.from.room()) {
		b, readErr := m.read(ctx, size)
		if len(b.tags) == 0 {
			return readErr
		}
		m.unconfirmed = min(m.unconfirmed, m.from.readAhead())
		if m.from.channel.IsClosed() { // the source has requeued the batch
			return errors.Join(readErr, sourceError(amqp.ErrClosed))
		}
		if err := m.store(context.WithoutCancel(ctx), b); err != nil {
			return err
		}
		if m.progress != nil {
			m.progress(m.result.Moved, m.result.Moved+max(m.from.remaining, 0))
		}
		if readErr != nil {
			return readErr
		}
	}
}

// read returns the messages that precede an error too.
func (m *mover) read(ctx context.Context, size int) (b batch, _ error) {
	for bytes := 0; len(b.tags) < size && bytes < batchBytes; {
		if err := ctx.Err(); err != nil {
			return b, err
		}
		d, err := m.from.next(ctx, len(b.tags) > 0)
		if err != nil {
			return b, sourceError(err)
		}
		if d == nil {
			break
		}
		message, err := messageOf(d)
		if err != nil {
			return b, err
		}
		b.messages = append(b.messages, message)
		b.tags = append(b.tags, d.DeliveryTag)
		bytes += len(message.Properties) + len(message.Body)
	}
	return b, nil
}

// store sends a batch until all of it is stored or the target gives a reason.
func (m *mover) store(ctx context.Context, b batch) error {
	for attempt := 1; len(b.tags) > 0; attempt++ {
		stored, err := m.to(ctx, b.messages)
		unknown := errors.Is(err, client.ErrOutcomeUnknown)
		if unknown {
			m.result.Uncertain += len(b.tags)
		}
		if unknown && attempt < attemptsMax {
			continue
		}
		if err != nil {
			return fmt.Errorf("store message %d, which stays in the source: %w", m.result.Moved+1, err)
		}
		rest, err := m.acknowledge(b, stored)
		if err != nil {
			return err
		}
		if len(rest.tags) == len(b.tags) {
			return errors.New("the broker has stored no message, and given no reason")
		}
		b = rest
	}
	return nil
}

// acknowledge returns the messages that are not stored. One acknowledgement covers all messages before the first of
// these, so that a consumer's acknowledgements are not held back (see awaitAcknowledgements).
func (m *mover) acknowledge(b batch, stored []bool) (rest batch, err error) {
	isStored := func(i int) bool { return i < len(stored) && i < len(b.tags) && stored[i] }
	for i, tag := range b.tags {
		if !isStored(i) {
			rest.messages = append(rest.messages, b.messages[i])
			rest.tags = append(rest.tags, tag)
			continue
		}
		m.result.Moved++
		m.unconfirmed++
		leading := len(rest.tags) == 0
		if err == nil && (!leading || !isStored(i+1)) {
			err = m.from.channel.Ack(tag, leading)
		}
	}
	if err != nil {
		return rest, sourceError(err)
	}
	return rest, nil
}
