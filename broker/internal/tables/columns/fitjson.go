package columns

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// otherField is the field in which a decoder puts the undeclared properties of a JSON object.
const otherField = "_other"

var stringType = &typed.Type{Kind: typed.String}

// fitJSON serves the cases in which only one of the type and the column is JSON text, and an object that has changed
// between a struct and a map.
func (f *fitter) fitJSON(at place, t *typed.Type) (form, bool) {
	s, kind := t.Source, at.kind()
	isText, isObject := s.Form != typed.Plain, s.Text != nil && t.Kind != typed.List
	switch {
	case kind == typed.String && s.Text != nil && !at.says(plainTextComment):
		return form{typ: stringType, convert: s.Text}, true
	case !s.JSONSchema:
	case at.typ == nil && isText:
		return form{typ: t, doc: jsonTextComment}, true
	case at.typ == nil && t.Kind == typed.String:
		return form{typ: t, doc: plainTextComment}, true
	case kind == typed.String && !isText && t.Kind < typed.Struct && at.says(jsonTextComment):
		return form{typ: stringType, convert: func(v typed.Value) (typed.Value, error) { return scalarText(t, v) }}, true
	case isText && (!at.accepts(t) || at.says(plainTextComment)):
		return f.parser(at)
	case isObject && kind != t.Kind && (kind == typed.Struct || kind == typed.Map):
		r, ok := f.parser(at)
		return r.after(s.Text), ok
	}
	return form{}, false
}

func scalarText(t *typed.Type, v typed.Value) (typed.Value, error) {
	switch t.Kind {
	case typed.Bool:
		return jsonText(v.Int != 0)
	case typed.Long:
		return jsonText(v.Int)
	case typed.Double:
		if v.Bytes != nil {
			return v, nil
		}
		return jsonText(v.Float)
	}
	return jsonText(string(v.Bytes))
}

func jsonText(value any) (typed.Value, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(value)
	return typed.Value{Bytes: bytes.TrimSpace(b.Bytes())}, err
}

func textValue(text json.RawMessage) typed.Value {
	return typed.Value{Null: text == nil || string(text) == "null", Bytes: text}
}

// unmarshal reads JSON text that is meant for the column.
func (p place) unmarshal(v typed.Value, into any) error {
	if json.Unmarshal(v.Bytes, into) != nil {
		return p.cannotHold("the JSON value %.60s", v.Bytes)
	}
	return nil
}

// parser returns the type of an existing column, and the conversion of JSON text to it. It returns false for a column
// that JSON does not describe without its schema.
func (f *fitter) parser(at place) (form, bool) {
	if len(at.path) > MaxDepth || !Writable(at.typ) || at.says(microsComment) {
		return form{}, false
	}
	switch t := at.typ.(type) {
	case *iceberg.StructType:
		return f.structParser(at)
	case *iceberg.ListType:
		return f.listParser(at)
	case *iceberg.MapType:
		r, ok := f.mapParser(at)
		return r, ok && t.KeyType.Equals(iceberg.PrimitiveTypes.String)
	}
	kind := at.kind()
	known := []typed.Kind{typed.Bool, typed.Long, typed.Double, typed.String, typed.Date, typed.TimestampTZ}
	convert := func(v typed.Value) (typed.Value, error) { return parseScalar(at, kind, v) }
	return form{typ: &typed.Type{Kind: kind}, convert: convert}, slices.Contains(known, kind)
}

func parseScalar(at place, kind typed.Kind, text typed.Value) (v typed.Value, err error) {
	switch kind {
	case typed.Bool:
		var b bool
		err = at.unmarshal(text, &b)
		if b {
			v.Int = 1
		}
		return v, err
	case typed.Long:
		err = at.unmarshal(text, &v.Int)
		return v, err
	case typed.Double:
		err = at.unmarshal(text, &v.Float)
		return v, err
	}
	var s string
	err = at.unmarshal(text, &s)
	holdsJSON := at.says(jsonTextComment) || err != nil && !at.says(plainTextComment)
	if kind == typed.String && holdsJSON {
		return text, nil
	}
	if kind == typed.String || err != nil {
		return typed.Value{Bytes: []byte(s)}, err
	}
	n, ok := parseTemporal(kind, s)
	if !ok || !InRange(kind, n) {
		return v, at.cannotHold("the JSON value %.60s", text.Bytes)
	}
	return typed.Value{Int: n}, nil
}

func (f *fitter) listParser(at place) (form, bool) {
	element, ok := f.parser(at.element())
	t := &typed.Type{Kind: typed.List, Element: element.typ}
	return form{typ: t, convert: func(v typed.Value) (typed.Value, error) {
		var texts []json.RawMessage
		if err := at.unmarshal(v, &texts); err != nil {
			return v, err
		}
		items, err := f.nulls(len(texts))
		for i := 0; i < len(items) && err == nil; i++ {
			items[i], err = element.convert.apply(textValue(texts[i]))
		}
		return typed.Value{Items: items}, err
	}}, ok
}

func (f *fitter) mapParser(at place) (form, bool) {
	element, ok := f.parser(at.element())
	t := &typed.Type{Kind: typed.Map, Key: stringType, Element: element.typ}
	return form{typ: t, convert: func(v typed.Value) (typed.Value, error) {
		var texts map[string]json.RawMessage
		if err := at.unmarshal(v, &texts); err != nil {
			return v, err
		}
		keys := slices.Sorted(maps.Keys(texts))
		items, err := f.nulls(2 * len(keys))
		for i := 0; i < len(keys) && err == nil; i++ {
			items[2*i] = typed.Value{Bytes: []byte(keys[i])}
			items[2*i+1], err = element.convert.apply(textValue(texts[keys[i]]))
		}
		return typed.Value{Items: items}, err
	}}, ok
}

// structParser puts the properties that have no column into otherField.
func (f *fitter) structParser(at place) (form, bool) {
	s := at.siblings()
	var indexes []int
	for i, column := range s.fields {
		if column.Name != otherField {
			indexes = append(indexes, i)
		}
	}
	declared := f.properties(at, s, indexes, false)
	other := member{form: form{typ: stringType, doc: jsonTextComment}, name: otherField, from: len(declared)}
	return f.join(append(declared, other)).after(f.splitter(at, declared)), true
}

// undeclared copies properties that a schema does not declare to the columns that other schemas have given them.
func (f *fitter) undeclared(at place, s *siblings, unused []int) (form, bool) {
	members := f.properties(at, s, unused, true)
	return f.join(members).after(f.splitter(at, members)), len(members) > 0
}

func (f *fitter) properties(at place, s *siblings, indexes []int, extra bool) (members []member) {
	for _, index := range indexes {
		name, named := s.fieldOf(index)
		column := at.field(s.fields[index])
		if r, ok := f.parser(column); ok && named {
			members = append(members, member{form: r, name: name, from: len(members), extra: extra, earlier: column.path})
		}
	}
	return members
}

// splitter turns the text of an object into the text of each member, followed by that of the other properties.
func (f *fitter) splitter(at place, members []member) converter {
	return func(v typed.Value) (typed.Value, error) {
		var texts map[string]json.RawMessage
		if err := at.unmarshal(v, &texts); err != nil {
			return v, err
		}
		items, err := f.nulls(len(members) + 1)
		if err != nil {
			return v, err
		}
		for i, m := range members {
			items[i] = textValue(texts[m.name])
			delete(texts, m.name)
		}
		if len(texts) > 0 {
			items[len(members)], err = jsonText(texts)
		}
		return typed.Value{Items: items}, err
	}
}
