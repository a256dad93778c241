package avro

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
)

// These bound the time and the stack of one comparison.
const (
	stepsMax     = 1_000_000
	recursionMax = 10 * depthMax
	stepBytes    = 64 // of a name or a number, which count as one step
)

var errTooComplex = errors.New("the definitions are too complex to compare")

// promotions lists the other types as which a written type can be read.
var promotions = map[string][]string{"int": {"long", "float", "double"}, "long": {"float", "double"},
	"float": {"double"}, "string": {"bytes"}, "bytes": {"string"}}

// Reads returns a reason why reader cannot read what was written with writer, or nil.
//
// Pulsar asks whether Avro's Java library can build a decoder for the pair. That is more lenient than the rules of the
// specification: the names of records matter only for the choice of a union's branch, and neither the symbols of enums
// nor logical types are compared.
func Reads(reader, writer *Type) error {
	r := resolver{renamed: map[string]string{}, resolved: map[pair]bool{}, matching: map[pair]bool{},
		alike: map[pair]bool{}}
	r.collectAliases(reader)
	err := r.resolve(reader, writer)
	if r.steps > stepsMax {
		return errTooComplex
	}
	return err
}

type pair struct{ reader, writer *Type }

// resolver assumes that a pair of types is compatible where it recurs within its own comparison.
type resolver struct {
	renamed                   map[string]string // the reader's full names, by their aliases
	resolved, matching, alike map[pair]bool
	steps, depth              int
}

// enter counts steps and a level of recursion, and reports whether the limits allow them. leave must follow.
func (r *resolver) enter(steps int) bool {
	r.steps += steps
	r.depth++
	if r.depth > recursionMax {
		r.steps = stepsMax + 1
	}
	return r.steps <= stepsMax
}

func (r *resolver) leave() { r.depth-- }

func (r *resolver) collectAliases(root *Type) {
	pending, seen := []*Type{root}, map[*Type]bool{}
	for len(pending) > 0 {
		t := pending[0]
		pending = pending[1:]
		if seen[t] {
			continue
		}
		seen[t] = true
		for _, alias := range t.aliases {
			r.renamed[alias] = t.name
		}
		pending = append(pending, t.children...)
		for _, f := range t.fields {
			pending = append(pending, f.of)
		}
	}
}

// nameOf returns the full name of a writer's type after the reader's aliases.
func (r *resolver) nameOf(writer *Type) string {
	if name, ok := r.renamed[writer.name]; ok && writer.named() {
		return name
	}
	return writer.name
}

func (r *resolver) sameShortName(reader, writer *Type) bool {
	_, ours := splitName(reader.name)
	_, theirs := splitName(r.nameOf(writer))
	return ours == theirs
}

// written returns the types of the writer's fields by their names. The aliases of the reader's fields count only if
// the records have the same full name.
func (r *resolver) written(reader, writer *Type) map[string]*Type {
	renamed := map[string]string{}
	if r.nameOf(writer) == reader.name {
		for _, f := range reader.fields {
			r.steps += len(f.aliases)
			for _, alias := range f.aliases {
				renamed[alias] = f.name
			}
		}
	}
	r.steps += len(reader.fields) + len(writer.fields) + (reader.textBytes+writer.textBytes)/stepBytes
	types := map[string]*Type{}
	for _, f := range writer.fields {
		name, ok := renamed[f.name]
		if !ok {
			name = f.name
		}
		types[name] = f.of
	}
	return types
}

// resolve compares two types and all that they contain.
func (r *resolver) resolve(reader, writer *Type) error {
	allowed := r.enter(1)
	defer r.leave()
	switch {
	case !allowed, r.resolved[pair{reader, writer}]:
		return nil
	case writer.IsUnion() && r.equivalent(reader, writer):
		return nil
	case writer.IsUnion():
		for _, branch := range writer.children {
			if err := r.resolve(reader, branch); err != nil {
				return err
			}
		}
		return nil
	}
	if err := r.mismatch(reader, writer); err != nil {
		return err
	}
	switch reader.kind {
	case "union":
		return r.resolveBranch(reader, writer)
	case "array", "map":
		return r.resolve(reader.children[0], writer.children[0])
	case "record":
		r.resolved[pair{reader, writer}] = true
		return r.eachCommonField(reader, writer, r.resolve)
	}
	return nil
}

func (r *resolver) resolveBranch(union, writer *Type) error {
	branch := r.branch(union, writer)
	if branch == nil {
		return errTooComplex // mismatch has found a branch before
	}
	return r.resolve(branch, writer)
}

func (r *resolver) eachCommonField(reader, writer *Type, compare func(reader, writer *Type) error) error {
	written := r.written(reader, writer)
	for _, f := range reader.fields {
		if source := written[f.name]; source != nil {
			if err := compare(f.of, source); err != nil {
				return fmt.Errorf("%.100s: %.1000s", f.name, err.Error())
			}
		}
	}
	return nil
}

// mismatch compares two types without their contents.
func (r *resolver) mismatch(reader, writer *Type) error {
	allowed := r.enter(1)
	defer r.leave()
	switch {
	case !allowed:
		return errTooComplex
	case writer.IsUnion():
	case reader.IsUnion():
		if r.branch(reader, writer) == nil {
			return fmt.Errorf("no branch of the union can read %s", writer.name)
		}
	case reader.kind != writer.kind:
		if !slices.Contains(promotions[writer.kind], reader.kind) {
			return fmt.Errorf("%s cannot be read as %s", writer.name, reader.name)
		}
	case reader.kind == "record":
		return r.missingField(reader, writer)
	case !r.sameShortName(reader, writer) || reader.size != writer.size:
		return fmt.Errorf("%s and %s differ in their names or sizes", writer.name, reader.name)
	}
	return nil
}

func (r *resolver) missingField(reader, writer *Type) error {
	written := r.written(reader, writer)
	for _, f := range reader.fields {
		if written[f.name] == nil && !(f.hasDefault && r.isValue(f.of, f.defaultsTo)) {
			return fmt.Errorf("the writer lacks the field %q, which has no valid default", f.name)
		}
	}
	return nil
}

// branch returns the branch of a reader's union that reads a type, or nil. It prefers the same type, then a record
// with matching fields, and then a promotion.
func (r *resolver) branch(union, writer *Type) *Type {
	r.steps += len(union.children)
	var matching *Type
	for _, b := range union.children {
		switch {
		case b.kind != writer.kind:
		case b.name == r.nameOf(writer):
			return b
		case b.kind == "record" && (matching == nil || r.sameShortName(b, writer)) && r.fieldsMatch(b, writer):
			matching = b
		}
	}
	for _, b := range union.children {
		if matching == nil && slices.Contains(promotions[writer.kind], b.kind) {
			return b
		}
	}
	return matching
}

// fieldsMatch compares two records and their fields, without the contents of the fields.
func (r *resolver) fieldsMatch(reader, writer *Type) bool {
	p := pair{reader, writer}
	if _, known := r.matching[p]; !known && r.steps <= stepsMax {
		r.matching[p] = true
		r.matching[p] = r.missingField(reader, writer) == nil && r.eachCommonField(reader, writer, r.mismatch) == nil
	}
	return r.matching[p]
}

// equivalent reports whether two types have the same encoding and the same names, apart from namespaces.
func (r *resolver) equivalent(reader, writer *Type) bool {
	allowed := r.enter(1 + len(reader.symbols) + reader.textBytes/stepBytes)
	defer r.leave()
	switch {
	case !allowed, reader.kind != writer.kind, !r.sameShortName(reader, writer):
		return false
	case reader.kind != "record":
		return reader.size == writer.size && slices.Equal(reader.symbols, writer.symbols) &&
			slices.EqualFunc(reader.children, writer.children, r.equivalent)
	}
	p := pair{reader, writer}
	if _, known := r.alike[p]; !known {
		r.alike[p] = true
		r.alike[p] = slices.EqualFunc(reader.fields, writer.fields,
			func(a, b field) bool { return a.name == b.name && r.equivalent(a.of, b.of) })
	}
	return r.alike[p]
}

// isValue reports whether a default value has the JSON type that its Avro type needs.
func (r *resolver) isValue(t *Type, value any) bool {
	allowed := r.enter(1)
	defer r.leave()
	if !allowed {
		return false
	}
	if t.IsUnion() {
		return slices.ContainsFunc(t.children, func(branch *Type) bool { return r.isValue(branch, value) })
	}
	switch v := value.(type) {
	case nil:
		return t.kind == "null"
	case bool:
		return t.kind == "boolean"
	case string:
		if !t.floating() {
			return slices.Contains([]string{"string", "bytes", "enum", "fixed"}, t.kind)
		}
		r.steps += len(v) / stepBytes
		_, err := strconv.ParseFloat(v, 64)
		return err == nil
	case json.Number:
		r.steps += len(v) / stepBytes
		n, err := v.Int64()
		return t.floating() || err == nil && (t.kind == "long" || t.kind == "int" && n == int64(int32(n)))
	case []any:
		return t.kind == "array" && !slices.ContainsFunc(v, func(item any) bool { return !r.isValue(t.children[0], item) })
	case object:
		return r.isObject(t, v)
	}
	return false
}

func (t *Type) floating() bool { return t.kind == "float" || t.kind == "double" }

func (r *resolver) isObject(t *Type, o object) bool {
	if t.kind == "map" {
		for _, value := range o {
			if !r.isValue(t.children[0], value) {
				return false
			}
		}
		return true
	}
	r.steps += t.textBytes / stepBytes
	return t.kind == "record" && !slices.ContainsFunc(t.fields, func(f field) bool {
		value, given := o[f.name]
		if !given {
			value = f.defaultsTo
		}
		return !given && !f.hasDefault || !r.isValue(f.of, value)
	})
}
