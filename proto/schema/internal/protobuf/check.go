package protobuf

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// Check applies the language guide's rules for updating a message type. As in Confluent's registry, the names of the
// package and its messages must also stay, because deserializers find generated classes by them.
func Check(c *format.Checker, reader, writer *Schema) {
	if r, w := reader.file.Package(), writer.file.Package(); r != w {
		c.Report("package", "PACKAGE_CHANGED", "the reader has %q and the writer has %q", r, w)
	}
	checker{c}.messages(reader.file.Messages(), writer.file.Messages())
}

type checker struct{ *format.Checker }

func pathOf(d protoreflect.Descriptor) string { return string(d.FullName()) }

func (c checker) messages(readers, writers protoreflect.MessageDescriptors) {
	read := byName(all(readers))
	for _, w := range all(writers) {
		switch r := read[w.Name()]; {
		case w.IsMapEntry():
		case r == nil:
			c.Report(pathOf(w), "MESSAGE_REMOVED", "the reader lacks this message")
		default:
			c.message(r, w)
		}
	}
}

// byName indexes descriptors. The compiler's own lookups take linear time.
func byName[D protoreflect.Descriptor](list []D) map[protoreflect.Name]D {
	named := map[protoreflect.Name]D{}
	for _, d := range list {
		named[d.Name()] = d
	}
	return named
}

func byNumber(m message) map[protoreflect.FieldNumber]field {
	fields := map[protoreflect.FieldNumber]field{}
	for _, f := range all(m.Fields()) {
		fields[f.Number()] = f
	}
	return fields
}

func required(f field) bool { return f != nil && f.Cardinality() == protoreflect.Required }

func (c checker) message(r, w message) {
	c.Pair(r, w, func() {
		read, written := byNumber(r), byNumber(w)
		for _, f := range all(r.Fields()) {
			source := written[f.Number()]
			if required(f) && !required(source) {
				c.Report(pathOf(f), "REQUIRED_FIELD_ADDED", "only the reader requires field %d", f.Number())
			}
			if source != nil {
				c.field(pathOf(f), f, source)
			}
		}
		for _, f := range all(w.Fields()) {
			if required(f) && read[f.Number()] == nil {
				c.Report(pathOf(f), "REQUIRED_FIELD_REMOVED", "the reader lacks required field %d", f.Number())
			}
		}
		for _, o := range all(r.Oneofs()) {
			c.readOneof(o, written)
		}
		kept := byName(all(r.Oneofs()))
		for _, o := range all(w.Oneofs()) {
			c.writtenOneof(o, kept[o.Name()] != nil, read)
		}
		c.messages(r.Messages(), w.Messages())
	})
}

// readOneof checks that the writer can set at most one field of the reader's oneof.
func (c checker) readOneof(o protoreflect.OneofDescriptor, written map[protoreflect.FieldNumber]field) {
	var plain, oneofs []string
	for _, f := range all(o.Fields()) {
		switch source := written[f.Number()]; {
		case source == nil:
		case oneofOf(source) == nil:
			plain = append(plain, string(source.Name()))
		default:
			oneofs = append(oneofs, string(oneofOf(source).Name()))
		}
	}
	slices.Sort(oneofs)
	rule := "FIELD_MOVED_TO_EXISTING_ONEOF"
	if len(plain) > 1 {
		rule = "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
	}
	if names := slices.Concat(plain, slices.Compact(oneofs)); len(names) > 1 {
		c.Report(pathOf(o), rule, "the writer can set %s, but the reader keeps only one", strings.Join(names, " and "))
	}
}

// writtenOneof checks that the reader knows every case of the writer's oneof, unless it drops the whole oneof.
func (c checker) writtenOneof(o protoreflect.OneofDescriptor, kept bool, read map[protoreflect.FieldNumber]field) {
	missing := slices.DeleteFunc(all(o.Fields()), func(f field) bool { return read[f.Number()] != nil })
	if o.IsSynthetic() || len(missing) == o.Fields().Len() && !kept {
		return
	}
	for _, f := range missing {
		c.Report(pathOf(f), "ONEOF_FIELD_REMOVED", "the reader lacks field %d of oneof %s", f.Number(), o.Name())
	}
}

func (c checker) field(path string, r, w field) {
	report := func(rule string) {
		c.Report(path, rule, "the writer's %s cannot be read as %s", describe(w), describe(r))
	}
	switch isMessage := r.Message() != nil; {
	case r.IsMap() != w.IsMap() || r.Kind() != w.Kind() && (isMessage || w.Message() != nil):
		report("FIELD_KIND_CHANGED")
	case r.IsMap():
		c.field(path, r.MapKey(), w.MapKey())
		c.field(path, r.MapValue(), w.MapValue())
	case isMessage && localName(r.Message()) != localName(w.Message()):
		report("FIELD_NAMED_TYPE_CHANGED")
	case isMessage:
		c.message(r.Message(), w.Message())
	case encoding(r) != encoding(w):
		report("FIELD_SCALAR_KIND_CHANGED")
	case encoding(r) != protoreflect.BytesKind && r.IsList() != w.IsList() && (w.IsList() || w.HasPresence()):
		report("FIELD_NUMERIC_LABEL_CHANGED")
	}
}

func describe(f field) string {
	if f.IsMap() {
		return mapName(f)
	}
	return when(f.IsList(), "repeated ") + strings.TrimPrefix(typeName(f), ".")
}

func localName(m message) string {
	return strings.TrimPrefix(pathOf(m), string(m.ParentFile().Package())+".")
}

// encoding returns the same kind for all scalar types that are interchangeable on the wire.
func encoding(f field) protoreflect.Kind {
	switch f.Kind() {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind,
		protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	}
	return f.Kind()
}
