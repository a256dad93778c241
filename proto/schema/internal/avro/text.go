package avro

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// IDs are found by the fingerprint of the stored text, so every release must give a schema the same text.
// The standard attributes come first, in the order in which Avro's Java library writes them.
var (
	typeOrder = []string{"type", "name", "namespace", "doc", "fields", "symbols", "items", "values", "size", "default"}
	fieldKeys = []string{"name", "type", "doc", "default", "order", "aliases"}
)

// Normalized returns the text with custom attributes, aliases and the keys of default values sorted.
func (s *Schema) Normalized() (string, error) {
	tree, err := format.ParseJSON(s.text)
	if err != nil {
		return "", err
	}
	format.SortKeys(tree)
	return string(format.AppendJSON(nil, arrange(tree, "", true))), nil
}

// arrange gives the different spellings of a type one form. It leaves malformed parts for the parser to report.
func arrange(v any, namespace string, normalize bool) any {
	switch v := v.(type) {
	case string:
		space, name := splitName(v)
		if space == namespace && !isReserved(name) && name != "error" {
			return name
		}
	case []any:
		for i := range v {
			v[i] = arrange(v[i], namespace, normalize)
		}
	case *format.Object:
		kind, _ := v.Values["type"].(string)
		if isPrimitive(kind) && len(v.Keys) == 1 {
			return kind
		}
		if isNamed(kind) || kind == "error" {
			namespace = arrangeName(v, namespace)
		}
		for _, key := range []string{"items", "values"} {
			if child, ok := v.Values[key]; ok {
				v.Set(key, arrange(child, namespace, normalize))
			}
		}
		fields, _ := v.Values["fields"].([]any)
		for _, field := range fields {
			if f, ok := field.(*format.Object); ok && f.Values["type"] != nil {
				f.Set("type", arrange(f.Values["type"], namespace, normalize))
				arrangeKeys(f, fieldKeys, normalize)
			}
		}
		arrangeKeys(v, typeOrder, normalize)
	}
	return v
}

// arrangeName splits a full name and omits an inherited namespace. It returns the type's namespace.
func arrangeName(o *format.Object, enclosing string) string {
	name, ok := o.Values["name"].(string)
	if !ok {
		return enclosing
	}
	namespace, ok := o.Values["namespace"].(string)
	if !ok {
		namespace = enclosing
	}
	if strings.Contains(name, ".") {
		namespace, name = splitName(name)
	}
	o.Set("name", name)
	if namespace == enclosing {
		o.Delete("namespace")
	} else {
		o.Set("namespace", namespace)
	}
	return namespace
}

func arrangeKeys(o *format.Object, first []string, normalize bool) {
	rank := func(key string) int {
		if i := slices.Index(first, key); i >= 0 {
			return i
		}
		return len(first)
	}
	slices.SortStableFunc(o.Keys, func(a, b string) int { return rank(a) - rank(b) })
	if aliases, ok := o.Values["aliases"].([]any); ok && normalize {
		slices.SortFunc(aliases, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	}
}
