package columns

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Avro lets a type become a union that contains it, and the reverse. The column stays what the first schema has made
// it: that of the one type, or a struct with a field for each branch.

func branchNames(s *typed.Source) []string { return s.Branch }

// recordFields returns the names of a record's columns, and none for any other type.
func recordFields(t *typed.Type) (names []string) {
	switch s := sourceOf(t); {
	case s.Form == typed.Empty:
		return []string{emptyField}
	case s.Expand != nil:
		expanded, _ := s.Expand()
		t = cmp.Or(expanded, t)
	}
	for _, f := range t.Fields {
		names = append(names, f.Name)
	}
	return names
}

// count returns how many of the fields have a column.
func (s *siblings) count(fields ...string) (n int) {
	for _, name := range fields {
		if _, ok := s.find(name); ok {
			n++
		}
	}
	return n
}

// isBranchOf reports whether a place is the struct of a union that has t as a branch.
func isBranchOf(at place, t *typed.Type) bool {
	names := sourceOf(t).Branch
	if len(names) == 0 || at.kind() != typed.Struct || at.wasMadeFor(t) {
		return false
	}
	s, fields := at.siblings(), recordFields(t)
	return slices.ContainsFunc(names, func(name string) bool {
		index, ok := s.find(name)
		if !ok || slices.Contains(fields, name) {
			return false
		}
		// The column could also be a removed field that was named like its record.
		return s.count(fields...) == 0 || at.field(s.fields[index]).siblings().count(fields...) > 0
	})
}

func (f *fitter) asBranch(at place, t *typed.Type) form {
	union := &typed.Type{Kind: typed.Struct, Fields: []typed.Field{{Name: t.Source.Branch[0], Type: t}},
		Source: &typed.Source{Form: typed.Union}}
	return f.join(f.members(at, union, branchNames)).after(f.wrap)
}

func (f *fitter) union(at place, t *typed.Type) form {
	if at.typ != nil && at.kind() != typed.Struct {
		return f.narrowUnion(at, t)
	}
	members := f.members(at, t, branchNames)
	if i := f.formerType(at, t); i >= 0 {
		fit := f.fit
		if len(at.path) == 0 {
			fit = f.row
		}
		if r := fit(at, t.Fields[i].Type); r.typ.Kind == typed.Struct {
			members[i] = member{form: r, from: i, inline: true}
		}
	}
	return f.join(members)
}

// formerType returns the index of the branch whose fields a struct has from before the union, or -1. The comment names
// that branch, except for the row and for the columns of earlier releases.
func (f *fitter) formerType(at place, t *typed.Type) int {
	if at.typ == nil {
		return -1
	}
	s, branches := at.siblings(), map[string]bool{}
	var candidates []candidate
	for i, branch := range t.Fields {
		branches[branch.Name] = true
		if at.wasMadeFor(branch.Type) && branch.Name == branch.Type.Source.Branch[0] {
			return i
		}
		fields := recordFields(branch.Type)
		if index, ok := s.find(ValueColumn); ok && s.topLevel && at.field(s.fields[index]).kind() == branch.Type.Kind {
			fields = recordFields(AsRow(branch.Type))
		}
		if len(fields) > 0 && s.count(branch.Name) == 0 && !isBranchOf(at, branch.Type) {
			candidates = append(candidates, candidate{branch: i, fields: fields})
		}
	}
	for i, c := range candidates {
		others := slices.DeleteFunc(slices.Clone(c.fields), func(name string) bool { return branches[name] })
		candidates[i].shared = s.count(others...)
	}
	slices.SortStableFunc(candidates, compareCandidates)
	switch {
	case len(candidates) == 1 && s.hasRecordField(branches):
	case len(candidates) == 0 || candidates[0].shared == 0:
		return -1
	case len(candidates) > 1 && compareCandidates(candidates[0], candidates[1]) == 0:
		f.err = incompatible(at.path, "could stand for either of the branches %.100s and %.100s",
			t.Fields[candidates[0].branch].Name, t.Fields[candidates[1].branch].Name)
	}
	return candidates[0].branch
}

// candidate is a record in a union that has no column of its own.
type candidate struct {
	branch int
	fields []string
	// shared counts the fields that the struct has.
	shared int
}

// compareCandidates prefers more shared fields, and then fewer others.
func compareCandidates(a, b candidate) int {
	return cmp.Or(b.shared-a.shared, len(a.fields)-len(b.fields))
}

// typeName matches the names of Avro's types. By convention, that of a named type begins with a capital.
var typeName = regexp.MustCompile(`^(boolean|int|long|float|double|bytes|string|array|map|\p{Lu}.*)$`)

// hasRecordField reports whether a column seems to be the field of a record, and no present or former branch.
func (s *siblings) hasRecordField(branches map[string]bool) bool {
	for i := range s.fields {
		if name, ok := s.fieldOf(i); ok && !branches[name] && !typeName.MatchString(name) {
			return true
		}
	}
	return false
}

// narrowUnion fits a union to a column that is no struct. The column takes the branches that have its type, or else the
// first one that fits.
func (f *fitter) narrowUnion(at place, t *typed.Type) form {
	forms, first := make([]form, len(t.Fields)), -1
	var taken []int
	column, _ := Primitive(at.typ)
	for i, branch := range t.Fields {
		forms[i] = f.fit(at, branch.Type)
		if first < 0 && at.accepts(forms[i].typ) {
			first = i
		}
		if branch.Type.Kind == column.Kind && sourceOf(branch.Type).Form == typed.Plain && Holds(&column, forms[i].typ) {
			taken = append(taken, i)
		}
	}
	typ := &column
	if first < 0 {
		return form{typ: t}
	}
	if len(taken) == 0 {
		typ, taken = forms[first].typ, []int{first}
	}
	return form{typ: typ, convert: func(v typed.Value) (typed.Value, error) {
		i := slices.IndexFunc(v.Items, func(branch typed.Value) bool { return !branch.Null })
		if i < 0 {
			return typed.Value{Null: true}, nil
		}
		if !slices.Contains(taken, i) {
			return v, at.cannotHold("the branch %.100s of a union", t.Fields[i].Name)
		}
		return forms[i].convert.apply(v.Items[i])
	}}
}
