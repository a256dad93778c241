package converttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Schemas decodes values of the form NAME=NUMBER to a struct with that one long. For NAME:TEXT the field is a string,
// so the two forms are incompatible. The text "panic" makes the decoder panic.
type Schemas struct {
	// Down makes lookups fail as during an outage of the registry.
	Down atomic.Bool
	// KeysUnknown hides the schemas of keys.
	KeysUnknown atomic.Bool
}

// Decoder implements convert.Schemas.
func (s *Schemas) Decoder(_ context.Context, _ *record.Header, r *record.Record) (typed.Decoder, []byte, error) {
	at := bytes.IndexAny(r.Value, "=:")
	if at < 1 {
		return nil, nil, fmt.Errorf("%w: %s has no schema", convert.ErrUndecodable, r.Value)
	}
	if s.Down.Load() {
		return nil, nil, errors.New("the registry is down")
	}
	kind := typed.Long
	if r.Value[at] == ':' {
		kind = typed.String
	}
	return decoder{TypeOf(string(r.Value[:at]), kind)}, r.Value[at+1:], nil
}

// TypeOf returns a struct with one field.
func TypeOf(name string, kind typed.Kind) *typed.Type {
	return &typed.Type{Kind: typed.Struct, Fields: []typed.Field{{Name: name, Type: &typed.Type{Kind: kind}}}}
}

type decoder struct{ t *typed.Type }

func (d decoder) Type() *typed.Type { return d.t }

func (d decoder) Decode(payload []byte) (_ typed.Value, err error) {
	if string(payload) == "panic" {
		panic(panics.ErrInjected)
	}
	field := typed.Value{Bytes: payload}
	if d.t.Fields[0].Type.Kind == typed.Long {
		field.Int, err = strconv.ParseInt(string(payload), 10, 64)
	}
	return typed.Value{Items: []typed.Value{field}}, err
}
