// Package delivery moves messages from a queue to a connected consumer. A protocol supplies the encoding and the
// connection. This package supplies the rest:
//
//   - Consumer receives within the client's credit, its fetch quota and the broker's memory, and drains at shutdown.
//   - Grants and Window are the two kinds of credit.
//   - Window also tracks unsettled messages, to renew their locks and to requeue them when the client disconnects.
//
// The queue's locks are the only durable state. If a broker fails, they expire and the messages are delivered again.
package delivery

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// Memory bounds the encoded responses that clients have not read yet.
type Memory[R any] interface {
	// Reserve accounts for a response, which must be sent next. It returns false if the response does not fit.
	Reserve(ctx context.Context, response R) bool
	// Await waits until the response may fit.
	Await(ctx context.Context, response R) error
}

// Limited is a Memory that also bounds the messages that are being received.
type Limited interface{ Deliveries() *server.Deliveries }

// Consumer receives messages for one client. R is the protocol's response. All fields are required, and the functions
// run on the goroutine that calls Pull or Push.
type Consumer[R any] struct {
	// Broker acts with the client's permissions.
	Broker api.Broker
	Memory Memory[R]
	// Request is called before each receive, so that changed settings take effect. An error ends Pull or Push.
	Request func() (api.ReceiveRequest, error)
	Encode  func([]api.Delivery) R
}

// Pull returns one response, which may be empty. The caller must send it.
func (c Consumer[R]) Pull(ctx context.Context) (response R, err error) {
	for {
		req, err := c.Request()
		if err != nil {
			return response, err
		}
		if response, _, retry, err := c.receive(ctx, req, false); !retry || err != nil {
			return response, err
		}
	}
}

// Push sends responses while the client has credit. It returns the first error, or that of ctx.
//
// Cancel ctx to drain the consumer: Push stops receiving, but still sends what it has received. Messages for which send
// fails return to the queue without counting as a delivery.
func (c Consumer[R]) Push(ctx context.Context, credit Credit, send func(R) error) error {
	for ctx.Err() == nil {
		req, err := c.Request()
		if err != nil {
			return err
		}
		if !credit.limit(ctx, &req) {
			continue
		}
		if !server.Pause(ctx, c.Broker.Throttled(api.UsesFetch)) {
			break
		}
		response, messages, _, err := c.receive(ctx, req, true)
		if err != nil {
			return err
		}
		if len(messages) == 0 {
			continue
		}
		credit.Spend(messages) // first, because the client may settle them before send returns
		messages = withoutContents(messages)
		if err := send(response); err != nil {
			credit.refund(messages)
			api.ReturnMessages(ctx, c.Broker, req.QueueRef, messages)
			return err
		}
	}
	return ctx.Err()
}

// withoutContents copies what is needed to return messages. Memory counts only the response while a client is slow.
func withoutContents(messages []api.Delivery) []api.Delivery {
	messages = slices.Clone(messages)
	for i := range messages {
		m := &messages[i]
		m.Key, m.Value, m.Headers = nil, nil, nil
	}
	return messages
}

// receive returns a response whose memory is reserved. If the response does not fit, its messages go back to the queue,
// where other consumers can get them. receive then waits for memory and asks for a retry.
func (c Consumer[R]) receive(
	ctx context.Context, req api.ReceiveRequest, streaming bool,
) (response R, messages []api.Delivery, retry bool, err error) {
	var reading *server.Delivery
	if m, ok := c.Memory.(Limited); ok {
		ctx, reading = m.Deliveries().Begin(ctx, req.MaxBytes)
		defer reading.Close()
		if streaming {
			reading.AllowShrinking()
		}
		if b, ok := c.Broker.(interface{ Caller() *api.Caller }); ok {
			reading.ChargeTo(b.Caller().Principal)
		}
	}
	if messages, err = c.Broker.ReceiveMessages(ctx, req); err != nil {
		return response, nil, false, err
	}
	encoded := c.Encode(messages)
	if len(messages) == 0 || c.Memory.Reserve(ctx, encoded) {
		return encoded, messages, false, nil
	}
	api.ReturnMessages(ctx, c.Broker, req.QueueRef, messages)
	reading.Close()
	messages = nil // a named result would stay in memory during the wait
	err = c.Memory.Await(ctx, encoded)
	return response, messages, true, err
}
