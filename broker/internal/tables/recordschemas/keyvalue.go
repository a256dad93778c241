package recordschemas

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/keyid"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// sides names the halves of Pulsar's type KEY_VALUE, both in its properties and as columns.
var sides = [2]string{"key", "value"}

var errNoPair = errors.New("it does not consist of a key and a value, each after its length")

// splitPair reads a KEY_VALUE definition or an INLINE payload. A half with the length -1 is nil.
func splitPair(b []byte) (halves [2][]byte, _ error) {
	for i := range halves {
		if len(b) < 4 {
			return halves, errNoPair
		}
		n := int(int32(binary.BigEndian.Uint32(b)))
		b = b[4:]
		if n < -1 || n > len(b) {
			return halves, errNoPair
		}
		if n >= 0 {
			halves[i], b = b[:n], b[n:]
		}
	}
	if len(b) > 0 {
		return halves, errNoPair
	}
	return halves, nil
}

func (p *pulsarVersion) setKeyValue(s pulsarSchema) error {
	definitions, err := splitPair(s.data)
	if err != nil {
		return err
	}
	d := &pairDecoder{typ: &typed.Type{Kind: typed.Struct}}
	for i, side := range sides {
		half := pulsarSchema{kind: cmp.Or(s.properties[side+".schema.type"], "BYTES"), data: definitions[i]}
		if half.kind == "KEY_VALUE" {
			return fmt.Errorf("its %s is a KEY_VALUE too, which tables do not decode", side)
		}
		properties := cmp.Or(s.properties[side+".schema.properties"], "{}")
		if err := json.Unmarshal([]byte(properties), &half.properties); err != nil {
			return fmt.Errorf("the properties of its %s are malformed: %w", side, err)
		}
		d.halves[i], err = p.newDecoder(half)
		if err != nil {
			return fmt.Errorf("its %s: %w", side, err)
		}
		if i == 0 {
			d.asKey = half.key(d.halves[i])
		}
		d.typ.Fields = append(d.typ.Fields, typed.Field{Name: side, Type: d.halves[i].Type()})
	}
	switch encoding := s.properties["kv.encoding.type"]; encoding {
	case "", "INLINE":
		p.decoder = d
	case "SEPARATED":
		p.separated = d
	default:
		return fmt.Errorf("the KEY_VALUE encoding %.40q is unknown", encoding)
	}
	return nil
}

func (s pulsarSchema) key(d typed.Decoder) convert.Key {
	key := convert.Key{Decoder: d, Name: localName(d.Type()), InValue: true,
		Encoding: fmt.Sprintf("pulsar-%s-%.8x", s.kind, sha256.Sum256(s.data))}
	if s.kind == "JSON" {
		key.Syntax = keyid.PlainJSON
	}
	return key
}

// pairDecoder reads the encoding INLINE, whose payload has both halves.
type pairDecoder struct {
	typ    *typed.Type
	halves [2]typed.Decoder
	items  [2]typed.Value
	// asKey describes the first half, and lacks only a payload.
	asKey convert.Key
}

func (d *pairDecoder) Type() *typed.Type { return d.typ }

func (d *pairDecoder) Decode(payload []byte) (typed.Value, error) {
	halves, err := splitPair(payload)
	if err != nil {
		return typed.Value{}, fmt.Errorf("%w: %w", schema.ErrPayload, err)
	}
	return d.decodeHalves(halves)
}

func (d *pairDecoder) decodeHalves(halves [2][]byte) (typed.Value, error) {
	for i, half := range halves {
		if half == nil {
			d.items[i] = typed.Value{Null: true}
			continue
		}
		v, err := d.halves[i].Decode(half)
		if err != nil {
			return typed.Value{}, fmt.Errorf("the %s: %w", sides[i], err)
		}
		d.items[i] = v
	}
	return typed.Value{Items: d.items[:]}, nil
}

// separatedDecoder reads one record in the encoding SEPARATED, whose payload is only the value.
type separatedDecoder struct {
	*pairDecoder
	key []byte
}

func (d separatedDecoder) Decode(payload []byte) (typed.Value, error) {
	return d.decodeHalves([2][]byte{d.key, payload})
}
