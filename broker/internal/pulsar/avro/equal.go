package avro

import (
	"reflect"
	"slices"
)

// Equal reports whether Pulsar takes two definitions for one version. It ignores documentation, aliases, the default
// of an enum, and the order of attributes.
func Equal(a, b *Type) bool {
	// A name stands for one type in each definition, so each name is compared once, and not within another comparison.
	pending, seen := [][2]*Type{{a, b}}, map[*Type]bool{}
	for len(pending) > 0 {
		a, b = pending[0][0], pending[0][1]
		pending = pending[1:]
		if a.name != b.name || a.kind != b.kind {
			return false
		}
		if seen[a] {
			continue
		}
		seen[a] = true
		if !sameAttributes(a, b) {
			return false
		}
		for i := range a.children {
			pending = append(pending, [2]*Type{a.children[i], b.children[i]})
		}
		for i := range a.fields {
			pending = append(pending, [2]*Type{a.fields[i].of, b.fields[i].of})
		}
	}
	return true
}

func sameAttributes(a, b *Type) bool {
	return a.size == b.size && len(a.children) == len(b.children) && slices.Equal(a.symbols, b.symbols) &&
		sameProperties(a.properties, b.properties) && slices.EqualFunc(a.fields, b.fields, sameField)
}

func sameField(a, b field) bool {
	return a.name == b.name && a.order == b.order && a.hasDefault == b.hasDefault &&
		reflect.DeepEqual(a.defaultsTo, b.defaultsTo) && sameProperties(a.properties, b.properties)
}

func sameProperties(a, b object) bool { return len(a)+len(b) == 0 || reflect.DeepEqual(a, b) }
