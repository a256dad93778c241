package protobuf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// printer writes a descriptor as source text. Stored fingerprints depend on the exact output.
type printer struct {
	file      linker.File
	normalize bool
	out       []byte
	indent    int
	err       error
}

func printFile(file linker.File, normalize bool) (string, error) {
	p := &printer{file: file, normalize: normalize}
	if file.Syntax() == protoreflect.Editions {
		p.line("edition = %q;", "2023") // the only edition that the compiler accepts
	} else {
		p.line("syntax = %q;", file.Syntax())
	}
	if file.Package() != "" {
		p.line("package %s;", file.Package())
	}
	p.gap()
	for _, i := range ordered(p, file.Imports(), protoreflect.FileImport.Path) {
		p.line("import %s%s;", when(i.IsPublic, "public "), quote(i.Path()))
	}
	p.gap()
	p.optionLines(file)
	p.gap()
	p.declarations(file, nil)
	for _, s := range all(file.Services()) {
		p.service(s)
	}
	return strings.TrimRight(string(p.out), "\n") + "\n", p.err
}

// ordered returns a list as declared, or sorted by key when normalizing.
func ordered[T any, K cmp.Ordered](p *printer, l list[T], key func(T) K) []T {
	items := all(l)
	if p.normalize {
		slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
	}
	return items
}

func when(condition bool, s string) string {
	if condition {
		return s
	}
	return ""
}

func (p *printer) line(layout string, args ...any) {
	if len(p.out) > format.MaxBytes {
		p.err = fmt.Errorf("the schema is larger than %d bytes after formatting", format.MaxBytes)
		return
	}
	p.out = append(p.out, strings.Repeat("  ", p.indent)...)
	p.out = append(fmt.Appendf(p.out, layout, args...), '\n')
}

func (p *printer) gap() {
	if p.out[len(p.out)-2] != '\n' {
		p.out = append(p.out, '\n')
	}
}

func (p *printer) block(head string, body func()) {
	p.line("%s {", head)
	p.indent++
	body()
	p.indent--
	p.line("}")
}

// scope is a file or a message.
type scope interface {
	Messages() protoreflect.MessageDescriptors
	Enums() protoreflect.EnumDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

func isGroup(f field) bool {
	return f.Kind() == protoreflect.GroupKind && f.Syntax() == protoreflect.Proto2
}

// declarations prints the contents of a scope. Payloads select messages by index, and a map or group field declares a
// message implicitly. Messages are therefore placed between such fields so that each keeps its index.
func (p *printer) declarations(s scope, fields []field) {
	implicit := map[protoreflect.FullName]bool{}
	for _, f := range slices.Concat(fields, all(s.Extensions())) {
		if f.IsMap() || isGroup(f) {
			implicit[f.Message().FullName()] = true
		}
	}
	pending := all(s.Messages())
	printUpToImplicit := func() {
		for len(pending) > 0 {
			m := pending[0]
			if pending = pending[1:]; implicit[m.FullName()] {
				return
			}
			p.block("message "+string(m.Name()), func() { p.message(m) })
		}
	}
	before := func(fields ...field) {
		for _, f := range fields {
			if f.IsMap() || isGroup(f) {
				printUpToImplicit()
			}
		}
	}
	for _, f := range fields {
		if oneofOf(f) == nil {
			before(f)
			p.field(f)
		}
	}
	printed := map[protoreflect.Name]bool{}
	for _, f := range fields {
		if o := oneofOf(f); o != nil && !printed[o.Name()] {
			printed[o.Name()] = true
			before(all(o.Fields())...)
			p.oneof(o)
		}
	}
	for _, f := range all(s.Extensions()) {
		before(f)
		p.block("extend ."+string(f.ContainingMessage().FullName()), func() { p.field(f) })
	}
	printUpToImplicit()
	for _, e := range all(s.Enums()) {
		p.block("enum "+string(e.Name()), func() { p.enum(e) })
	}
}

func (p *printer) oneof(o protoreflect.OneofDescriptor) {
	p.block("oneof "+string(o.Name()), func() {
		p.optionLines(o)
		for _, f := range ordered(p, o.Fields(), field.Number) {
			p.field(f)
		}
	})
}

func (p *printer) message(m message) {
	p.optionLines(m)
	for _, r := range ordered(p, m.ReservedRanges(), rangeStart[protoreflect.FieldNumber]) {
		p.line("reserved %s;", span(r[0], r[1]-1))
	}
	p.reservedNames(m.ReservedNames())
	for i, r := range all(m.ExtensionRanges()) {
		p.line("extensions %s%s;", span(r[0], r[1]-1), bracket(p.options(m.ExtensionRangeOptions(i))))
	}
	p.declarations(m, ordered(p, m.Fields(), field.Number))
}

func rangeStart[N ~int32](r [2]N) N { return r[0] }

func span[N ~int32](first, last N) string {
	return fmt.Sprint(first) + when(last != first, fmt.Sprint(" to ", last))
}

func (p *printer) reservedNames(names protoreflect.Names) {
	for _, name := range ordered(p, names, func(n protoreflect.Name) string { return string(n) }) {
		if p.file.Syntax() == protoreflect.Editions {
			p.line("reserved %s;", name)
		} else {
			p.line("reserved %s;", quote(string(name)))
		}
	}
}

func (p *printer) field(f field) {
	label := ""
	switch {
	case f.IsMap() || oneofOf(f) != nil:
	case f.IsList() || f.Syntax() == protoreflect.Proto2 || f.ContainingOneof() != nil:
		label = f.Cardinality().String() + " "
	}
	options := bracket(p.fieldOptions(f))
	if isGroup(f) {
		if f.Message().Parent().FullName() != f.Parent().FullName() || p.err != nil {
			p.err = cmp.Or(p.err, fmt.Errorf("group %s is declared outside its scope", f.FullName()))
			return
		}
		head := fmt.Sprintf("%sgroup %s = %d%s", label, f.Message().Name(), f.Number(), options)
		p.block(head, func() { p.message(f.Message()) })
		return
	}
	name := typeName(f)
	if f.IsMap() {
		name = mapName(f)
	}
	p.line("%s%s %s = %d%s;", label, name, f.Name(), f.Number(), options)
}

func mapName(f field) string {
	return "map<" + typeName(f.MapKey()) + ", " + typeName(f.MapValue()) + ">"
}

func typeName(f field) string {
	switch {
	case f.Message() != nil:
		return "." + string(f.Message().FullName())
	case f.Enum() != nil:
		return "." + string(f.Enum().FullName())
	}
	return f.Kind().String()
}

func (p *printer) enum(e protoreflect.EnumDescriptor) {
	p.optionLines(e)
	for _, r := range ordered(p, e.ReservedRanges(), rangeStart[protoreflect.EnumNumber]) {
		p.line("reserved %s;", span(r[0], r[1]))
	}
	p.reservedNames(e.ReservedNames())
	values := all(e.Values())
	if p.normalize {
		// The first value is the default, so it stays first.
		slices.SortStableFunc(values[1:], func(a, b protoreflect.EnumValueDescriptor) int {
			return cmp.Compare(a.Number(), b.Number())
		})
	}
	for _, v := range values {
		p.line("%s = %d%s;", v.Name(), v.Number(), bracket(p.options(v.Options())))
	}
}

func (p *printer) service(s protoreflect.ServiceDescriptor) {
	p.block("service "+string(s.Name()), func() {
		p.optionLines(s)
		for _, m := range all(s.Methods()) {
			head := fmt.Sprintf("rpc %s(%s.%s) returns (%s.%s)", m.Name(),
				when(m.IsStreamingClient(), "stream "), m.Input().FullName(),
				when(m.IsStreamingServer(), "stream "), m.Output().FullName())
			p.block(head, func() { p.optionLines(m) })
		}
	})
}
