package schema

import (
	"bytes"
	"slices"

	"github.com/flotilla-log/flotilla/proto/schema/internal/avro"
	"github.com/flotilla-log/flotilla/proto/schema/internal/protobuf"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Decoder returns a decoder of payloads in the format's own encoding. indexes selects a Protobuf message.
//
// The decoder's type is at most 32 levels deep, and has deeper parts as JSON text. Decoder returns ErrPayload if the
// message does not exist, or if the type would consist of more than 10,000 types.
//
// Decode returns ErrPayload for whatever Validate refuses. It also does so for a value that its type cannot hold, such
// as a decimal beyond its precision, and for a payload that expands to too many values or too much text.
func (s *Schema) Decoder(indexes []int) (_ typed.Decoder, err error) {
	defer classify(ErrPayload, &err)
	inner, err := s.parsed.Decoder(indexes)
	if err != nil {
		return nil, err
	}
	return decoder{inner}, nil
}

// JSONDecoder returns a decoder of JSON text. Its type equals that of Decoder. It reads what FromMixedJSON does, also
// after a byte order mark. So a field that an Avro or Protobuf schema lacks is an error. Unlike FromMixedJSON,
// it takes an Avro decimal or duration in a string of printable characters for text: "12.34" is 12.34.
func (s *Schema) JSONDecoder(indexes []int) (typed.Decoder, error) {
	inner, err := s.Decoder(indexes)
	if err != nil {
		return nil, err
	}
	return jsonDecoder{Decoder: inner, schema: s, indexes: slices.Clone(indexes)}, nil
}

// AnnotatedDecoder is like Decoder, but its types have a typed.Source, and it leaves their interpretation to the
// caller. So the dates and date-times of a JSON Schema are strings. It also accepts two things that Kafka Connect
// writes: JSON decimals in base64, and Avro timestamps that overflow, which become the largest or smallest value.
func (s *Schema) AnnotatedDecoder(indexes []int) (_ typed.Decoder, err error) {
	defer classify(ErrPayload, &err)
	inner, err := s.parsed.AnnotatedDecoder(indexes)
	if err != nil {
		return nil, err
	}
	return decoder{inner}, nil
}

// AnnotatedJSONDecoder reads what JSONDecoder does, and has the type of AnnotatedDecoder.
func (s *Schema) AnnotatedJSONDecoder(indexes []int) (typed.Decoder, error) {
	inner, err := s.AnnotatedDecoder(indexes)
	if err != nil {
		return nil, err
	}
	return jsonDecoder{Decoder: inner, schema: s, indexes: slices.Clone(indexes)}, nil
}

// ConnectJSONDecoder is AnnotatedJSONDecoder for the payloads of Kafka Connect's JsonConverter. Bytes and decimals are
// in base64, a string that could be either a number or base64 is an error unless the schema decides, and a null stays
// null also in a Protobuf field without presence.
func (s *Schema) ConnectJSONDecoder(indexes []int) (typed.Decoder, error) {
	inner, err := s.AnnotatedDecoder(indexes)
	if err != nil {
		return nil, err
	}
	return jsonDecoder{Decoder: inner, schema: s, indexes: slices.Clone(indexes), connect: true}, nil
}

// decoder classifies the errors of a format's decoder.
type decoder struct{ typed.Decoder }

func (d decoder) Decode(payload []byte) (_ typed.Value, err error) {
	defer classify(ErrPayload, &err)
	v, err := d.Decoder.Decode(payload)
	if err != nil {
		return typed.Value{}, err
	}
	return v, nil
}

// jsonDecoder converts JSON text to the format's own encoding first.
type jsonDecoder struct {
	typed.Decoder
	schema  *Schema
	indexes []int
	connect bool
}

func (d jsonDecoder) Decode(text []byte) (_ typed.Value, err error) {
	text = bytes.TrimPrefix(text, []byte("\uFEFF"))
	payload := text
	if d.schema.typ != JSON {
		if payload, err = d.encode(payload); err != nil {
			return typed.Value{}, err
		}
	}
	v, err := d.Decoder.Decode(payload)
	if err != nil || !d.connect || d.schema.typ != Protobuf {
		return v, err
	}
	defer classify(ErrPayload, &err)
	return protobuf.AsConnectWrote(d.Type(), v, text)
}

func (d jsonDecoder) encode(text []byte) (_ []byte, err error) {
	defer classify(ErrPayload, &err)
	if a, ok := d.schema.parsed.(*avro.Schema); ok {
		if d.connect {
			return a.FromConnectJSON(text)
		}
		return a.FromPlainJSON(text)
	}
	return d.schema.parsed.FromJSON(text, d.indexes)
}
