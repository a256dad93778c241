package avro

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

var strictName = regexp.MustCompile(`^[A-Za-z_]\w*(\.[A-Za-z_]\w*)*$`)

// Lax reports whether a parser that follows the specification strictly may refuse the schema or one of its references.
func (s *Schema) Lax() bool { return s.lax }

// noteLaxType checks the definition of a type that the parser has read.
func (p *parser) noteLaxType(n *node) {
	p.lax = p.lax || hasLaxAttribute(n.def) || hasLaxContent(n) || hasLaxDecimal(n)
	if isNamed(n.kind) {
		p.lax = p.lax || isLaxName(n.name) || slices.ContainsFunc(n.symbols, isLaxName) || hasLaxFields(n)
	}
}

func isLaxName(name string) bool { return !strictName.MatchString(name) }

// hasLaxAttribute reports whether a standard attribute has the wrong JSON type.
func hasLaxAttribute(o *format.Object) bool {
	for key, v := range o.Values {
		valid := true
		switch key {
		case "name", "namespace", "doc", "logicalType":
			_, valid = v.(string)
		case "aliases":
			_, valid = stringsOf(v)
		case "precision", "scale":
			number, _ := v.(json.Number)
			_, err := strconv.ParseInt(string(number), 10, 32)
			valid = err == nil
		}
		if !valid {
			return true
		}
	}
	return false
}

// hasLaxContent reports whether a type has the attributes of another kind, or an enum has a default that is no symbol.
func hasLaxContent(n *node) bool {
	for _, key := range contentKeys {
		if _, present := n.def.Values[key]; present && key != contentKeys[n.kind] {
			return true
		}
	}
	_, present := n.def.Values["default"]
	return n.kind == "enum" && present && !n.hasDefault
}

func hasLaxDecimal(n *node) bool {
	return n.logical.name == "decimal" && (n.logical.precision == 0 || n.logical.precision > maxDigits)
}

func hasLaxFields(n *node) bool {
	var all []string
	for _, f := range n.fields {
		order, ordered := f.def.Values["order"]
		laxOrder := ordered && order != "ascending" && order != f.order
		if laxOrder || isLaxName(f.name) || hasLaxAttribute(f.def) || f.def.Values["logicalType"] == "decimal" {
			return true
		}
		aliases, _ := stringsOf(f.def.Values["aliases"])
		all = append(append(all, f.name), aliases...)
	}
	return len(distinct(all)) < len(all)
}
