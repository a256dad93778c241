package xstream

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

func elementOf(value any) element {
	switch v := value.(type) {
	case nil:
		return element{name: "null"}
	case map[string]any:
		e := element{name: "map"}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			e.children = append(e.children, element{name: "entry", children: []element{elementOf(key), elementOf(v[key])}})
		}
		return e
	case []any:
		e := element{name: "list"}
		for _, item := range v {
			e.children = append(e.children, elementOf(item))
		}
		return e
	case bool:
		return element{name: "boolean", text: fmt.Sprint(v)}
	case int8:
		return element{name: "byte", text: fmt.Sprint(v)}
	case int16, uint8:
		return element{name: "short", text: fmt.Sprint(v)}
	case int32, uint16:
		return element{name: "int", text: fmt.Sprint(v)}
	case int64, uint32:
		return element{name: "long", text: fmt.Sprint(v)}
	case float32:
		return element{name: "float", text: javaFloat(float64(v), 32)}
	case float64:
		return element{name: "double", text: javaFloat(v, 64)}
	case jms.Char:
		return element{name: "char", text: string(rune(v))}
	case []byte:
		return element{name: "byte-array", text: base64.StdEncoding.EncodeToString(v)}
	}
	return element{name: "string", text: string(mq.Text(value))}
}

// javaFloat formats a number as Java's Double.toString does.
func javaFloat(v float64, bits int) string {
	withPoint := func(digits string) string {
		if strings.Contains(digits, ".") {
			return digits
		}
		return digits + ".0"
	}
	switch size := math.Abs(v); {
	case math.IsNaN(v):
		return "NaN"
	case math.IsInf(v, 1):
		return "Infinity"
	case math.IsInf(v, -1):
		return "-Infinity"
	case size == 0, size >= 1e-3 && size < 1e7:
		return withPoint(strconv.FormatFloat(v, 'f', -1, bits))
	}
	digits, exponent, _ := strings.Cut(strconv.FormatFloat(v, 'E', -1, bits), "E")
	power, _ := strconv.Atoi(exponent)
	return withPoint(digits) + "E" + strconv.Itoa(power)
}

// value is the inverse of elementOf.
func (e element) value() (any, error) {
	switch e.name {
	case "null":
		return nil, nil
	case "map", "linked-hash-map", "tree-map", "hashtable":
		return e.entries()
	case "list":
		return e.items()
	case "string":
		return e.text, nil
	case "boolean":
		return strings.EqualFold(e.text, "true"), nil
	case "byte":
		return integer[int8](e.text, 8)
	case "short":
		return integer[int16](e.text, 16)
	case "int":
		return integer[int32](e.text, 32)
	case "long":
		return integer[int64](e.text, 64)
	case "float":
		v, err := strconv.ParseFloat(e.text, 32)
		return float32(v), err
	case "double":
		return strconv.ParseFloat(e.text, 64)
	case "char":
		r, _ := utf8.DecodeRuneInString(e.text + "\x00")
		return jms.Char(r), nil
	case "byte-array":
		return base64.StdEncoding.DecodeString(e.text)
	}
	return nil, fmt.Errorf("a map message cannot hold the type %.80q", e.name)
}

func integer[T int8 | int16 | int32 | int64](text string, bits int) (T, error) {
	n, err := strconv.ParseInt(text, 10, bits)
	return T(n), err
}

func (e element) items() ([]any, error) {
	if err := e.checkNoText(); err != nil {
		return nil, err
	}
	items := make([]any, len(e.children))
	for i, child := range e.children {
		item, err := child.value()
		if err != nil {
			return nil, err
		}
		items[i] = item
	}
	return items, nil
}

func (e element) entries() (map[string]any, error) {
	if err := e.checkNoText(); err != nil {
		return nil, err
	}
	entries := map[string]any{}
	for _, entry := range e.children {
		if len(entry.children) != 2 || entry.children[0].name != "string" {
			return nil, errors.New("an entry must have a string and a value")
		}
		if err := entry.checkNoText(); err != nil {
			return nil, err
		}
		key := entry.children[0].text
		if len(key) > mq.MaxName {
			return nil, fmt.Errorf("a key has more than %d bytes", mq.MaxName)
		}
		value, err := entry.children[1].value()
		if err != nil {
			return nil, err
		}
		entries[key] = value
	}
	return entries, nil
}

// checkNoText fails if a map, an entry or a list has text other than indentation.
func (e element) checkNoText() error {
	if strings.TrimSpace(e.text) != "" {
		return fmt.Errorf("the element %.80q cannot hold text", e.name)
	}
	return nil
}
