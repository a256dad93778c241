package jsonschema

import (
	"slices"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// Check tests whether the reader accepts every document that the writer accepts. The specification has no rules for
// this, so the rule names and the exceptions for defaults are those of Confluent's registry.
func Check(c *format.Checker, reader, writer *Schema, lenient bool) {
	k := checker{c, terms{}, lenient}
	k.compare("#", k.of(reader.root), k.of(writer.root))
}

type checker struct {
	*format.Checker
	terms
	lenient bool
}

// lenientRules are the rules that a lenient check does not apply.
var lenientRules = []string{propertyRules.addedToOpen, propertyRules.addedToPartial, propertyRules.removedFromPartial,
	propertyRules.closed, propertyRules.narrowed}

// compare checks two terms. path is for issues with anything and nothing, which have no location.
func (c checker) compare(path string, r, w *term) {
	switch {
	case r == anything || w == nothing:
	case r == nothing:
		c.Report(path, "TYPE_CHANGED", "the reader allows no value here")
	default:
		c.Pair(r, w, func() { c.dispatch(r, w) })
	}
}

func (c checker) try(path string, r, w *term) []format.Issue {
	return c.Try(func() { c.compare(path, r, w) })
}

// require reports rule, followed by its causes, unless r reads w.
func (c checker) require(path string, r, w *term, rule, detail string) {
	if c.lenient && slices.Contains(lenientRules, rule) {
		return
	}
	if causes := c.try(path, r, w); causes != nil {
		c.Report(path, rule, "%s", detail)
		if r != nothing && w != anything {
			c.Add(causes)
		}
	}
}

func (c checker) dispatch(r, w *term) {
	switch path := r.path(); {
	case r.kind == "allOf":
		c.allOf(r, w)
	case r.kind == "oneOf" && w.kind == "anyOf":
		c.Report(path, "COMBINED_TYPE_CHANGED", "the reader's oneOf rejects values that match several alternatives")
	case w.isSum():
		c.writtenSum(r, w)
	case r.isSum() || w.kind == "allOf":
		c.alternatives(r, w)
	case r.kind == "integer" && w.kind == "number":
		c.Report(path, "TYPE_NARROWED", "the writer allows any number and the reader only integers")
	case !related(r, w):
		c.mismatch(r, w)
	case r.kind == "enum":
		c.enum(r, w)
	case r.kind == "not":
		if c.try(path, c.of(w.Not), c.of(r.Not)) != nil {
			c.Report(path+"/not", "NOT_TYPE_EXTENDED", "the reader excludes more values than the writer")
		}
	case r.kind == "if":
		c.condition(r, w)
	case r.kind == "string":
		c.text(r, w)
	case r.kind == "number" || r.kind == "integer":
		c.number(r, w)
	case r.kind == "object":
		c.object(r, w)
	case r.kind == "array":
		c.array(r, w)
	}
}

// related reports whether two terms are worth comparing in detail.
func related(r, w *term) bool {
	numeric := func(t *term) bool { return t.kind == "number" || t.kind == "integer" }
	return r.kind == w.kind || numeric(r) && numeric(w) || r.parts != nil || w.parts != nil || r == anything ||
		w == nothing
}

func (c checker) mismatch(r, w *term) {
	c.Report(r.path(), "TYPE_CHANGED", "the writer's type (%s) cannot be read as the reader's (%s)", w.kind, r.kind)
}

func (c checker) allOf(r, w *term) {
	for _, part := range r.parts {
		if w.kind == "allOf" && len(w.parts) >= len(r.parts) {
			c.compare(r.path(), part, w)
		} else {
			c.require(r.path(), part, w, "PRODUCT_TYPE_EXTENDED", "the reader adds a constraint")
		}
	}
}

func (c checker) writtenSum(r, w *term) {
	rule := "COMBINED_TYPE_SUBSCHEMAS_CHANGED"
	if len(r.parts) < len(w.parts) {
		rule = "SUM_TYPE_NARROWED"
	}
	for i, part := range w.parts {
		// Alternatives usually keep their position, which saves a search.
		if i >= len(r.parts) || c.try(r.path(), r.parts[i], part) != nil {
			c.require(r.path(), r, part, rule, "the reader does not accept one of the writer's alternatives")
		}
	}
}

// alternatives looks for one alternative of the reader, or one constraint of the writer, that is sufficient.
func (c checker) alternatives(r, w *term) {
	var closest []format.Issue
	reads := func(reader, writer *term) bool {
		if !related(reader, writer) {
			return false
		}
		found := c.try(r.path(), reader, writer)
		if closest == nil || len(found) < len(closest) {
			closest = found
		}
		return found == nil
	}
	switch {
	case slices.ContainsFunc(r.parts, func(part *term) bool { return reads(part, w) }):
	case slices.ContainsFunc(w.parts, func(part *term) bool { return reads(r, part) }):
	case closest != nil:
		c.Add(closest)
	default:
		c.mismatch(r, w)
	}
}

func (c checker) condition(r, w *term) {
	path := r.path()
	if c.try(path, c.of(r.If), c.of(w.If)) != nil || c.try(path, c.of(w.If), c.of(r.If)) != nil {
		c.Report(path+"/if", "CONDITION_CHANGED", "the reader and the writer test different conditions")
	}
	c.compare(path+"/then", c.of(r.Then), c.of(w.Then))
	c.compare(path+"/else", c.of(r.Else), c.of(w.Else))
}
