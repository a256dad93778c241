package rabbitmq

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// arguments returns the table of a step's options x-NAME and arg.NAME.
func arguments(step harness.Step) amqp.Table {
	args := amqp.Table{}
	maps.Copy(args, table(step, "arg."))
	for name, value := range table(step, "x-") {
		args["x-"+name] = value
	}
	return args
}

// table returns the options whose names have a prefix, without that prefix. It returns nil if there are none.
func table(step harness.Step, prefix string) amqp.Table {
	values := amqp.Table{}
	for _, option := range step.Options() {
		if name, ok := strings.CutPrefix(option[0], prefix); ok {
			values[name] = parseValue(option[1])
		}
	}
	if len(values) == 0 {
		return nil
	}
	return values
}

// parseValue reads true, false, null, a 32-bit integer, [VALUE,...], {NAME:VALUE;...}, TYPE:VALUE, or else a string.
func parseValue(text string) any {
	if items, ok := strings.CutPrefix(text, "["); ok {
		list := []any{}
		for _, item := range strings.FieldsFunc(items, func(r rune) bool { return r == ',' || r == ']' }) {
			list = append(list, parseValue(item))
		}
		return list
	}
	if items, ok := strings.CutPrefix(text, "{"); ok {
		fields := amqp.Table{}
		for _, item := range strings.FieldsFunc(items, func(r rune) bool { return r == ';' || r == '}' }) {
			name, value, _ := strings.Cut(item, ":")
			fields[name] = parseValue(value)
		}
		return fields
	}
	if n, err := strconv.ParseInt(text, 10, 32); err == nil {
		return int32(n)
	}
	if value, ok := map[string]any{"true": true, "false": false, "null": nil}[text]; ok {
		return value
	}
	kind, rest, _ := strings.Cut(text, ":")
	n, _ := strconv.ParseInt(rest, 10, 64)
	x, _ := strconv.ParseFloat(rest, 64)
	typed := map[string]any{
		"int8": int8(n), "uint8": uint8(n), "int16": int16(n), "int64": n, "float32": float32(x), "float64": x,
		"decimal": amqp.Decimal{Scale: 2, Value: int32(n)}, "time": time.Unix(n, 0), "string": rest, "bytes": []byte(rest),
	}
	if value, ok := typed[kind]; ok {
		return value
	}
	return text
}

// formatValue shows a value with its type. A time near the present is "now".
func formatValue(value any) string {
	var items []string
	switch v := value.(type) {
	case nil:
		return "null"
	case bool, int32:
		return fmt.Sprint(v)
	case string:
		if parseValue(v) == any(v) {
			return v
		}
	case []byte:
		return "bytes:" + string(v)
	case time.Time:
		if time.Since(v).Abs() < time.Hour {
			return "now"
		}
		return fmt.Sprint("time:", v.Unix())
	case []any:
		for _, item := range v {
			items = append(items, formatValue(item))
		}
		return "[" + strings.Join(items, ",") + "]"
	case amqp.Table:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			items = append(items, name+"="+formatValue(v[name]))
		}
		return "{" + strings.Join(items, " ") + "}"
	}
	return fmt.Sprintf("%T:%v", value, value)
}
