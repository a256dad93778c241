package protobuf

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Decoder returns a decoder of an encoded message. It skips unknown fields and extensions.
func (s *Schema) Decoder(indexes []int) (typed.Decoder, error) {
	_, d, err := s.newDecoder(indexes)
	if err != nil {
		return nil, err
	}
	return d, nil
}

func (s *Schema) newDecoder(indexes []int) (*planner, *valueDecoder, error) {
	m, err := s.message(indexes)
	if err != nil {
		return nil, nil, err
	}
	p, root, err := plan(m)
	if err != nil {
		return nil, nil, err
	}
	types := anyResolver{Resolver: linker.ResolverFromFile(s.file)}
	return p, &valueDecoder{root: root, layout: s.layouts[m.FullName()], types: types}, nil
}

// valueDecoder validates a payload first, so its other methods rely on valid framing and wire types.
type valueDecoder struct {
	root   *column
	layout *layout
	types  anyResolver
	arena  format.Arena
	inputs format.Inputs[[]byte]
	// skipped is set if the payload has an unknown field.
	skipped bool
}

func (d *valueDecoder) Type() *typed.Type { return d.root.typ }

func (d *valueDecoder) Decode(payload []byte) (typed.Value, error) {
	if err := d.layout.validate(payload, 0); err != nil {
		return typed.Value{}, err
	}
	d.arena.Reset(len(payload))
	d.inputs.Reset()
	d.types.left = maxAnyBytes / (len(payload) + 1)
	d.skipped = false
	v, err := d.value(d.root, 0, payload)
	if d.skipped && d.root.located && d.root.reading == readStruct {
		v.Bytes = payload
	}
	return v, err
}

// encoded is one value on the wire. A number has bits, and anything else has content.
type encoded struct {
	wire    protowire.Type
	bits    uint64
	content []byte
}

func nextField(b []byte) (number protowire.Number, e encoded, rest []byte) {
	number, wire, n := protowire.ConsumeTag(b)
	e, rest = nextValue(number, wire, b[n:])
	return number, e, rest
}

func nextValue(number protowire.Number, wire protowire.Type, b []byte) (e encoded, rest []byte) {
	e.wire = wire
	n := 0
	switch wire {
	case protowire.VarintType:
		e.bits, n = protowire.ConsumeVarint(b)
	case protowire.Fixed32Type:
		e.bits, n = uint64(binary.LittleEndian.Uint32(b)), 4
	case protowire.Fixed64Type:
		e.bits, n = binary.LittleEndian.Uint64(b), 8
	case protowire.BytesType:
		e.content, n = protowire.ConsumeBytes(b)
	case protowire.StartGroupType:
		e.content, n = protowire.ConsumeGroup(number, b)
	}
	return e, b[n:]
}

func (d *valueDecoder) value(c *column, bits uint64, content []byte) (v typed.Value, err error) {
	if c.reading == readScalar {
		return d.scalar(c, bits, content)
	}
	v, err = d.message(c, content)
	if c.located {
		v.Int = d.inputs.Add(content)
	}
	return v, err
}

func (d *valueDecoder) message(c *column, content []byte) (v typed.Value, err error) {
	if c.reading == readJSON {
		return d.json(c.message, content)
	}
	items, err := d.arena.Values(len(c.members))
	if err != nil {
		return v, err
	}
	if err := d.fields(c, content, items); err != nil {
		return v, err
	}
	switch c.reading {
	case readWrapper:
		return items[0], nil
	case readTimestamp:
		v, err = timestamp(items[0].Int, items[1].Int)
		if c.typ.Source != nil {
			v.Float = float64(items[1].Int % 1e3)
		}
		return v, err
	case readAny:
		return d.anyValue(c.message, content, string(items[0].Bytes), items[1].Bytes)
	}
	return typed.Value{Items: items}, nil
}

// fields decodes a message into zero values, one for each member.
func (d *valueDecoder) fields(c *column, b []byte, items []typed.Value) error {
	hasRepeated, err := d.gather(c, b, items)
	if err != nil {
		return err
	}
	for i := range c.members {
		switch m, v := &c.members[i], &items[i]; {
		case m.width > 0:
			v.Items, err = d.arena.Values(m.width * int(min(v.Int, format.MaxValues+1)))
			*v = typed.Value{Items: v.Items[:0]}
		case !v.Null || !m.nullable:
			*v, err = d.value(m.column, uint64(v.Int), v.Bytes)
		}
		if err != nil {
			return format.InField(c.members[i].name, err)
		}
	}
	if hasRepeated {
		return d.repeated(c, b, items)
	}
	return nil
}

// gather applies the rules for a field that occurs more than once: the last scalar and the last member of a oneof win,
// and messages are merged, which is the same as joining their encodings. It leaves the bits and the content of a
// singular field in Int and Bytes, and the number of a repeated field's values in Int.
func (d *valueDecoder) gather(c *column, b []byte, items []typed.Value) (hasRepeated bool, _ error) {
	chosen, err := d.arena.Values(c.oneofs) // Int is 1 more than the index of the member
	if err != nil {
		return false, err
	}
	for i := range items {
		items[i].Null = true
	}
	for len(b) > 0 {
		number, e, rest := nextField(b)
		b = rest
		i, known := c.byNumber[number]
		if !known {
			d.skipped = true
			continue
		}
		m, v := &c.members[i], &items[i]
		if m.oneof >= 0 {
			if earlier := int(chosen[m.oneof].Int) - 1; earlier >= 0 && earlier != i {
				items[earlier] = typed.Value{Null: true}
			}
			chosen[m.oneof].Int = int64(i + 1)
		}
		switch {
		case m.width > 0:
			v.Int += int64(m.count(e))
			hasRepeated = true
		case m.message != nil && !v.Null:
			v.Bytes = append(v.Bytes, e.content...)
		default: // without spare capacity, appending does not write to the payload
			*v = typed.Value{Int: int64(e.bits), Bytes: slices.Clip(e.content)}
		}
	}
	return hasRepeated, nil
}

// count returns how many values one occurrence of a repeated field has. Only packed ones differ from 1.
func (m *member) count(e encoded) (n int) {
	switch m.wire {
	case e.wire:
		return 1
	case protowire.Fixed32Type:
		return len(e.content) / 4
	case protowire.Fixed64Type:
		return len(e.content) / 8
	}
	for _, c := range e.content {
		if c < 0x80 {
			n++
		}
	}
	return n
}

// repeated fills the lists and maps of a message, whose items have the capacity that they need.
func (d *valueDecoder) repeated(c *column, b []byte, items []typed.Value) error {
	for len(b) > 0 {
		number, e, rest := nextField(b)
		b = rest
		i, known := c.byNumber[number]
		if !known || c.members[i].width == 0 {
			continue
		}
		if err := d.add(&c.members[i], e, &items[i]); err != nil {
			return format.InField(c.members[i].name, err)
		}
	}
	for i := range c.members {
		if c.members[i].width == 2 {
			items[i].Items = d.arena.DistinctKeys(items[i].Items)
		}
	}
	return nil
}

func (d *valueDecoder) add(m *member, e encoded, v *typed.Value) (err error) {
	if e.wire != m.wire {
		for packed := e.content; len(packed) > 0 && err == nil; {
			e, packed = nextValue(0, m.wire, packed)
			err = d.add(m, e, v)
		}
		return err
	}
	next := len(v.Items)
	v.Items = v.Items[:next+m.width]
	if m.width == 2 {
		return d.fields(m.column, e.content, v.Items[next:])
	}
	v.Items[next], err = d.value(m.column, e.bits, e.content)
	return err
}

func (d *valueDecoder) scalar(c *column, bits uint64, content []byte) (v typed.Value, err error) {
	switch c.kind {
	case protoreflect.BoolKind:
		v.Int = int64(min(bits, 1))
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
		v.Int = int64(int32(bits))
	case protoreflect.Sint32Kind:
		v.Int = protowire.DecodeZigZag(bits & math.MaxUint32)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		v.Int = int64(uint32(bits))
	case protoreflect.Int64Kind, protoreflect.Sfixed64Kind:
		v.Int = int64(bits)
	case protoreflect.Sint64Kind:
		v.Int = protowire.DecodeZigZag(bits)
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		v.Bytes, err = d.arena.Copy(binary.BigEndian.AppendUint64(make([]byte, 1, 9), bits))
	case protoreflect.FloatKind:
		v.Float = float64(math.Float32frombits(uint32(bits)))
	case protoreflect.DoubleKind:
		v.Float = math.Float64frombits(bits)
	case protoreflect.EnumKind:
		v.Bytes, err = d.symbol(c, int32(bits))
	default:
		v.Bytes = content
		if c.kind == protoreflect.StringKind && !utf8.Valid(content) { // validation lets this pass in proto2
			err = errors.New("the string is not valid UTF-8")
		}
	}
	return v, err
}

func (d *valueDecoder) symbol(c *column, number int32) ([]byte, error) {
	if name, ok := c.symbols[number]; ok {
		return d.arena.Share(name)
	}
	return d.arena.CopyString(strconv.Itoa(int(number)))
}

// timestamp rounds down to microseconds.
func timestamp(seconds, nanos int64) (typed.Value, error) {
	if t := (timestamppb.Timestamp{Seconds: seconds, Nanos: int32(nanos)}); !t.IsValid() {
		return typed.Value{}, fmt.Errorf("a timestamp of %d seconds and %d nanoseconds is out of range", seconds, nanos)
	}
	return typed.Value{Int: seconds*1e6 + nanos/1e3}, nil
}

// json returns ProtoJSON with the names that the fields would have as columns.
func (d *valueDecoder) json(m message, content []byte) (v typed.Value, err error) {
	text, err := toJSON(m, content, protojson.MarshalOptions{Resolver: &d.types, UseProtoNames: true})
	if err != nil {
		return v, err
	}
	v.Bytes, err = d.arena.Share(text)
	return v, err
}

// anyValue keeps the bytes of a message that the schema does not define, for which ProtoJSON has no form.
func (d *valueDecoder) anyValue(m message, content []byte, url string, value []byte) (v typed.Value, err error) {
	if _, err := d.types.Resolver.FindMessageByURL(url); err == nil || len(url)+len(value) == 0 {
		return d.json(m, content)
	}
	text := append(format.AppendString([]byte(`{"@type":`), url), `,"@bytes":"`...)
	v.Bytes, err = d.arena.Share(append(base64.StdEncoding.AppendEncode(text, value), `"}`...))
	return v, err
}
