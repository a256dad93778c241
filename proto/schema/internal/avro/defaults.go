package avro

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// defaultKey is the custom attribute that carries a field's default through the parser, as JSON text. The parser would
// expand a default without limit, and each level of nested records can double its size.
const defaultKey = "flotilla.default"

// forParser returns a schema with the defaults of its fields moved to defaultKey.
func forParser(text string) (string, error) {
	tree, err := format.ParseJSON(text)
	if err != nil {
		return "", err
	}
	if hasLongName(tree) {
		return "", fmt.Errorf("a name or namespace is longer than %d bytes", maxNameBytes)
	}
	hideDefaults(tree, false)
	return string(format.AppendJSON(nil, tree)), nil
}

func hideDefaults(v any, isField bool) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			hideDefaults(item, isField)
		}
	case *format.Object:
		v.Delete(defaultKey)
		if value, ok := v.Values["default"]; ok && isField {
			v.Delete("default")
			v.Set(defaultKey, string(format.AppendJSON(nil, value)))
		}
		for key, item := range v.Values {
			hideDefaults(item, key == "fields")
		}
	}
}

// loadDefaults reads the defaults of all records, and then drops those that are not values of their fields' types.
// Confluent's registry accepts such defaults, so existing schemas have them.
func (known names) loadDefaults() (err error) {
	for _, n := range known {
		n.defaults = map[int]any{}
		for i := range n.children {
			if text, ok := n.def.Fields[i].Props[defaultKey].(string); ok {
				if n.defaults[i], err = format.ParseJSON(text); err != nil {
					return err
				}
			}
		}
	}
	e := encoder{steps: format.MaxBytes}
	for _, name := range slices.Sorted(maps.Keys(known)) {
		n := known[name]
		for _, i := range slices.Sorted(maps.Keys(n.defaults)) {
			if err := e.defaultValue(n, i, 0); errors.Is(err, format.ErrTooComplex) || errors.Is(err, format.ErrTooDeep) {
				return fmt.Errorf("default of %s.%s: %w", name, n.def.Fields[i].Name, err)
			} else if err != nil {
				delete(n.defaults, i)
			}
		}
	}
	return nil
}
