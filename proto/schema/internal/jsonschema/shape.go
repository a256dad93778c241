package jsonschema

import (
	"slices"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Shape implements format.Schema. A value for which the schema names no type is text.
func (s *Schema) Shape(field string, _ []int) (typed.Shape, bool) {
	p := planner{kinds: kindCache{}, sources: newSources(s)}
	given := []*lib.Schema{s.root}
	if field == "" {
		return p.shape(given), true
	}
	parts := p.parts(given)
	given = nil
	for _, part := range parts {
		given = append(given, schemasOfProperty(part, field)...)
	}
	return p.shape(given), len(given) > 0 || !p.isClosed(parts)
}

func schemasOfProperty(object *lib.Schema, name string) (found []*lib.Schema) {
	if declared := object.Properties[name]; declared != nil {
		found = append(found, declared)
	}
	for pattern, s := range object.PatternProperties {
		if pattern.MatchString(name) {
			found = append(found, s)
		}
	}
	if len(found) == 0 {
		return schemas(object.AdditionalProperties)
	}
	return found
}

func (p *planner) shape(given []*lib.Schema) typed.Shape {
	parts := p.parts(given)
	k := p.kindOf(parts)
	if k == 0 {
		return typed.Shape{Text: true, EmptyText: true}
	}
	return typed.Shape{
		Null: !slices.ContainsFunc(given, func(s *lib.Schema) bool { return p.kinds.of(s)&nulls == 0 }),
		Bool: k&booleans != 0, Integer: k&integers != 0, Number: k&fractions != 0, Nested: k&(arrays|objects) != 0,
		Text: k&texts != 0, EmptyText: k&texts != 0 && !slices.ContainsFunc(parts, p.refusesEmptyText),
	}
}

func (p *planner) refusesEmptyText(s *lib.Schema) bool {
	switch {
	case s.Enum != nil:
		return !slices.Contains(s.Enum.Values, "")
	case s.MinLength != nil && *s.MinLength > 0, s.Pattern != nil && !s.Pattern.MatchString(""):
		return true
	}
	return p.sources.keyword(s, "format") != nil
}
