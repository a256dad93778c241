package jsonschema

import (
	"encoding/json"
	"regexp"
	"slices"
)

var knownDraft = regexp.MustCompile(
	`^https?://json-schema\.org/(draft-0[467]/|draft/2019-09/|draft/2020-12/)?schema#?$`)

// tolerate removes from a decoded schema what a metaschema forbids although it has no effect: a repeated element of
// a list, an empty list of required properties, and a comment or examples of the wrong type. It also removes an unknown
// $schema, so that the default draft applies. Confluent's registry accepts all of these.
func (l *loader) tolerate(schema any) {
	if list, ok := schema.([]any); ok {
		for _, item := range list {
			l.tolerate(item)
		}
	}
	o, _ := schema.(map[string]any)
	for key, v := range o {
		list, isList := v.([]any)
		switch key {
		case "required", "enum", "type":
			if isList {
				o[key] = distinct(list)
			}
			if isList && len(list) == 0 && key == "required" {
				delete(o, key)
			}
		case "$schema":
			if draft, ok := v.(string); ok && !knownDraft.MatchString(draft) && l.find(draft) == "" {
				delete(o, key)
			}
		case "$comment":
			delete(o, key)
		case "examples":
			if !isList {
				delete(o, key)
			}
		case "properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas":
			named, _ := v.(map[string]any)
			for _, item := range named {
				l.tolerate(item)
			}
		case "items", "prefixItems", "additionalItems", "additionalProperties", "contains", "propertyNames",
			"allOf", "anyOf", "oneOf", "not", "if", "then", "else", "unevaluatedItems", "unevaluatedProperties":
			l.tolerate(v)
		}
	}
}

func distinct(list []any) []any {
	seen := map[string]bool{}
	return slices.DeleteFunc(list, func(item any) bool {
		text, _ := json.Marshal(item) // what was decoded can be encoded
		repeated := seen[string(text)]
		seen[string(text)] = true
		return repeated
	})
}
