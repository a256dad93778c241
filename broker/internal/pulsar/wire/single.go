package wire

// Single is a message in the payload of a batch. It is coded by hand, because this runs for every message.
type Single struct {
	Properties                         []Property
	Key, OrderingKey, Payload          []byte
	EventTime                          uint64
	Sequence                           int64
	Base64Key, NullValue, CompactedOut bool
}

// Cut reads the first message of b, and reuses s.Properties. A message without a sequence ID gets the given one.
func (s *Single) Cut(b []byte, sequence int64) (rest []byte, err error) {
	*s = Single{Properties: s.Properties[:0], Sequence: sequence}
	b, rest, err = cutSized(b)
	size := ^uint64(0)
	for f := (field{}); err == nil && len(b) > 0; {
		if b, err = f.cut(b); err != nil {
			break
		}
		switch f.number {
		case 1:
			err = s.addProperty(f.bytes)
		case 2:
			s.Key = f.bytes
		case 3:
			size = f.value
		case 4:
			s.CompactedOut = f.value != 0
		case 5:
			s.EventTime = f.value
		case 6:
			s.Base64Key = f.value != 0
		case 7:
			s.OrderingKey = f.bytes
		case 8:
			s.Sequence = int64(f.value)
		case 9:
			s.NullValue = f.value != 0
		}
	}
	if err != nil {
		return nil, err
	}
	if size > uint64(len(rest)) {
		return nil, malformed("a message's size is missing or exceeds its batch")
	}
	s.Payload = rest[:size]
	return rest[size:], nil
}

func (s *Single) addProperty(b []byte) error {
	if len(s.Properties) == ElementsMax {
		return malformed("more than %d properties", ElementsMax)
	}
	s.Properties = append(s.Properties, Property{})
	return Unmarshal(b, &s.Properties[len(s.Properties)-1])
}

// Append appends the message to the payload of a batch.
func (s *Single) Append(b []byte) []byte {
	start := len(b)
	b = append(b, 0, 0, 0, 0)
	for _, p := range s.Properties {
		b = append(b, 1<<3|2) // field 1, with a length
		b = insertLength(appendText(appendText(b, 1, p.Key), 2, p.Value), len(b))
	}
	if s.Key != nil {
		b = appendText(b, 2, s.Key)
	}
	b = appendNumber(b, 3, uint64(len(s.Payload)))
	if s.CompactedOut {
		b = appendNumber(b, 4, 1)
	}
	if s.EventTime != 0 {
		b = appendNumber(b, 5, s.EventTime)
	}
	if s.Base64Key {
		b = appendNumber(b, 6, 1)
	}
	if s.OrderingKey != nil {
		b = appendText(b, 7, s.OrderingKey)
	}
	b = appendNumber(b, 8, uint64(s.Sequence))
	if s.NullValue {
		b = appendNumber(b, 9, 1)
	}
	return append(putSize(b, start), s.Payload...)
}
