package admin

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/avro"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// SchemaTypes has the admin API's name of each type, at its number in the binary protocol.
var SchemaTypes = []string{"NONE", "STRING", "JSON", "PROTOBUF", "AVRO", "BOOLEAN", "INT8", "INT16", "INT32", "INT64",
	"FLOAT", "DOUBLE", "DATE", "TIME", "TIMESTAMP", "KEY_VALUE", "INSTANT", "LOCAL_DATE", "LOCAL_TIME", "LOCAL_DATE_TIME",
	"PROTOBUF_NATIVE"}

// The types that need special treatment.
const (
	typeNone           = 0
	typeString         = 1
	typeJSON           = 2
	typeProtobuf       = 3
	typeAvro           = 4
	TypeKeyValue       = 15
	typeProtobufNative = 20
	typeAutoConsume    = 21
)

const typeProperty = stored.TypeProperty

// Schema is a schema in Pulsar's form.
type Schema struct {
	Name       string
	Type       int32
	Data       []byte
	Properties map[string]string
}

// opaque is the registered text of a schema without an Avro definition.
type opaque struct {
	Type string `json:"type"`
	Data []byte `json:"data,omitempty"`
}

func (s *Schema) absent() bool { return s == nil || s.Type == typeNone || s.Type == typeAutoConsume }

// avro reports whether Data is an Avro schema, as it also is for the types JSON and PROTOBUF.
func (s *Schema) avro() bool { return s.Type >= typeJSON && s.Type <= typeAvro }

func schemaType(name string) int32 { return int32(max(slices.Index(SchemaTypes, name), typeNone)) }

// checkBounds is the part of validate that also holds for the versions that earlier releases have stored.
func (s *Schema) checkBounds() error {
	if s.Type < 0 || int(s.Type) >= len(SchemaTypes) {
		return fmt.Errorf("%w: type %d is not supported", ErrInvalidSchema, s.Type)
	}
	if len(s.Data) > schemas.MaxSchema {
		return fmt.Errorf("%w: it exceeds %d bytes", ErrInvalidSchema, schemas.MaxSchema)
	}
	return nil
}

func (s *Schema) validate() error {
	if err := s.checkBounds(); err != nil {
		return err
	}
	if err := s.validateData(); err != nil {
		return fmt.Errorf("%w: %v", ErrInvalidSchema, err)
	}
	return nil
}

func (s *Schema) validateData() error {
	switch {
	case s.avro():
		t, err := avro.Parse(s.Data)
		if err == nil && s.Type == typeAvro && t.IsUnion() {
			return errors.New("an AVRO schema cannot be a union")
		}
		return err
	case s.Type == TypeKeyValue:
		halves, ok := s.Halves()
		if !ok {
			return errors.New("it does not consist of a key schema and a value schema")
		}
		return cmp.Or(halves[0].validateData(), halves[1].validateData())
	case s.Type == typeProtobufNative:
		if s.rootMessage() == "" {
			return errors.New("it names no root message")
		}
	case s.Type == typeString && string(s.Data) == "null": // as Python's client writes it
	case s.Type != typeNone && len(s.Data) > 0:
		return fmt.Errorf("the type %s has no definition", SchemaTypes[s.Type])
	}
	return nil
}

// sameAs returns a function that reports whether Pulsar takes a schema for the same version as s, which must have a
// valid Avro definition.
func (s *Schema) sameAs() func(*Schema) bool {
	ours, _ := avro.Parse(s.Data)
	return func(other *Schema) bool {
		if other.Type != s.Type {
			return false
		}
		theirs, err := avro.Parse(other.Data)
		return err == nil && avro.Equal(ours, theirs)
	}
}

// registered returns the registry's forms of a valid schema, the preferred one first. An Avro definition that only
// Pulsar's rules admit is stored as opaque.
func (s *Schema) registered() (forms []schemas.Schema, properties map[string]string) {
	properties = map[string]string{}
	maps.Copy(properties, s.Properties)
	properties[typeProperty] = SchemaTypes[s.Type]
	if s.avro() {
		forms = append(forms, schemas.Schema{Type: schemas.Avro, Text: string(s.Data)})
	}
	name := SchemaTypes[s.Type]
	if halves, ok := s.Halves(); ok { // primitive halves have no data to tell them apart
		name += "<" + SchemaTypes[halves[0].Type] + "," + SchemaTypes[halves[1].Type] + ">"
	}
	text, _ := json.Marshal(opaque{name, s.Data})
	return append(forms, schemas.Schema{Type: schemas.Opaque, Text: string(text)}), properties
}

// schemaOf is the inverse of registered. Schemas from other clients are AVRO, or else NONE.
func schemaOf(name string, v *schemas.Version) *Schema {
	s := &Schema{Name: name, Type: schemaType(v.Properties[typeProperty]), Properties: map[string]string{}}
	maps.Copy(s.Properties, v.Properties)
	delete(s.Properties, typeProperty)
	var o opaque
	if v.Type == schemas.Avro {
		s.Type, s.Data = cmp.Or(s.Type, typeAvro), []byte(v.Text)
	} else if v.Type == schemas.Opaque && json.Unmarshal([]byte(v.Text), &o) == nil {
		s.Data = o.Data
	}
	return s
}

// Halves returns the key's and the value's schema of a KEY_VALUE schema. In Data, each follows its length.
func (s *Schema) Halves() (halves [2]Schema, ok bool) {
	rest := s.Data
	for i, side := range []string{"key", "value"} {
		if s.Type != TypeKeyValue || len(rest) < 4 {
			return halves, false
		}
		n := max(int(int32(binary.BigEndian.Uint32(rest))), 0)
		if rest = rest[4:]; n > len(rest) {
			return halves, false
		}
		halves[i], rest = Schema{Type: schemaType(s.Properties[side+".schema.type"]), Data: rest[:n]}, rest[n:]
	}
	return halves, true
}

// reads returns ErrIncompatible unless s can read what was written with another schema.
func (s *Schema) reads(writer *Schema) error {
	switch {
	case s.Type != writer.Type:
		return fmt.Errorf("%w: %s cannot read %s", ErrIncompatible, SchemaTypes[s.Type], SchemaTypes[writer.Type])
	case s.Type == TypeKeyValue:
		ours, _ := s.Halves()
		theirs, _ := writer.Halves()
		return cmp.Or(ours[0].reads(&theirs[0]), ours[1].reads(&theirs[1]))
	case s.Type == typeProtobufNative && s.rootMessage() != writer.rootMessage():
		return fmt.Errorf("%w: the root message has changed", ErrIncompatible)
	case s.Type == typeProtobuf: // Pulsar has no checker for this type by default
	case s.avro() && !slices.Equal(s.Data, writer.Data):
		ours, err := avro.Parse(s.Data)
		theirs, err2 := avro.Parse(writer.Data)
		if err = cmp.Or(err, err2); err != nil {
			return fmt.Errorf("%w: %v", ErrInvalidSchema, err)
		}
		if err := avro.Reads(ours, theirs); err != nil {
			return fmt.Errorf("%w: %v", ErrIncompatible, err)
		}
	}
	return nil
}

func (s *Schema) rootMessage() string {
	var data struct{ RootMessageTypeName string }
	_ = json.Unmarshal(s.Data, &data)
	return data.RootMessageTypeName
}
