package jsonschema

import (
	"cmp"
	"encoding/json"
	"math/big"
	"slices"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// term is one constraint of a schema. A schema with several, such as a type and an enum, is the allOf of its terms.
type term struct {
	*lib.Schema
	// kind is a JSON type, a keyword (enum, not, if, allOf, anyOf, oneOf), or that of anything or nothing.
	kind   string
	parts  []*term  // of allOf, anyOf and oneOf; at least two
	values []string // of enum, as JSON and sorted
}

// The terms of the schemas true and false.
var (
	anything = &term{kind: "any value"}
	nothing  = &term{kind: "no value"}
)

func (t *term) isSum() bool { return t.kind == "anyOf" || t.kind == "oneOf" }

func (t *term) path() string { return strings.TrimPrefix(t.Location, baseURL) }

// terms holds the term of each schema seen so far.
type terms map[*lib.Schema]*term

// of returns the term of a keyword's value: a schema, a bool, or nil if the keyword is absent.
func (ts terms) of(keyword any) *term {
	s, _ := keyword.(*lib.Schema)
	switch {
	case keyword == false || s != nil && s.Bool != nil && !*s.Bool:
		return nothing
	case s == nil:
		return anything
	case ts[s] == nil:
		ts[s] = ts.build(s)
	}
	return ts[s]
}

func (ts terms) each(list []*lib.Schema) (out []*term) {
	for _, s := range list {
		out = append(out, ts.of(s))
	}
	return out
}

func (ts terms) build(s *lib.Schema) *term {
	if s.Ref != nil && s.DraftVersion < 2019 {
		return ts.of(s.Ref)
	}
	parts := append(typeTerms(s), ts.each(schemas(s.Ref, s.RecursiveRef, s.AllOf))...)
	parts = append(parts, combine(s, "anyOf", ts.each(s.AnyOf)), combine(s, "oneOf", ts.each(s.OneOf)))
	if s.DynamicRef != nil {
		parts = append(parts, ts.of(s.DynamicRef.Ref))
	}
	if s.Enum != nil {
		parts = append(parts, enumTerm(s, s.Enum.Values...))
	}
	if s.Const != nil {
		parts = append(parts, enumTerm(s, *s.Const))
	}
	if s.Not != nil {
		parts = append(parts, &term{Schema: s, kind: "not"})
	}
	if s.If != nil {
		parts = append(parts, &term{Schema: s, kind: "if"})
	}
	return combine(s, "allOf", slices.DeleteFunc(parts, func(t *term) bool { return t == anything }))
}

func combine(s *lib.Schema, kind string, parts []*term) *term {
	switch len(parts) {
	case 0:
		return anything
	case 1:
		return parts[0]
	}
	return &term{Schema: s, kind: kind, parts: parts}
}

// typeTerms returns the terms for "type". As in Confluent's registry, the other keywords imply a missing type.
func typeTerms(s *lib.Schema) (out []*term) {
	add := func(kind string, present bool) {
		if present {
			out = append(out, &term{Schema: s, kind: kind})
		}
	}
	if s.Types != nil {
		for _, kind := range s.Types.ToStrings() {
			add(kind, true)
		}
		return []*term{combine(s, "anyOf", out)}
	}
	add("string", cmp.Or(s.MinLength, s.MaxLength) != nil || s.Pattern != nil)
	add("number", cmp.Or(s.Minimum, s.Maximum, s.ExclusiveMinimum, s.ExclusiveMaximum, s.MultipleOf) != nil)
	add("array", cmp.Or(s.MinItems, s.MaxItems) != nil || s.UniqueItems ||
		len(schemas(s.Items, s.PrefixItems, s.Items2020, s.Contains, s.UnevaluatedItems)) > 0)
	add("object", cmp.Or(s.MinProperties, s.MaxProperties) != nil || s.AdditionalProperties != nil ||
		s.Properties != nil || s.PatternProperties != nil || s.Required != nil || s.UnevaluatedProperties != nil ||
		s.Dependencies != nil || s.DependentRequired != nil || s.DependentSchemas != nil)
	return out
}

func enumTerm(s *lib.Schema, values ...any) *term {
	t := &term{Schema: s, kind: "enum"}
	for _, v := range values {
		t.values = append(t.values, valueKey(v))
	}
	slices.Sort(t.values)
	return t
}

// valueKey returns a value as JSON, with one spelling for each integer.
func valueKey(v any) string {
	if n, ok := v.(json.Number); ok {
		if r, ok := new(big.Rat).SetString(n.String()); ok && r.IsInt() {
			return r.RatString()
		}
	}
	text, _ := json.Marshal(v) // v was decoded from JSON
	return string(text)
}
