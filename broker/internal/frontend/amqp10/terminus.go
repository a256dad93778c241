package amqp10

import (
	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// terminus is a source or a target.
type terminus struct {
	address      string
	durability   uint32
	expiry       string
	dynamic      bool
	capabilities codec.Value

	// Only a source has these.
	distribution            string
	filters, defaultOutcome codec.Value
}

var kindCapabilities = [...]codec.Symbol{
	jms.Queue: "queue", jms.Topic: "topic", jms.TempQueue: "temporary-queue", jms.TempTopic: "temporary-topic",
}

func parseTerminus(v codec.Value, want codec.Descriptor) (t terminus, err error) {
	d, f := v.Composite()
	t.address, t.durability, t.expiry, t.dynamic = f.Text(), f.Uint(0), f.Text(), f.Skip(1).Bool()
	if f.Skip(1); want == codec.Source {
		t.distribution, t.filters, t.defaultOutcome = f.Text(), f.Next(), f.Next()
		f.Skip(1)
	}
	switch t.capabilities = f.Next(); {
	case f.Err != nil:
		return t, malformed("source or target", f.Err)
	case d != want:
		return t, invalidField.errorf("a receiver needs a source, and a sender needs a target")
	}
	return t, nil
}

// kind returns the kind of destination that the capabilities ask for.
func (t *terminus) kind() jms.Kind {
	for kind := jms.Queue; kind <= jms.TempTopic; kind++ {
		if t.capabilities.Has(kindCapabilities[kind]) {
			return kind
		}
	}
	return jms.Queue
}

// resolve returns the destination of a terminus. For a dynamic one, it creates the destination and sets the address.
func (e *endpoint) resolve(t *terminus) (jms.Destination, error) {
	if !t.dynamic {
		return parseAddress(t.address, t.kind())
	}
	kind := jms.TempQueue
	if isTopic(t.kind()) {
		kind = jms.TempTopic
	}
	d, err := e.model.CreateTemporary(kind, "")
	if err == nil {
		e.dynamic, t.address = d, addressOf(d)
	}
	return d, err
}

// encode returns the terminus with the fields that follow dynamic-node-properties.
func (t *terminus) encode(d codec.Descriptor, more ...any) codec.Value {
	var node any
	if t.dynamic {
		node = codec.Map{codec.Symbol("lifetime-policy"), codec.DeleteOnClose.With()}
	}
	fields := []any{optional(t.address), t.durability, optional(codec.Symbol(t.expiry)), nil, t.dynamic, node}
	return d.With(append(fields, more...)...)
}

// optional turns a zero value into null.
func optional[T comparable](v T) any {
	var zero T
	if v == zero {
		return nil
	}
	return v
}
