package columns

import (
	"slices"
	"strings"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// emptyField is the only field of a struct for a record without fields, which Parquet does not allow. It is null.
const emptyField = "_empty"

// member is a part of a fitted struct.
type member struct {
	form
	name string
	// from is the index of the original field.
	from int
	// inline is set if the form is a struct whose fields become those of the fitted one.
	inline bool
	// extra is set if another member has the value too. A value that does not fit is then null.
	extra bool
	// earlier is the path of an extra member's column, if that null makes the row incomplete.
	earlier []string
}

func (f *fitter) record(at place, t *typed.Type) form {
	members := f.members(at, t, func(s *typed.Source) []string { return s.Aliases })
	r := f.join(members)
	r.doc = recordOf(sourceOf(t))
	unchanged := len(members) == len(t.Fields)
	for i, m := range members {
		unchanged = unchanged && m.from == i && m.convert == nil
	}
	if unchanged {
		r.convert = nil
	}
	if unchanged && (len(members) == 0 || slices.Equal(r.typ.Fields, t.Fields)) {
		r.typ = t
	}
	return r
}

// members gives each field the column of its name. A field also continues the columns of its other names.
func (f *fitter) members(at place, t *typed.Type, aliases func(*typed.Source) []string) (members []member) {
	s, owners := at.siblings(), map[int]int{}
	for i, field := range t.Fields {
		column, source := iceberg.NestedField{Name: field.Name}, sourceOf(field.Type)
		if index, ok := s.find(field.Name); ok {
			column, owners[index] = s.fields[index], i
		}
		if source.Form == typed.AlwaysNull { // The column waits for a schema that gives it a type.
			continue
		}
		r := f.fit(at.field(column), field.Type)
		r.doc = joinComments(joinComments(field.Doc, r.doc), numberOf(source))
		members = append(members, member{form: r, name: field.Name, from: i})
	}
	heirs := f.heirs(at, s, t, owners, aliases)
	var unused []int
	for index, column := range s.fields {
		_, owned := owners[index]
		name, named := s.fieldOf(index)
		if owned || !named {
			continue
		}
		if len(heirs[index]) == 0 {
			unused = append(unused, index)
			continue
		}
		from := heirs[index][0]
		if len(heirs[index]) == 1 && sourceOf(t.Fields[from].Type).Form != typed.AlwaysNull {
			members = append(members, f.copyTo(at.field(column), name, t, from))
		}
	}
	from := slices.IndexFunc(t.Fields, func(f typed.Field) bool { return sourceOf(f.Type).Form == typed.Undeclared })
	if from < 0 {
		return members
	}
	if r, ok := f.undeclared(at, s, unused); ok {
		members = append(members, member{form: r, from: from, inline: true, extra: true})
	}
	return members
}

// copyTo returns the member that continues an earlier column of a field of t.
func (f *fitter) copyTo(at place, name string, t *typed.Type, from int) member {
	field := t.Fields[from].Type
	m := member{form: f.fit(at, field), name: name, from: from, extra: true, earlier: at.path}
	if sourceOf(t).Form == typed.Union && slices.Contains(promotable, name) {
		m.earlier = nil // In a union, the branch int is rightly null for a value of the branch double.
	}
	if !at.accepts(m.typ) {
		m.inline = true
		m.form = form{typ: &typed.Type{Kind: typed.Struct}, convert: func(v typed.Value) (typed.Value, error) {
			return v, ErrIncomplete
		}}
	}
	return m
}

// promotable has the types that Avro promotes to each other.
var promotable = []string{"int", "long", "float", "double", "string", "bytes"}

// isReused reports whether a Protobuf field has only taken the number of the removed field of a column.
func (f *fitter) isReused(s *siblings, index int, field typed.Field) bool {
	name, named := s.fieldOf(index)
	if f.reused == nil || f.err != nil || !named {
		return false
	}
	source := field.Type.Source
	reused, err := f.reused(typed.FieldNumber{Message: source.Message, Number: source.Number}, name, field.Name)
	f.err = err
	return reused
}

// heirs returns the fields that each column stands for by an alias or a Protobuf number. owners has the field that each
// column stands for by its name.
func (f *fitter) heirs(at place, s *siblings, t *typed.Type, owners map[int]int, aliases func(*typed.Source) []string,
) map[int][]int {
	heirs, byNumber := map[int][]int{}, map[string]int{}
	for i, field := range t.Fields {
		source := sourceOf(field.Type)
		if number := numberOf(source); number != "" {
			byNumber[number] = i
		}
		for _, name := range aliases(source) {
			if index, ok := s.find(name); ok && !slices.Contains(heirs[index], i) {
				heirs[index] = append(heirs[index], i)
			}
		}
	}
	for index, column := range s.fields {
		i, ok := byNumber[numberComment.FindString(column.Doc)]
		if !ok {
			continue
		}
		owner, owned := owners[index]
		if !owned && f.isReused(s, index, t.Fields[i]) {
			continue
		}
		heirs[index] = []int{i}
		if owned {
			f.checkNumber(at.field(column), t.Fields[owner])
		} else if own, ok := s.find(t.Fields[i].Name); ok {
			f.checkNumber(at.field(s.fields[own]), t.Fields[i])
		}
	}
	return heirs
}

// checkNumber refuses a field whose name is that of another Protobuf field's column.
func (f *fitter) checkNumber(at place, field typed.Field) {
	source := sourceOf(field.Type)
	held, given := numberComment.FindString(at.doc), numberOf(source)
	if held != given && sameMessage(held, given) {
		f.err = incompatible(at.path, "holds %s, and the schema gives its name to field %d",
			strings.TrimSuffix(held, "."), source.Number)
	}
}

// join returns the struct of the members.
func (f *fitter) join(members []member) form {
	t, starts := &typed.Type{Kind: typed.Struct}, make([]int, len(members))
	for i, m := range members {
		starts[i] = len(t.Fields)
		if m.inline {
			t.Fields = append(t.Fields, m.typ.Fields...)
		} else {
			t.Fields = append(t.Fields, typed.Field{Name: m.name, Type: m.typ, Doc: m.doc})
		}
	}
	if len(members) == 0 {
		t.Fields = []typed.Field{{Name: emptyField, Type: &typed.Type{Kind: typed.Bool}}}
	}
	return form{typ: t, convert: func(v typed.Value) (typed.Value, error) {
		items, err := f.nulls(len(t.Fields))
		for i := 0; i < len(members) && err == nil; i++ {
			err = f.fill(&members[i], items[starts[i]:], v.Items)
		}
		return typed.Value{Items: items}, err
	}}
}

// fill sets the first values of to, which are null, to those of a member.
func (f *fitter) fill(m *member, to, fields []typed.Value) error {
	v, err := m.convert.apply(fields[m.from])
	if m.extra && err == nil {
		v, err = f.added(v)
	}
	switch {
	case err != nil && m.extra:
		if m.earlier != nil {
			f.unfilled = m.earlier
		}
		return f.exceeded()
	case err != nil || v.Null:
		return err
	case m.inline:
		copy(to, v.Items)
	default:
		to[0] = v
	}
	return nil
}
