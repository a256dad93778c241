package schema

import (
	"github.com/flotilla-log/flotilla/proto/schema/internal/avro"
	"github.com/flotilla-log/flotilla/proto/schema/internal/protobuf"
)

// Validate checks a payload, which has no schema ID prefix. indexes selects a Protobuf message, by default the first.
func (s *Schema) Validate(payload []byte, indexes []int) (err error) {
	defer classify(ErrPayload, &err)
	return s.parsed.Validate(payload, indexes)
}

// ToJSON validates a payload and returns it as one line in the JSON encoding that its format specifies.
func (s *Schema) ToJSON(payload []byte, indexes []int) (text []byte, err error) {
	defer classify(ErrPayload, &err)
	return s.parsed.ToJSON(payload, indexes)
}

// FromJSON encodes JSON as a valid payload. The value of an Avro union may be given with or without its type name.
func (s *Schema) FromJSON(text []byte, indexes []int) (payload []byte, err error) {
	defer classify(ErrPayload, &err)
	return s.parsed.FromJSON(text, indexes)
}

// ToReadableJSON is ToJSON with Avro's decimals, dates, times, timestamps, durations and UUIDs as text, such as "12.34"
// or "2026-03-01". A value that has no such text appears as {"raw": VALUE}, with VALUE as ToJSON shows it.
func (s *Schema) ToReadableJSON(payload []byte, indexes []int) (text []byte, err error) {
	defer classify(ErrPayload, &err)
	if a, ok := s.parsed.(*avro.Schema); ok {
		return a.ToReadableJSON(payload)
	}
	return s.parsed.ToJSON(payload, indexes)
}

// ToPlainJSON is ToReadableJSON without the names of Avro's union branches: "ada" instead of {"string":"ada"}.
func (s *Schema) ToPlainJSON(payload []byte, indexes []int) (text []byte, err error) {
	defer classify(ErrPayload, &err)
	if a, ok := s.parsed.(*avro.Schema); ok {
		return a.ToPlainJSON(payload)
	}
	return s.parsed.ToJSON(payload, indexes)
}

// FromReadableJSON is the inverse of ToReadableJSON. It refuses an Avro value that its type cannot hold exactly.
func (s *Schema) FromReadableJSON(text []byte, indexes []int) (payload []byte, err error) {
	defer classify(ErrPayload, &err)
	if a, ok := s.parsed.(*avro.Schema); ok {
		return a.FromReadableJSON(text)
	}
	return s.parsed.FromJSON(text, indexes)
}

// FromMixedJSON is FromJSON for input that a person may have written. It also takes the forms of FromReadableJSON that
// cannot be Avro's JSON encoding. It refuses a decimal or a duration in a string that may be text or bytes, such as
// "12.34", so it never converts the output of ToJSON to another value.
func (s *Schema) FromMixedJSON(text []byte, indexes []int) (payload []byte, err error) {
	defer classify(ErrPayload, &err)
	if a, ok := s.parsed.(*avro.Schema); ok {
		return a.FromMixedJSON(text)
	}
	return s.parsed.FromJSON(text, indexes)
}

// MessageIndexes returns the indexes of a Protobuf message, named with or without its package. The empty name selects
// the first message. Other formats have no indexes.
func (s *Schema) MessageIndexes(name string) ([]int, error) {
	if p, ok := s.parsed.(*protobuf.Schema); ok {
		return p.MessageIndexes(name)
	}
	return nil, nil
}

// Messages returns the full names of the top-level messages of a Protobuf schema.
func (s *Schema) Messages() []string {
	if p, ok := s.parsed.(*protobuf.Schema); ok {
		return p.Messages()
	}
	return nil
}
