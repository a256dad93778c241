package avro

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// Check applies the rules in the section "Schema Resolution" of the Avro specification.
func Check(c *format.Checker, reader, writer *Schema) {
	checker{c}.compare(cmp.Or(reader.Name(), reader.root.kind), reader.root, writer.root)
}

type checker struct{ *format.Checker }

// promotions lists the other types as which a written type can be read.
var promotions = map[string][]string{
	"int":    {"long", "float", "double"},
	"long":   {"float", "double"},
	"float":  {"double"},
	"string": {"bytes"},
	"bytes":  {"string"},
}

func kindsMatch(r, w *node) bool {
	return r.kind == w.kind || slices.Contains(promotions[w.kind], r.kind)
}

func namesMatch(r, w *node) bool {
	_, name := splitName(r.name)
	_, written := splitName(w.name)
	return !isNamed(r.kind) || name == written || slices.Contains(r.aliases, w.name)
}

func (c checker) compare(path string, r, w *node) {
	switch {
	case !c.Spend(1):
	case w.kind == "union":
		for _, branch := range w.children {
			c.compare(path, r, branch)
		}
	case r.kind == "union":
		c.union(path, r, w)
	case !kindsMatch(r, w):
		c.Report(path, "TYPE_MISMATCH", "the writer's %s cannot be read as %s", w.name, r.name)
	case !namesMatch(r, w):
		c.Report(path, "NAME_MISMATCH", "the reader's %s has no alias for the writer's %s", r.name, w.name)
	case r.kind == "record":
		c.Pair(r, w, func() { c.record(r, w) })
	case r.kind == "enum":
		c.Pair(r, w, func() { c.enum(path, r, w) })
	case r.kind == "array" || r.kind == "map":
		c.compare(path, r.children[0], w.children[0])
	case r.kind == "fixed" && r.size != w.size:
		c.Report(path, "FIXED_SIZE_MISMATCH", "the reader has %d bytes and the writer has %d", r.size, w.size)
	case r.logical.precision > 0 && w.logical.precision > 0 &&
		(r.logical.scale != w.logical.scale || r.logical.precision < w.logical.precision):
		c.Report(path, "DECIMAL_MISMATCH", "the writer's %s cannot be read as %s", w.logical, r.logical)
	}
}

func (c checker) union(path string, r, w *node) {
	var closest []format.Issue
	for _, branch := range r.children {
		if kindsMatch(branch, w) && namesMatch(branch, w) {
			if closest = c.Try(func() { c.compare(path, branch, w) }); closest == nil {
				return
			}
		}
	}
	c.Report(path, "MISSING_UNION_BRANCH", "no branch of the reader's union can read the writer's %s", w.name)
	c.Add(closest)
}

func (c checker) record(r, w *node) {
	for i, f := range r.fields {
		var sources []*node
		for _, name := range append([]string{f.name}, f.aliases...) {
			if j, ok := w.fieldIndex[name]; ok {
				sources = append(sources, w.children[j])
			}
		}
		_, declared := f.def.Values["default"]
		_, valid := r.defaults[i]
		switch path := r.name + "." + f.name; {
		case len(sources) > 1:
			c.Report(path, "AMBIGUOUS_ALIAS", "the field's name and aliases match the writer's fields more than once")
		case len(sources) == 1:
			c.compare(path, r.children[i], sources[0])
		case !declared:
			c.Report(path, "READER_FIELD_MISSING_DEFAULT_VALUE",
				"the writer lacks this field and the reader has no valid default for it")
		case !valid:
			c.Report(path, "READER_FIELD_MISSING_DEFAULT_VALUE",
				"the writer lacks this field and the reader has no valid default: its default is not a value of its type")
		}
	}
}

func (c checker) enum(path string, r, w *node) {
	known := slices.Sorted(slices.Values(r.symbols))
	for _, symbol := range w.symbols {
		if _, ok := slices.BinarySearch(known, symbol); !ok && !r.hasDefault {
			c.Report(path, "MISSING_ENUM_SYMBOLS", "the reader's %s lacks %s and has no default", r.name, symbol)
		}
	}
}
