package protobuf

import (
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// AnnotatedDecoder returns a Decoder whose types have a Source. The Int of a message is its index in the inputs.
//
// Values keep what their types lack. The Float of a timestamp has the nanoseconds after its microsecond, and the Bytes
// of the outermost message have the payload if that has unknown fields.
func (s *Schema) AnnotatedDecoder(indexes []int) (typed.Decoder, error) {
	p, d, err := s.newDecoder(indexes)
	if err != nil {
		return nil, err
	}
	d.annotate(p, d.root)
	return d, nil
}

type converter = func(typed.Value) (typed.Value, error)

func (d *valueDecoder) annotate(p *planner, c *column) {
	s := &typed.Source{}
	c.typ.Source = s
	switch {
	case c.reading == readStruct:
		c.located, s.Logical = true, pathOf(c.message)
		s.Text = d.rereader(&column{reading: readJSON, message: c.message})
		for i := range c.members {
			d.annotateField(p, &c.members[i], c.message.Fields().Get(i), c.typ.Fields[i].Type)
		}
	case c.reading == readAny:
		s.Form = typed.JSONText
	case c.reading == readJSON && c.message.Fields().Len() == 0:
		s.Form = typed.Empty
	case c.reading == readJSON:
		c.located, s.Form = true, typed.JSONText
		s.Expand = sync.OnceValues(func() (*typed.Type, converter) { return d.expand(p, c) })
	}
}

func (d *valueDecoder) annotateField(p *planner, m *member, f field, typ *typed.Type) {
	value := m.column
	if f.IsMap() {
		value = m.members[1].column
	}
	d.annotate(p, value)
	if s := value.typ.Source; s.Logical == "confluent.type.Decimal" {
		s.Parameters = decimalParameters(f)
	}
	if typ.Source == nil {
		typ.Source = &typed.Source{}
	}
	typ.Source.Message, typ.Source.Number = pathOf(f.ContainingMessage()), int(f.Number())
}

// decimalParameters reads the option confluent.field_meta.
func decimalParameters(f field) map[string]string {
	const fieldMeta, params, key, value = 1088, 2, 1, 2
	options, err := proto.Marshal(f.Options())
	if err != nil {
		return nil
	}
	names := map[string]string{"precision": typed.PrecisionParameter, "scale": typed.ScaleParameter}
	parameters := map[string]string{}
	for _, meta := range contents(options, fieldMeta) {
		for _, entry := range contents(meta, params) {
			keys, values := contents(entry, key), contents(entry, value)
			if len(keys) == 1 && len(values) == 1 && names[string(keys[0])] != "" {
				parameters[names[string(keys[0])]] = string(values[0])
			}
		}
	}
	return parameters
}

// contents returns the length-delimited values of a field, as far as the encoding is valid.
func contents(b []byte, wanted protowire.Number) (found [][]byte) {
	for {
		number, wire, size := protowire.ConsumeField(b)
		if size < 0 {
			return found
		}
		if number == wanted && wire == protowire.BytesType {
			_, e, _ := nextField(b)
			found = append(found, e.content)
		}
		b = b[size:]
	}
}

// expand plans a message as if no message of its cycle were around it.
func (d *valueDecoder) expand(p *planner, c *column) (*typed.Type, converter) {
	expanded := p.message(c.message, c.level)
	if p.types.Full() || expanded.reading == readJSON {
		return nil, nil
	}
	d.annotate(p, expanded)
	return expanded.typ, d.rereader(expanded)
}

// rereader returns a function that reads a message of the current payload again, as c says.
func (d *valueDecoder) rereader(c *column) converter {
	return func(v typed.Value) (typed.Value, error) { return d.value(c, 0, d.inputs[v.Int]) }
}

// FieldNames returns the names of all fields, by message and number.
func (s *Schema) FieldNames() map[string]map[int]string {
	messages := make(map[string]map[int]string, len(s.layouts))
	for message, l := range s.layouts {
		names := make(map[int]string, len(l.fields))
		for number, f := range l.fields {
			names[int(number)] = f.name
		}
		messages[string(message)] = names
	}
	return messages
}
