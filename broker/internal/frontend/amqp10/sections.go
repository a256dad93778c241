package amqp10

import "github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"

// envelopeMax limits all sections of a message but its body, in bytes.
const envelopeMax = 128 << 10

// sections locates the parts of an encoded message.
type sections struct {
	first              [codec.Footer - codec.Header + 1]codec.Value // the first section of each kind
	bodyKind           codec.Descriptor
	bodies             int
	bodyStart, bodyEnd int
}

// splitSections checks the order and the types of a message's sections.
func splitSections(b []byte) (s sections, err error) {
	var previous codec.Descriptor
	for rest := b; len(rest) > 0; {
		var section codec.Value
		if section, rest, err = codec.Split(rest); err != nil {
			return s, malformed("message", err)
		}
		d, v := section.Described()
		body, end := d >= codec.Data && d <= codec.AMQPValue, len(b)-len(rest)
		switch {
		case !validSection(d, v):
			return s, decodeError.errorf("invalid message: section %#x is unknown or has the wrong type", d)
		case d == previous && body && d != codec.AMQPValue:
		case d <= previous || body && s.bodies > 0:
			return s, decodeError.errorf("invalid message: section %#x follows section %#x", d, previous)
		default:
			s.first[d-codec.Header] = section
		}
		if previous = d; body {
			s.bodyKind, s.bodies, s.bodyEnd = d, s.bodies+1, end
		} else if d < codec.Data {
			s.bodyStart, s.bodyEnd = end, end
		}
	}
	return s, nil
}

func validSection(d codec.Descriptor, v codec.Value) bool {
	switch d {
	case codec.Header, codec.Properties, codec.AMQPSequence:
		return v.IsList()
	case codec.DeliveryAnnotations, codec.MessageAnnotations, codec.ApplicationProperties, codec.Footer:
		return v.IsMap() || v.IsNull()
	case codec.Data:
		return v.IsBinary() || v.IsNull()
	}
	return d == codec.AMQPValue
}

// section returns a section with its descriptor, or nothing.
func (s *sections) section(d codec.Descriptor) codec.Value { return s.first[d-codec.Header] }

// value returns the content of a section, or null.
func (s *sections) value(d codec.Descriptor) codec.Value {
	_, v := s.section(d).Described()
	return v
}
