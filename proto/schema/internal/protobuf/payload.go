package protobuf

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// layout holds what validation needs of a message. Descriptors are too slow to consult for every field of a payload.
type layout struct {
	fields   map[protowire.Number]*slot
	required []string
}

type slot struct {
	name           string
	wire           protowire.Type
	repeated, utf8 bool
	required       int // index in layout.required, or -1
	message        *layout
}

type layouts map[protoreflect.FullName]*layout

func (ls layouts) addAll(messages protoreflect.MessageDescriptors) {
	for _, m := range all(messages) {
		ls.add(m)
		ls.addAll(m.Messages())
	}
}

func (ls layouts) add(m message) *layout {
	if l := ls[m.FullName()]; l != nil {
		return l
	}
	l := &layout{fields: map[protowire.Number]*slot{}}
	ls[m.FullName()] = l
	for _, f := range all(m.Fields()) {
		s := &slot{name: string(f.Name()), wire: wireType(f.Kind()), repeated: f.IsList(), required: -1,
			utf8: f.Kind() == protoreflect.StringKind && f.Syntax() != protoreflect.Proto2}
		if f.Cardinality() == protoreflect.Required {
			s.required, l.required = len(l.required), append(l.required, s.name)
		}
		if f.Message() != nil {
			s.message = ls.add(f.Message())
		}
		l.fields[f.Number()] = s
	}
	return l
}

func wireType(k protoreflect.Kind) protowire.Type {
	switch k {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}

var errTruncated = errors.New("truncated or invalid value")

func (l *layout) validate(b []byte, depth int) error {
	if depth >= format.MaxDepth {
		return format.ErrTooDeep
	}
	present := make([]bool, len(l.required))
	for len(b) > 0 {
		number, wire, n := protowire.ConsumeTag(b)
		if n < 0 || number > protowire.MaxValidNumber {
			return errors.New("truncated or invalid field tag")
		}
		b = b[n:]
		s := l.fields[number]
		switch n = protowire.ConsumeFieldValue(number, wire, b); {
		case n < 0 && s == nil:
			return format.InField(fmt.Sprint(number), errTruncated)
		case n < 0:
			return format.InField(s.name, errTruncated)
		case s != nil:
			if err := s.validate(number, wire, b[:n], depth); err != nil {
				return format.InField(s.name, err)
			}
			if s.required >= 0 {
				present[s.required] = true
			}
		}
		b = b[n:]
	}
	for i, name := range l.required {
		if !present[i] {
			return format.InField(name, errors.New("the required field is missing"))
		}
	}
	return nil
}

// validate checks the contents of a value whose framing is valid.
func (s *slot) validate(number protowire.Number, wire protowire.Type, b []byte, depth int) error {
	switch wire {
	case protowire.BytesType:
		b, _ = protowire.ConsumeBytes(b)
	case protowire.StartGroupType:
		b, _ = protowire.ConsumeGroup(number, b)
	}
	switch packed := wire == protowire.BytesType && s.wire != wire && s.repeated && s.message == nil; {
	case packed:
		for len(b) > 0 {
			n := protowire.ConsumeFieldValue(number, s.wire, b)
			if n < 0 {
				return errTruncated
			}
			b = b[n:]
		}
	case wire != s.wire:
		return fmt.Errorf("wire type is %d, expected %d", wire, s.wire)
	case s.message != nil:
		return s.message.validate(b, depth+1)
	case s.utf8 && !utf8.Valid(b):
		return errors.New("the string is not valid UTF-8")
	}
	return nil
}

func (s *Schema) message(indexes []int) (m message, err error) {
	if len(indexes) == 0 {
		indexes = []int{0}
	}
	messages := s.file.Messages()
	for _, i := range indexes {
		if i < 0 || i >= messages.Len() {
			return nil, fmt.Errorf("the schema has no message at index %d", i)
		}
		m = messages.Get(i)
		messages = m.Messages()
	}
	return m, nil
}

// Validate checks an encoded message. Unknown fields pass, but a known field must have its declared wire type.
func (s *Schema) Validate(payload []byte, indexes []int) error {
	m, err := s.message(indexes)
	if err != nil {
		return err
	}
	return s.layouts[m.FullName()].validate(payload, 0)
}

// maxAnyBytes limits a payload's size times its number of google.protobuf.Any values. Each level of nested values is
// copied during conversion, and the decoder's recursion limit does not span them.
const maxAnyBytes = 256 << 20

// anyResolver resolves a limited number of google.protobuf.Any values.
type anyResolver struct {
	linker.Resolver
	left int
}

func (r *anyResolver) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if r.left--; r.left < 0 {
		return nil, format.ErrTooComplex
	}
	return r.Resolver.FindMessageByURL(url)
}

// ToJSON converts an encoded message to ProtoJSON.
func (s *Schema) ToJSON(payload []byte, indexes []int) ([]byte, error) {
	m, err := s.message(indexes)
	if err != nil {
		return nil, err
	}
	if err := s.Validate(payload, indexes); err != nil {
		return nil, err
	}
	types := &anyResolver{linker.ResolverFromFile(s.file), maxAnyBytes / (len(payload) + 1)}
	return toJSON(m, payload, protojson.MarshalOptions{Resolver: types})
}

// toJSON converts a valid message.
func toJSON(m message, payload []byte, options protojson.MarshalOptions) ([]byte, error) {
	value := dynamicpb.NewMessage(m)
	if err := (proto.UnmarshalOptions{Resolver: options.Resolver}).Unmarshal(payload, value); err != nil {
		return nil, err
	}
	text, err := options.Marshal(value)
	if err != nil {
		return nil, err
	}
	if len(text) > format.MaxJSONBytes {
		return nil, format.ErrJSONTooLarge
	}
	var compact bytes.Buffer
	err = json.Compact(&compact, text)
	return compact.Bytes(), err
}

// FromJSON converts ProtoJSON to an encoded message.
func (s *Schema) FromJSON(text []byte, indexes []int) ([]byte, error) {
	m, err := s.message(indexes)
	if err != nil {
		return nil, err
	}
	if err := format.CheckJSON(text); err != nil {
		return nil, err
	}
	value, types := dynamicpb.NewMessage(m), linker.ResolverFromFile(s.file)
	if err := (protojson.UnmarshalOptions{Resolver: types}).Unmarshal(text, value); err != nil {
		return nil, err
	}
	payload, err := proto.MarshalOptions{Deterministic: true}.Marshal(value)
	if err != nil {
		return nil, err
	}
	return payload, s.Validate(payload, indexes)
}
