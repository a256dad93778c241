package jsonschema

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"sync"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// AnnotatedDecoder returns a Decoder whose types have a Source. The Int of a nested value or of JSON text is its index
// in the inputs.
func (s *Schema) AnnotatedDecoder(_ []int) (typed.Decoder, error) {
	p, root, err := s.plan()
	if err != nil {
		return nil, err
	}
	d := &valueDecoder{schema: s, root: root}
	d.annotate(p, root)
	return d, nil
}

type converter = func(typed.Value) (typed.Value, error)

func (d *valueDecoder) annotate(p *planner, c *column) {
	s, parts := &typed.Source{JSONSchema: true}, c.parts
	c.typ.Source, c.located = s, c.isText || len(c.children) > 0
	for _, part := range parts {
		// Confluent's converter writes the name of a Kafka Connect schema as the title.
		if title, ok := p.sources.keyword(part, "title").(string); ok && s.Logical == "" {
			s.Logical = title
			s.Parameters = format.ConnectParameters(p.sources.keyword(part, "connect.parameters"))
		}
		if c.typ.Kind == typed.String && p.sources.keyword(part, "connect.type") == "bytes" {
			s.Logical = typed.JSONBytes
		}
	}
	c.hasDecimal = c.typ.Kind == typed.Double && s.Logical == typed.ConnectDecimal
	for _, child := range c.children {
		d.annotate(p, child)
		c.hasDecimal = c.hasDecimal || child.hasDecimal
	}
	if len(c.typ.Fields) > len(c.children) {
		c.typ.Fields[len(c.children)].Type.Source = &typed.Source{JSONSchema: true, Form: typed.Undeclared}
	}
	switch {
	case c.typ.Kind == typed.Date:
		c.typ.Kind, s.Logical = typed.String, typed.JSONDate
	case c.typ.Kind == typed.TimestampTZ:
		c.typ.Kind, s.Logical = typed.String, typed.JSONDateTime
	case c.isText:
		s.Form = p.formOfText(parts)
		s.Expand = sync.OnceValues(func() (*typed.Type, converter) { return d.expand(p, c) })
	case c.located:
		s.Text = func(v typed.Value) (typed.Value, error) { return d.text(d.inputs[v.Int]) }
	}
}

func (p *planner) formOfText(parts []*lib.Schema) typed.Form {
	switch {
	case slices.ContainsFunc(parts, func(s *lib.Schema) bool { return p.kinds.of(s)&^nulls == 0 }):
		return typed.AlwaysNull
	case slices.ContainsFunc(parts, hasProperties) || !p.isClosed(parts):
		return typed.JSONText
	case slices.ContainsFunc(parts, func(s *lib.Schema) bool { return p.kinds.of(s)&^nulls == objects }):
		return typed.Empty
	}
	return typed.JSONText
}

// expand plans a value as if no value of its cycle were around it.
func (d *valueDecoder) expand(p *planner, c *column) (*typed.Type, converter) {
	expanded := p.column(c.parts, c.level)
	if p.types.Full() || p.steps > maxPlanSteps || expanded.isText {
		return nil, nil
	}
	d.annotate(p, expanded)
	return expanded.typ, func(v typed.Value) (typed.Value, error) { return d.value(expanded, d.inputs[v.Int]) }
}

// withNumericDecimals replaces decimals in base64 with numbers, in place. Confluent's converter declares a decimal as a
// number, but by default writes its unscaled value in base64, which would not be valid.
func withNumericDecimals(c *column, given any) any {
	if !c.hasDecimal {
		return given
	}
	switch given := given.(type) {
	case string:
		if c.typ.Kind == typed.Double {
			return numericDecimal(given, c.typ.Source.Parameters[typed.ScaleParameter])
		}
	case []any:
		for i := 0; i < len(given) && c.typ.Kind == typed.List; i++ {
			given[i] = withNumericDecimals(c.children[0], given[i])
		}
	case map[string]any:
		replaceProperties(c, given)
	}
	return given
}

func replaceProperties(c *column, given map[string]any) {
	switch c.typ.Kind {
	case typed.Map:
		for name, value := range given {
			given[name] = withNumericDecimals(c.children[0], value)
		}
	case typed.Struct:
		for i, child := range c.children {
			if value, ok := given[c.typ.Fields[i].Name]; ok {
				given[c.typ.Fields[i].Name] = withNumericDecimals(child, value)
			}
		}
	}
}

// numericDecimal returns the text itself if it is no decimal.
func numericDecimal(text, scaleText string) any {
	// Debezium gives a negative scale of PostgreSQL as one up to 2,047, and pads the values with zeros.
	const maxBytes, maxScale, maxPaddedScale = 1280, 1000, 2047
	scale, err := strconv.Atoi(scaleText)
	if err != nil || scale < -maxScale || scale > maxPaddedScale {
		return text
	}
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(b) == 0 || len(b) > maxBytes {
		return text
	}
	n := new(big.Int).SetBytes(b)
	if int8(b[0]) < 0 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	if scale <= maxScale {
		return json.Number(fmt.Sprintf("%de%d", n, -scale))
	}
	whole, padded := strings.CutSuffix(n.String(), strings.Repeat("0", scale))
	if !padded && n.Sign() != 0 {
		return text
	}
	return json.Number(whole)
}
