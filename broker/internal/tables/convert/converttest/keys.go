package converttest

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/tables/connectjson"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/keyid"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Key implements convert.KeySchemas for the keys of Kafka Connect's JsonConverter.
func (s *Schemas) Key(_ context.Context, _ *record.Header, r *record.Record) (key convert.Key, _ error) {
	if m, err := new(connectjson.Reader).Read(r.Key); err == nil && !s.KeysUnknown.Load() {
		key = convert.Key{Decoder: m.Decoder, Prefix: m.Prefix, Payload: m.Payload, Encoding: m.Encoding,
			Name: m.Decoder.Name(), Syntax: keyid.TypedJSON}
	}
	return key, nil
}

// ForeignKey implements convert.KeySchemas, and finds nothing.
func (*Schemas) ForeignKey(context.Context, *record.Record) (convert.Key, error) {
	return convert.Key{}, nil
}
