package queueimport

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/client"
)

// deliveryHeaders are added by a quorum queue to each delivery. They are no part of the message.
var deliveryHeaders = []string{"x-delivery-count", "x-acquired-count"}

// messageOf encodes a delivery again, because the AMQP client does not keep the bytes of a content header.
func messageOf(d *amqp.Delivery) (client.ImportedMessage, error) {
	headers := maps.Clone(d.Headers)
	for _, name := range deliveryHeaders {
		delete(headers, name)
	}
	e := encoder{out: []byte{0, 0}, next: 0x8000}
	e.text(d.ContentType)
	e.text(d.ContentEncoding)
	e.property(len(headers) > 0 || d.Headers != nil && len(d.Headers) == 0, func() { e.table(headers) })
	e.octet(d.DeliveryMode)
	e.octet(d.Priority)
	e.text(d.CorrelationId)
	e.text(d.ReplyTo)
	e.text(d.Expiration)
	e.text(d.MessageId)
	e.property(!d.Timestamp.IsZero(), func() { e.out = binary.BigEndian.AppendUint64(e.out, uint64(d.Timestamp.Unix())) })
	e.text(d.Type)
	e.text(d.UserId)
	e.text(d.AppId)
	binary.BigEndian.PutUint16(e.out, e.flags)
	return client.ImportedMessage{Exchange: d.Exchange, RoutingKey: d.RoutingKey, Properties: e.out, Body: d.Body}, e.err
}

// encoder writes the properties of AMQP 0-9-1, which must be given in the order of the specification.
type encoder struct {
	out         []byte
	flags, next uint16
	err         error
}

func (e *encoder) property(present bool, write func()) {
	if present {
		e.flags |= e.next
		write()
	}
	e.next >>= 1
}

func (e *encoder) text(s string) { e.property(s != "", func() { e.short(s) }) }

func (e *encoder) octet(n uint8) { e.property(n != 0, func() { e.out = append(e.out, n) }) }

func (e *encoder) short(s string) { e.out = append(append(e.out, byte(len(s))), s...) }

// sized writes a length in front of whatever write appends.
func (e *encoder) sized(write func()) {
	start := len(e.out)
	e.out = append(e.out, 0, 0, 0, 0)
	write()
	binary.BigEndian.PutUint32(e.out[start:], uint32(len(e.out)-start-4))
}

func (e *encoder) table(t amqp.Table) {
	e.sized(func() {
		for name, value := range t {
			e.short(name)
			e.value(value)
		}
	})
}

func (e *encoder) value(value any) {
	switch v := value.(type) {
	case nil:
		e.out = append(e.out, 'V')
	case bool:
		e.fixed('t', v)
	case int8:
		e.fixed('b', v)
	case uint8:
		e.fixed('B', v)
	case int16:
		e.fixed('s', v)
	case uint16:
		e.fixed('u', v)
	case int32:
		e.fixed('I', v)
	case uint32:
		e.fixed('i', v)
	case int64:
		e.fixed('l', v)
	case float32:
		e.fixed('f', math.Float32bits(v))
	case float64:
		e.fixed('d', v)
	case amqp.Decimal:
		e.fixed('D', v)
	case time.Time:
		e.fixed('T', v.Unix())
	case string:
		e.out = append(e.out, 'S')
		e.sized(func() { e.out = append(e.out, v...) })
	case []byte:
		e.out = append(e.out, 'x')
		e.sized(func() { e.out = append(e.out, v...) })
	case amqp.Table:
		e.out = append(e.out, 'F')
		e.table(v)
	case []any:
		e.out = append(e.out, 'A')
		e.sized(func() {
			for _, item := range v {
				e.value(item)
			}
		})
	default:
		e.err = fmt.Errorf("a header has a value of the type %T", value)
	}
}

// fixed writes a value of a fixed size after the letter of its type.
func (e *encoder) fixed(letter byte, value any) {
	out, err := binary.Append(append(e.out, letter), binary.BigEndian, value)
	if err != nil {
		e.err = err
		return
	}
	e.out = out
}
