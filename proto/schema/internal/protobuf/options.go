package protobuf

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

func (p *printer) optionLines(d protoreflect.Descriptor) {
	for _, option := range p.options(d.Options()) {
		p.line("option %s;", option)
	}
}

func bracket(options []string) string {
	return when(len(options) > 0, " ["+strings.Join(options, ", ")+"]")
}

func (p *printer) fieldOptions(f field) (options []string) {
	if f.HasDefault() {
		options = append(options, "default = "+literal(f, f.Default()))
	}
	if name := f.JSONName(); !f.IsExtension() && name != "" && name != defaultJSONName(string(f.Name())) {
		options = append(options, "json_name = "+quote(name))
	}
	return append(options, p.options(f.Options())...)
}

func defaultJSONName(fieldName string) string {
	words := strings.Split(fieldName, "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

// options returns "name = value" for each option. A descriptor carries custom options as unknown fields, so they are
// decoded again with the file's extensions.
func (p *printer) options(options proto.Message) []string {
	if proto.Size(options) == 0 {
		return nil
	}
	decoded := options.ProtoReflect().New()
	raw, err := proto.Marshal(options)
	if err == nil {
		decoder := proto.UnmarshalOptions{Resolver: linker.ResolverFromFile(p.file), RecursionLimit: format.MaxDepth}
		err = decoder.Unmarshal(raw, decoded.Interface())
	}
	if err != nil {
		p.err = fmt.Errorf("invalid option: %w", err)
		return nil
	}
	return assignments(decoded, "(.%s)", " = ")
}

// assignments lists the values of a message by field number. Package prototext varies its output between builds.
func assignments(m protoreflect.Message, extensionLayout, operator string) (out []string) {
	var fields []field
	for f := range m.Range {
		fields = append(fields, f)
	}
	slices.SortFunc(fields, func(a, b field) int { return int(a.Number() - b.Number()) })
	for _, f := range fields {
		name := f.TextName()
		if f.IsExtension() {
			name = fmt.Sprintf(extensionLayout, f.FullName())
		}
		for _, value := range literals(f, m.Get(f)) {
			out = append(out, name+operator+value)
		}
	}
	return out
}

func literals(f field, v protoreflect.Value) (out []string) {
	switch {
	case f.IsMap():
		for key, value := range v.Map().Range {
			out = append(out, "{key: "+literal(f.MapKey(), key.Value())+", value: "+literal(f.MapValue(), value)+"}")
		}
		slices.Sort(out)
	case f.IsList():
		for _, item := range all(v.List()) {
			out = append(out, literal(f, item))
		}
	default:
		out = append(out, literal(f, v))
	}
	return out
}

func literal(f field, v protoreflect.Value) string {
	switch v := v.Interface().(type) {
	case protoreflect.Message:
		return "{" + strings.Join(assignments(v, "[%s]", ": "), ", ") + "}"
	case protoreflect.EnumNumber:
		if value := f.Enum().Values().ByNumber(v); value != nil {
			return string(value.Name())
		}
	case string:
		return quote(v)
	case []byte:
		return quote(string(v))
	case float32, float64:
		return strings.ToLower(strings.TrimPrefix(fmt.Sprint(v), "+"))
	}
	return v.String()
}

// quote returns a string literal. It keeps valid UTF-8, and does not depend on the Unicode version as strconv does.
func quote(s string) string {
	b := []byte{'"'}
	binary := strings.ToValidUTF8(s, "") != s
	for _, c := range []byte(s) {
		if c >= 0x80 && !binary {
			b = append(b, c)
			continue
		}
		escaped := strconv.Quote(string([]byte{c}))
		b = append(b, escaped[1:len(escaped)-1]...)
	}
	return string(append(b, '"'))
}
