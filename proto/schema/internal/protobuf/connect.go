package protobuf

import (
	"encoding/base64"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// AsConnectWrote corrects a value that Protobuf's JSON mapping has read from the text of Kafka Connect's JsonConverter.
// That mapping takes null for zero, and a decimal whose base64 has only digits for that number.
func AsConnectWrote(t *typed.Type, v typed.Value, text []byte) (typed.Value, error) {
	given, err := format.ParseJSON(string(text))
	if err == nil {
		err = correct(t, &v, given)
	}
	return v, err
}

func correct(t *typed.Type, v *typed.Value, given any) error {
	switch given := given.(type) {
	case nil:
		*v = typed.Value{Null: true}
	case string:
		return checkQuoted(t.Kind, given)
	case []any:
		for i := 0; t.Kind == typed.List && i < min(len(given), len(v.Items)); i++ {
			if err := correct(t.Element, &v.Items[i], given[i]); err != nil {
				return err
			}
		}
	case *format.Object:
		return correctFields(t, v, given)
	}
	return nil
}

func correctFields(t *typed.Type, v *typed.Value, given *format.Object) error {
	if v.Null {
		return nil
	}
	var absent []int
	for i, f := range t.Fields {
		member, present := given.Values[f.Name]
		if !present {
			member, present = given.Values[jsonName(f.Name)]
		}
		if !present {
			absent = append(absent, i)
		} else if err := correct(f.Type, &v.Items[i], member); err != nil {
			return format.InField(f.Name, err)
		}
	}
	// A further member is that of a field with the option json_name, which only seems absent.
	if len(given.Keys)+len(absent) == len(t.Fields) {
		for _, i := range absent {
			v.Items[i] = typed.Value{Null: true}
		}
	}
	return nil
}

// jsonName is the default name of a field in JSON.
func jsonName(name string) string {
	var out []byte
	for i, c := range []byte(name) {
		isLower := 'a' <= c && c <= 'z'
		if isLower && i > 0 && name[i-1] == '_' {
			c -= 'a' - 'A'
		}
		if c != '_' {
			out = append(out, c)
		}
	}
	return string(out)
}

func checkQuoted(kind typed.Kind, text string) error {
	switch kind {
	case typed.Int, typed.Long, typed.Float, typed.Double, typed.Decimal:
		if _, err := base64.StdEncoding.DecodeString(text); err == nil && text != "Infinity" {
			return format.AmbiguousDecimal(text)
		}
	}
	return nil
}
