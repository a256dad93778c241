package jsonschema

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// contentRules names the rules for the members of an object or array. A content model is open if it allows any
// undeclared member, closed if it allows none, and partially open if it has a schema for them.
type contentRules struct {
	addedToOpen, addedToPartial, removedFromClosed, removedFromPartial, closed, narrowed string
}

var propertyRules = contentRules{
	addedToOpen:        "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
	addedToPartial:     "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
	removedFromClosed:  "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
	removedFromPartial: "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
	closed:             "ADDITIONAL_PROPERTIES_REMOVED",
	narrowed:           "ADDITIONAL_PROPERTIES_NARROWED",
}

var itemRules = contentRules{
	addedToOpen:        "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
	addedToPartial:     "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
	removedFromClosed:  "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
	removedFromPartial: "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
	closed:             "ADDITIONAL_ITEMS_REMOVED",
	narrowed:           "ADDITIONAL_ITEMS_NARROWED",
}

// added checks a member that only the reader declares.
func (c checker) added(rules contentRules, path string, r, w *term) {
	rule := rules.addedToPartial
	if w == anything {
		rule = rules.addedToOpen
	}
	c.require(path, r, w, rule, "the writer does not declare this, and so allows values that the reader rejects")
}

// removed checks a member that only the writer declares.
func (c checker) removed(rules contentRules, path string, r, w *term) {
	rule := rules.removedFromPartial
	if r == nothing {
		rule = rules.removedFromClosed
	}
	c.require(path, r, w, rule, "the reader neither declares this nor accepts it as additional content")
}

// additional checks the members that neither side declares.
func (c checker) additional(rules contentRules, path string, r, w *term) {
	rule := rules.narrowed
	if r == nothing {
		rule = rules.closed
	}
	c.require(path, r, w, rule, "the reader allows less additional content than the writer")
}

func (c checker) object(r, w *term) {
	c.bound(r, "maxProperties", upper, count(r.MaxProperties), count(w.MaxProperties),
		"MAX_PROPERTIES_ADDED", "MAX_PROPERTIES_DECREASED")
	c.bound(r, "minProperties", lower, count(r.MinProperties), count(w.MinProperties),
		"MIN_PROPERTIES_ADDED", "MIN_PROPERTIES_INCREASED")
	for _, name := range slices.Sorted(maps.Keys(r.Properties)) {
		if path, p := propertyPath(r, name), c.of(r.Properties[name]); w.Properties[name] != nil {
			c.compare(path, p, c.of(w.Properties[name]))
		} else {
			c.added(propertyRules, path, p, c.undeclared(w, name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(w.Properties)) {
		if r.Properties[name] == nil {
			c.removed(propertyRules, propertyPath(r, name), c.undeclared(r, name), c.of(w.Properties[name]))
		}
	}
	c.additional(propertyRules, r.path()+"/additionalProperties",
		c.otherProperties(r), c.otherProperties(w))
	c.required(r, w)
	c.dependencies(r, w)
}

func propertyPath(t *term, name string) string {
	return t.path() + "/properties/" + pointerEscaper.Replace(name)
}

func (c checker) otherProperties(t *term) *term {
	return c.rest(t.AdditionalProperties, t.UnevaluatedProperties)
}

// rest returns the constraint on additional members, or on unevaluated members if that keyword is absent.
func (c checker) rest(additional any, unevaluated *lib.Schema) *term {
	if additional == nil || additional == (*lib.Schema)(nil) {
		return c.of(unevaluated)
	}
	return c.of(additional)
}

// undeclared returns the constraint on a property that is not among an object's "properties".
func (c checker) undeclared(t *term, name string) *term {
	var matches []*lib.Schema
	for re, s := range t.PatternProperties {
		p := re.(*pattern)
		if p.re == nil || p.tooSlowFor(name) || !c.Spend(1) {
			c.GiveUp()
			break
		}
		if p.MatchString(name) {
			matches = append(matches, s)
		}
	}
	if matches == nil {
		return c.otherProperties(t)
	}
	slices.SortFunc(matches, func(a, b *lib.Schema) int { return strings.Compare(a.Location, b.Location) })
	return combine(t.Schema, "allOf", c.each(matches))
}

func hasDefault(s *lib.Schema) bool { return s != nil && (s.Default != nil || hasDefault(s.Ref)) }

func (c checker) required(r, w *term) {
	for _, name := range without(r.Required, w.Required) {
		if hasDefault(r.Properties[name]) {
			continue
		}
		rule := "REQUIRED_ATTRIBUTE_ADDED"
		if w.Properties[name] == nil && c.otherProperties(w) != anything {
			rule = "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"
		}
		c.Report(propertyPath(r, name), rule, "only the reader requires this property, and it has no default")
	}
}

// dependenciesOf merges the keywords of all drafts.
func dependenciesOf(t *term) (names map[string][]string, subschemas map[string]*lib.Schema) {
	names, subschemas = map[string][]string{}, map[string]*lib.Schema{}
	for name, dependency := range t.Dependencies {
		switch d := dependency.(type) {
		case []string:
			names[name] = d
		case *lib.Schema:
			subschemas[name] = d
		}
	}
	maps.Copy(names, t.DependentRequired)
	maps.Copy(subschemas, t.DependentSchemas)
	return names, subschemas
}

func (c checker) dependencies(r, w *term) {
	readNames, readSchemas := dependenciesOf(r)
	writtenNames, writtenSchemas := dependenciesOf(w)
	for _, name := range slices.Sorted(maps.Keys(readNames)) {
		extra, rule := without(readNames[name], writtenNames[name]), "DEPENDENCY_ARRAY_CHANGED"
		switch {
		case extra == nil:
			continue
		case writtenNames[name] == nil:
			rule = "DEPENDENCY_ARRAY_ADDED"
		case without(writtenNames[name], readNames[name]) == nil:
			rule = "DEPENDENCY_ARRAY_EXTENDED"
		}
		c.Report(propertyPath(r, name), rule, "only the reader requires %q along with this property", extra)
	}
	for _, name := range slices.Sorted(maps.Keys(readSchemas)) {
		if path, d := propertyPath(r, name), c.of(readSchemas[name]); writtenSchemas[name] != nil {
			c.compare(path, d, c.of(writtenSchemas[name]))
		} else {
			c.require(path, d, anything, "DEPENDENCY_SCHEMA_ADDED", "only the reader has a dependent schema")
		}
	}
}

// items returns the constraints on the leading items of an array and on the rest.
func (c checker) items(t *term) (leading []*term, rest *term) {
	if t.DraftVersion >= 2020 {
		return c.each(t.PrefixItems), c.rest(t.Items2020, t.UnevaluatedItems)
	}
	if tuple, ok := t.Items.([]*lib.Schema); ok {
		return c.each(tuple), c.rest(t.AdditionalItems, t.UnevaluatedItems)
	}
	return nil, c.rest(t.Items, t.UnevaluatedItems)
}

func (c checker) contains(r, w *term) {
	switch path := r.path() + "/contains"; {
	case r.Contains == nil:
	case w.Contains == nil:
		c.Report(path, "CONTAINS_ADDED", "only the reader requires a matching item")
	default:
		c.compare(path, c.of(r.Contains), c.of(w.Contains))
		c.bound(r, "maxContains", upper, count(r.MaxContains), count(w.MaxContains),
			"MAX_CONTAINS_ADDED", "MAX_CONTAINS_DECREASED")
		c.bound(r, "minContains", lower, count(r.MinContains), count(w.MinContains),
			"MIN_CONTAINS_ADDED", "MIN_CONTAINS_INCREASED")
	}
}

func (c checker) array(r, w *term) {
	c.bound(r, "maxItems", upper, count(r.MaxItems), count(w.MaxItems), "MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED")
	c.bound(r, "minItems", lower, count(r.MinItems), count(w.MinItems), "MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED")
	if r.UniqueItems && !w.UniqueItems {
		c.Report(r.path()+"/uniqueItems", "UNIQUE_ITEMS_ADDED", "only the reader requires unique items")
	}
	c.contains(r, w)
	read, readRest := c.items(r)
	written, writtenRest := c.items(w)
	path := r.path() + "/items"
	for i := range max(len(read), len(written)) {
		switch path := path + "/" + strconv.Itoa(i); {
		case i >= len(written):
			c.added(itemRules, path, read[i], writtenRest)
		case i >= len(read):
			c.removed(itemRules, path, readRest, written[i])
		default:
			c.compare(path, read[i], written[i])
		}
	}
	if len(read) == 0 {
		c.compare(path, readRest, writtenRest)
	} else {
		c.additional(itemRules, path, readRest, writtenRest)
	}
}
