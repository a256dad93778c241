package columns

import (
	"encoding/base64"
	"slices"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// fitLogical gives a type the column of its meaning. It returns false if the type has no known meaning, or if the table
// already holds its values as they are encoded.
func (f *fitter) fitLogical(at place, t *typed.Type) (form, bool) {
	if t.Kind == typed.Decimal {
		return fitDecimal(at, t)
	}
	if t.Source.Form != typed.Plain || t.Source.Logical == "" || at.says(jsonTextComment) {
		return form{}, false
	}
	if r, ok := f.fitDecimalBytes(at, t); ok {
		return r, true
	}
	r, ok := logicalForm(at, t)
	switch {
	case !ok || at.typ == nil || r.typ.Kind == t.Kind:
		return r, ok
	case f.strict && (isInteger(t.Kind) || t.Kind == typed.Binary):
		return r, true
	case r.typ.Kind == typed.Time && at.kind() == typed.Long:
		return r, t.Kind != typed.Long || at.says(microsComment)
	case r.typ.Kind == typed.Binary && at.kind() == typed.Binary:
		return r, true
	}
	return r, !at.accepts(t)
}

func logicalForm(at place, t *typed.Type) (form, bool) {
	if read := decimalReader(t); read != nil {
		return decimalForm(at, decimalType(t.Source.Parameters), read), true
	}
	if t.Source.Logical != typed.JSONBytes || t.Kind != typed.String {
		return temporalForm(at, t)
	}
	return form{typ: Raw, convert: func(v typed.Value) (typed.Value, error) {
		b, err := base64.StdEncoding.AppendDecode([]byte{}, v.Bytes)
		if err != nil {
			return v, at.cannotHold("%.60q, which is not base64", v.Bytes)
		}
		return typed.Value{Bytes: b}, nil
	}}, true
}

// fieldIndex returns -1 unless t has a field with the name and one of the kinds.
func fieldIndex(t *typed.Type, name string, kinds ...typed.Kind) int {
	return slices.IndexFunc(t.Fields, func(f typed.Field) bool {
		return f.Name == name && slices.Contains(kinds, f.Type.Kind)
	})
}
