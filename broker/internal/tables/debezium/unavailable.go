package debezium

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// PostgreSQL does not log a large (TOAST) value that an update leaves unchanged. Debezium sends a placeholder instead,
// in a form that fits the column's type.
const (
	placeholder       = "__debezium_unavailable_value"
	placeholderHstore = `{"` + placeholder + `":"` + placeholder + `"}`
	// placeholderUUID is the version 3 UUID of the placeholder's bytes.
	placeholderUUID   = "b68a35a7-17ad-35b3-af2a-ae46edb4545a"
	placeholderBase64 = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="
	placeholderHex    = "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565"
)

const remedy = "in PostgreSQL, set the table's REPLICA IDENTITY to FULL"

// ClearUnavailable is ClearPlaceholders for an event. Its error also names the nulls that may stand for large values.
func (e *Event) ClearUnavailable() error {
	if e.Type == nil || e.Op == Read { // A snapshot reads every value.
		return nil
	}
	var doubtful []string
	for i := 0; e.lacksOldRow && i < len(e.Type.Fields); i++ {
		if f := e.Type.Fields[i]; mayBeOmitted(f.Type, &e.Row.Items[i]) {
			doubtful = append(doubtful, f.Name)
		}
	}
	err := ClearPlaceholders(e.Type, e.Row)
	if doubtful == nil {
		return err
	}
	doubt := fmt.Sprintf("the null in %.150s may stand for a large value that the database did not send",
		strings.Join(doubtful, ", "))
	if err != nil {
		return fmt.Errorf("%s, and %w", doubt, err)
	}
	return fmt.Errorf("%s: %s", doubt, remedy)
}

var (
	// withoutPlaceholder has the ends of the names of the structs that can be large.
	withoutPlaceholder = []string{".Geometry", ".Geography", ".SparseDoubleVector"}
	// elementsWithPlaceholder are the types whose arrays always have one.
	elementsWithPlaceholder = []string{"io.debezium.data.Uuid", "io.debezium.time.Date"}
)

// inlineBitsMax is a length up to which PostgreSQL always stores a bit string within its row.
const inlineBitsMax = 128

// mayBeOmitted reports whether v is what Debezium sends if its placeholder does not fit the column's type. That is so
// for most arrays, and a schema seldom tells them from the others: text[] and json[] have a placeholder, but inet[] and
// hstore[] have the same schemas and none.
func mayBeOmitted(t *typed.Type, v *typed.Value) bool {
	switch {
	case t.Source == nil:
		return false
	case t.Kind == typed.List:
		isNull := v.Null || len(v.Items) == 0 && t.Source.Number != 0 // A repeated field of Protobuf cannot be null.
		return isNull && !slices.Contains(elementsWithPlaceholder, t.Element.Source.Logical)
	case !v.Null:
		return false
	case t.Source.Logical == "io.debezium.data.Bits":
		length, err := strconv.Atoi(t.Source.Parameters["length"])
		return err != nil || length > inlineBitsMax
	}
	return slices.ContainsFunc(withoutPlaceholder, func(end string) bool {
		return strings.HasSuffix(t.Source.Logical, end)
	})
}

// ClearPlaceholders sets the fields of a row that have Debezium's placeholder to null. The error names those fields.
// It leaves nested structs alone, so a whole event stays as it was sent. The row must not be null.
func ClearPlaceholders(t *typed.Type, row typed.Value) error {
	var names []string
	for i := range t.Fields {
		switch f, v := &t.Fields[i], &row.Items[i]; {
		case v.Null:
		case hasForm(f.Type, typed.Undeclared):
			names = append(names, clearMembers(v)...)
		case isPlaceholder(f.Type, v):
			*v = typed.Value{Null: true}
			names = append(names, f.Name)
		}
	}
	if names == nil {
		return nil
	}
	return fmt.Errorf("the database did not send the unchanged value of %.150s, so the row has null there: %s",
		strings.Join(names, ", "), remedy)
}

func isPlaceholder(t *typed.Type, v *typed.Value) bool {
	if v.Null {
		return false
	}
	switch t.Kind {
	case typed.String, typed.Binary:
		return isPlaceholderText(v.Bytes) || hasForm(t, typed.JSONText) && isPlaceholderJSON(v.Bytes)
	case typed.Map:
		return len(v.Items) == 2 && isPlaceholder(t.Key, &v.Items[0])
	case typed.List:
		return len(v.Items) == 1 && isPlaceholderElement(t.Element, &v.Items[0]) || spellsPlaceholder(v.Items)
	}
	return false
}

func isPlaceholderText(text []byte) bool {
	switch string(text) {
	case placeholder, placeholderHstore, placeholderUUID, placeholderBase64, placeholderHex:
		return true
	}
	return false
}

func isPlaceholderElement(t *typed.Type, v *typed.Value) bool {
	// Some converters write a map as a list of structs, each of which begins with a key.
	if t.Kind == typed.Struct && !v.Null {
		return isPlaceholder(t.Fields[0].Type, &v.Items[0])
	}
	return isPlaceholder(t, v)
}

// placeholderInJSON has the placeholder as JsonConverter writes it for each type.
var placeholderInJSON = func() (texts []string) {
	for _, text := range []string{placeholder, placeholderHstore, placeholderUUID, placeholderBase64} {
		texts = append(texts, strconv.Quote(text), "["+strconv.Quote(text)+"]")
	}
	return append(texts, placeholderHstore, strings.ReplaceAll(fmt.Sprint([]byte(placeholder)), " ", ","))
}()

func isPlaceholderJSON(text []byte) bool {
	return slices.ContainsFunc(placeholderInJSON, func(p string) bool { return p == string(text) })
}

// clearMembers serves the properties that a JSON Schema does not declare. It returns the names of those it has cleared.
func clearMembers(object *typed.Value) (names []string) {
	if !slices.ContainsFunc(placeholderInJSON, func(p string) bool { return bytes.Contains(object.Bytes, []byte(p)) }) {
		return nil
	}
	var members map[string]json.RawMessage
	_ = json.Unmarshal(object.Bytes, &members) // A decoder has written the text.
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if isPlaceholderJSON(members[name]) {
			members[name] = nil
			names = append(names, name)
		}
	}
	if names != nil {
		object.Bytes, _ = json.Marshal(members) // Each member is valid.
	}
	return names
}

func hasForm(t *typed.Type, form typed.Form) bool { return t.Source != nil && t.Source.Form == form }

// spellsPlaceholder recognises the form for arrays of numbers, which has an element for each byte of the placeholder.
// A number's encoding depends on its type, scale and converter. In every encoding, two of those elements are equal
// exactly if their bytes are.
func spellsPlaceholder(items []typed.Value) bool {
	if len(items) != len(placeholder) {
		return false
	}
	for i := range items {
		for j := range i {
			if equal(items[i], items[j]) != (placeholder[i] == placeholder[j]) {
				return false
			}
		}
	}
	return true
}

func equal(a, b typed.Value) bool {
	if len(a.Items)+len(b.Items) > 0 { // The other fields of a nested value belong to its decoder.
		return slices.EqualFunc(a.Items, b.Items, equal)
	}
	sameNumber := a.Int == b.Int && a.Float == b.Float
	return a.Null == b.Null && sameNumber && bytes.Equal(a.Bytes, b.Bytes)
}
