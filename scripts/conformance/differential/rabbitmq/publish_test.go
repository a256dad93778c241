package rabbitmq

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// publish is the verb "publish KEY BODY... [to=EXCHANGE] [mandatory=true] [immediate=true] [confirm=false] PROPERTIES".
// The option h.NAME sets a header, and padding=N adds spaces to each body. Outside a transaction it waits for the
// confirm of each message, and reports returns and nacks. With confirm=false it does not turn confirms on, and with
// sync=false it waits for nothing.
func (ch *channel) publish(call harness.Call) ([]string, error) {
	p := amqp.Publishing{
		Headers: table(call.Step, "h."), ContentType: call.Option("content-type"),
		ContentEncoding: call.Option("content-encoding"), DeliveryMode: uint8(call.Int("delivery-mode", 0)),
		Priority: uint8(call.Int("priority", 0)), CorrelationId: call.Option("correlation-id"),
		ReplyTo: call.Option("reply-to"), Expiration: call.Option("expiration"), MessageId: call.Option("message-id"),
		Type: call.Option("type"), UserId: call.Option("user-id"), AppId: call.Option("app-id"),
	}
	if seconds := call.Int("timestamp", 0); seconds > 0 {
		p.Timestamp = time.Unix(int64(seconds), 0)
	}
	var lines []string
	for _, body := range call.Args()[1:] {
		p.Body = []byte(body + strings.Repeat(" ", call.Int("padding", 0)))
		answer, err := ch.send(call, ch.session.resolve(call.Arg(0)), p)
		lines = append(lines, answer...)
		if err != nil {
			return lines, err
		}
	}
	return lines, nil
}

// republish is the verb "republish KEY BODY [to=EXCHANGE] [h.NAME=VALUE]". It publishes a message that the channel has
// received, with its headers.
func (ch *channel) republish(call harness.Call) ([]string, error) {
	d, ok := ch.lastReceived(call.Arg(1))
	if !ok {
		return []string{"no such message"}, nil
	}
	headers := amqp.Table{}
	maps.Copy(headers, d.Headers)
	maps.Copy(headers, table(call.Step, "h."))
	p := amqp.Publishing{Headers: headers, Body: d.Body, Expiration: call.Option("expiration")}
	return ch.send(call, call.Arg(0), p)
}

// reply is the verb "reply BODY [declare=true]". It publishes to the reply address of a message that the channel has
// received, or only declares that address.
func (ch *channel) reply(call harness.Call) ([]string, error) {
	d, ok := ch.lastReceived(call.Arg(0))
	if !ok {
		return []string{"no such message"}, nil
	}
	if !call.Bool("declare") {
		return ch.send(call, d.ReplyTo, amqp.Publishing{Body: append([]byte("re-"), d.Body...)})
	}
	q, err := ch.QueueDeclare(d.ReplyTo, false, false, false, false, nil)
	if err != nil {
		return nil, err
	}
	return []string{ch.session.describeCounts(q)}, nil
}

func (ch *channel) lastReceived(body string) (amqp.Delivery, bool) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	for _, d := range slices.Backward(ch.received) {
		if string(d.Body) == body {
			return d, true
		}
	}
	return amqp.Delivery{}, false
}

func (ch *channel) send(call harness.Call, key string, p amqp.Publishing) ([]string, error) {
	if !ch.confirming && !ch.transactional && call.Option("confirm") != "false" {
		if _, err := ch.selectConfirms(call); err != nil {
			return nil, err
		}
	}
	confirm, err := ch.PublishWithDeferredConfirm(call.Option("to"), key, call.Bool("mandatory"),
		call.Bool("immediate"), p)
	switch {
	case err != nil || call.Option("sync") == "false":
		return nil, err
	case confirm == nil:
		err = ch.sync()
		return ch.returned(), err
	case confirm.Wait():
		return ch.returned(), nil
	}
	if err := ch.sync(); err != nil { // the client nacks by itself when the channel closes
		return nil, err
	}
	return append(ch.returned(), "nack "+string(p.Body)), nil
}

// returned describes the messages that the server has returned.
func (ch *channel) returned() (lines []string) {
	for len(ch.returns) > 0 {
		r := <-ch.returns
		lines = append(lines, fmt.Sprintf("returned %d %s: %s", r.ReplyCode, r.ReplyText, describeMessage(amqp.Delivery{
			Exchange: r.Exchange, RoutingKey: r.RoutingKey, Headers: r.Headers, ContentType: r.ContentType,
			ContentEncoding: r.ContentEncoding, DeliveryMode: r.DeliveryMode, Priority: r.Priority,
			CorrelationId: r.CorrelationId, ReplyTo: r.ReplyTo, Expiration: r.Expiration, MessageId: r.MessageId,
			Timestamp: r.Timestamp, Type: r.Type, UserId: r.UserId, AppId: r.AppId, Body: r.Body,
		})))
	}
	return lines
}

// selectConfirms is the verb "confirms".
func (ch *channel) selectConfirms(harness.Call) ([]string, error) {
	ch.confirming = true
	return nil, ch.Confirm(false)
}

// tx is the verb "tx select|commit|rollback".
func (ch *channel) tx(call harness.Call) ([]string, error) {
	switch call.Arg(0) {
	case "select":
		ch.transactional = true
		return nil, ch.Tx()
	case "commit":
		err := ch.TxCommit()
		return ch.returned(), err
	}
	return nil, ch.TxRollback()
}

// describeMessage returns the body, the route, and the properties that are set.
func describeMessage(d amqp.Delivery) string {
	words := []string{fmt.Sprintf("%s via %s/%s", bytes.TrimSpace(d.Body), d.Exchange, d.RoutingKey)}
	if d.Redelivered {
		words = append(words, "redelivered")
	}
	add := func(name string, value any) {
		if value != "" && value != uint8(0) {
			words = append(words, fmt.Sprintf("%s=%v", name, value))
		}
	}
	add("content-type", d.ContentType)
	add("content-encoding", d.ContentEncoding)
	add("delivery-mode", d.DeliveryMode)
	add("priority", d.Priority)
	add("correlation-id", d.CorrelationId)
	add("reply-to", d.ReplyTo)
	add("expiration", d.Expiration)
	add("message-id", d.MessageId)
	add("type", d.Type)
	add("user-id", d.UserId)
	add("app-id", d.AppId)
	if !d.Timestamp.IsZero() {
		add("timestamp", formatValue(d.Timestamp))
	}
	if d.Headers != nil {
		words = append(words, formatValue(d.Headers))
	}
	return strings.Join(words, " ")
}
