package recordschemas

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// keyName returns convert.Key.Name for a type of a schema. Tables store its hash, so it is the same in every release.
func keyName(s *schema.Schema, indexes []int, t *typed.Type) string {
	switch {
	case s.Type() == schema.Avro:
		return avroName(s)
	case len(indexes) == 0:
		return s.Name()
	case len(indexes) == 1:
		return s.Messages()[indexes[0]]
	}
	return s.Messages()[indexes[0]] + " " + localName(t)
}

// avroName returns the full names of a type or of a union's branches. Primitives have none.
func avroName(s *schema.Schema) string {
	text, err := s.Resolved()
	var tree any
	if err == nil {
		err = json.Unmarshal([]byte(text), &tree)
	}
	if err != nil {
		return s.Name()
	}
	branches, isUnion := tree.([]any)
	if !isUnion {
		branches = []any{tree}
	}
	var names []string
	for _, branch := range branches {
		object, _ := branch.(map[string]any)
		name, _ := object["name"].(string)
		namespace, _ := object["namespace"].(string)
		switch {
		case name == "":
		case namespace == "" || strings.Contains(name, "."):
			names = append(names, name)
		default:
			names = append(names, namespace+"."+name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// localName returns the name of a record or a message without its namespace.
func localName(t *typed.Type) string {
	switch {
	case t.Source == nil || t.Kind != typed.Struct:
		return ""
	case len(t.Source.Branch) > 0:
		return t.Source.Branch[0]
	}
	return t.Source.Logical
}
