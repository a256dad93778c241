package packet

import (
	"encoding/binary"
	"strings"
	"unicode/utf8"
)

const varintBytesMax = 4

// varint decodes a variable byte integer. The size is 0 if b ends before it does.
func varint(b []byte) (value uint32, size int, err error) {
	v, size := binary.Uvarint(b[:min(len(b), varintBytesMax)])
	if size == 0 && len(b) >= varintBytesMax || size > 1 && b[size-1] == 0 {
		return 0, 0, MalformedPacket.Errorf("a variable byte integer is too long")
	}
	return uint32(v), size, nil
}

// validText reports whether s can be sent as a string.
func validText(s string) bool {
	return len(s) < 1<<16 && utf8.ValidString(s) && strings.IndexByte(s, 0) < 0
}

// reader decodes fields. It keeps the first error, and returns zero values after it.
type reader struct {
	rest    []byte
	version Version
	err     error
}

func (r *reader) fail(reason Reason, format string, args ...any) {
	if r.rest = nil; r.err == nil {
		r.err = reason.Errorf(format, args...)
	}
}

func (r *reader) take(n int) (b []byte) {
	if n > len(r.rest) {
		r.fail(MalformedPacket, "the packet ends within a field")
		return nil
	}
	b, r.rest = r.rest[:n:n], r.rest[n:]
	return b
}

func (r *reader) number(size int) (n uint32) {
	for _, b := range r.take(size) {
		n = n<<8 | uint32(b)
	}
	return n
}

func (r *reader) byte() byte { return byte(r.number(1)) }

func (r *reader) binary() []byte { return r.take(int(r.number(2))) }

func (r *reader) varint() uint32 {
	n, size, _ := varint(r.rest)
	if r.take(size); size == 0 {
		r.fail(MalformedPacket, "invalid variable byte integer")
	}
	return n
}

func (r *reader) text() string {
	s := string(r.binary())
	if !validText(s) {
		r.fail(MalformedPacket, "a string is not valid UTF-8, or contains U+0000")
	}
	return s
}

// id reads a packet identifier. The standard names no reason code for 0, so the callers pass Mosquitto's.
func (r *reader) id(ifZero Reason) uint16 {
	id := uint16(r.number(2))
	if id == 0 {
		r.fail(ifZero, "the packet identifier is 0")
	}
	return id
}

func (r *reader) qos(bits byte) byte {
	if bits&3 == 3 {
		r.fail(MalformedPacket, "QoS 3 does not exist")
	}
	return bits & 3
}

func (r *reader) reason(t Type) Reason {
	reason := Reason(r.byte())
	if !reason.AllowedIn(t) || r.version < V5 && reason > UnspecifiedError {
		r.fail(ProtocolError, "reason code %#02x is not allowed in %s", reason, t)
	}
	return reason
}

func (r *reader) checkTopic(name string, ifWildcard Reason) {
	if name == "" {
		r.fail(ProtocolError, "a topic name is empty")
	} else if strings.IndexByte(name, '+') >= 0 || strings.IndexByte(name, '#') >= 0 {
		r.fail(ifWildcard, "a topic name contains a wildcard")
	}
}

func (r *reader) properties(t Type) (ps Properties) {
	if r.version < V5 {
		return nil
	}
	block := r.take(int(r.varint()))
	after := r.rest
	var seen uint64
	for r.rest = block; len(r.rest) > 0; {
		id := PropertyID(r.byte())
		switch repeatable := id == UserProperty || id == SubscriptionID && t == Publish; {
		case propertyRules[id].types&(1<<t) == 0:
			r.fail(MalformedPacket, "property %#02x is not allowed in %s", id, t)
		case seen&(1<<id) != 0 && !repeatable:
			r.fail(ProtocolError, "property %#02x is repeated", id)
		case len(ps) == MaxProperties:
			r.fail(PacketTooLarge, "a packet may have at most %d properties", MaxProperties)
		}
		seen |= 1 << id
		ps = append(ps, r.property(id))
	}
	if seen&(1<<AuthenticationData) != 0 && seen&(1<<AuthenticationMethod) == 0 {
		r.fail(ProtocolError, "authentication data needs an authentication method")
	}
	if r.err == nil {
		r.rest = after
	}
	return ps
}

func (r *reader) property(id PropertyID) Property {
	p := Property{ID: id}
	switch propertyRules[id].encoding {
	case asFlag:
		if p.Number = r.number(1); p.Number > 1 {
			r.fail(ProtocolError, "property %#02x must be 0 or 1", id)
		}
	case asUint16:
		p.Number = r.number(2)
	case asUint32:
		p.Number = r.number(4)
	case asVarint:
		p.Number = r.varint()
	case asText:
		p.Text = r.text()
	case asBinary:
		p.Text = string(r.binary())
	case asPair:
		p.Name, p.Text = r.text(), r.text()
	}
	switch {
	case id == ResponseTopic:
		r.checkTopic(p.Text, ProtocolError)
	case p.Number > 0:
	case id == TopicAlias:
		r.fail(TopicAliasInvalid, "the topic alias is 0")
	case id == SubscriptionID || id == ReceiveMaximum || id == MaximumPacketSize:
		r.fail(ProtocolError, "property %#02x must not be 0", id)
	}
	return p
}
