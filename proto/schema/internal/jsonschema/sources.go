package jsonschema

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// sources finds subschemas as they are written. A compiled one lacks its format and the order of its properties.
type sources struct {
	loader    loader
	documents map[string]any // by URL
	objects   map[*lib.Schema]*format.Object
}

func newSources(s *Schema) sources {
	return sources{loader{schema: s}, map[string]any{}, map[*lib.Schema]*format.Object{}}
}

// keyword returns nil if the keyword is absent or has no effect, or if s is part of a built-in metaschema.
func (ss *sources) keyword(s *lib.Schema, name string) any {
	o, ok := ss.objects[s]
	if !ok {
		o, _ = ss.find(s.Location).(*format.Object)
		ss.objects[s] = o
	}
	if o == nil || s.Ref != nil && s.DraftVersion < 2019 {
		return nil
	}
	return o.Values[name]
}

// properties returns the names of s.Properties as they are written, or else sorted.
func (ss *sources) properties(s *lib.Schema) []string {
	isUnknown := func(name string) bool { return s.Properties[name] == nil }
	o, _ := ss.keyword(s, "properties").(*format.Object)
	if o == nil || len(o.Keys) != len(s.Properties) || slices.ContainsFunc(o.Keys, isUnknown) {
		return slices.Sorted(maps.Keys(s.Properties))
	}
	return o.Keys
}

var pointerUnescaper = strings.NewReplacer("~1", "/", "~0", "~")

func (ss *sources) find(location string) any {
	document, pointer, _ := strings.Cut(location, "#")
	v, ok := ss.documents[document]
	if !ok {
		v, _ = format.ParseJSON(ss.loader.text(document))
		ss.documents[document] = v
	}
	for _, token := range strings.Split(pointer, "/")[1:] {
		token, _ = url.PathUnescape(token)
		switch parent := v.(type) {
		case *format.Object:
			v = parent.Values[pointerUnescaper.Replace(token)]
		case []any:
			i, err := strconv.Atoi(token)
			if err != nil || i < 0 || i >= len(parent) {
				return nil
			}
			v = parent[i]
		default:
			return nil
		}
	}
	return v
}
