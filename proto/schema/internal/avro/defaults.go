package avro

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// floatDefault returns the default of a field. Java reads a quoted default of a float or a double as a number, and
// refuses the schema if it is none.
func floatDefault(n *node, v any) (_ any, ok bool) {
	text, quoted := v.(string)
	if !quoted || n.kind != "float" && n.kind != "double" || isFloatName(text) {
		return v, true
	}
	text = strings.TrimSpace(text)
	if end := len(text) - 1; end > 0 && strings.ContainsAny(text[end:], "fFdD") {
		text = text[:end]
	}
	if _, err := strconv.ParseFloat(text, 64); err != nil || !decimalText.MatchString(text) {
		return v, false
	}
	return javaFloat(json.Number(text), 64), true
}

// loadDefaults reads the defaults of all records, and then drops those that are not values of their fields' types.
// Confluent's registry accepts such defaults, so existing schemas have them.
func (p *parser) loadDefaults() error {
	known := p.known
	for _, n := range known {
		n.defaults = map[int]any{}
		for i, f := range n.fields {
			if v, ok := f.def.Values["default"]; ok {
				n.defaults[i], _ = floatDefault(n.children[i], v)
			}
		}
	}
	e := encoder{steps: format.MaxBytes}
	for _, name := range slices.Sorted(maps.Keys(known)) {
		n := known[name]
		for _, i := range slices.Sorted(maps.Keys(n.defaults)) {
			if err := e.defaultValue(n, i, 0); errors.Is(err, format.ErrTooComplex) {
				return fmt.Errorf("default of %s.%s: %w", name, n.fields[i].name, err)
			} else if err != nil {
				delete(n.defaults, i)
				p.lax = p.lax || errors.Is(err, format.ErrTooDeep)
			}
		}
	}
	return nil
}
