// Package typedtest checks types and values against the rules of package typed, and prints them for comparisons.
package typedtest

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// CheckType returns an error if t breaks a rule, or has more than the given levels.
func CheckType(t *typed.Type, levels int) error {
	switch {
	case levels == 0:
		return errors.New("the type is too deep")
	case t.Kind < typed.Bool || t.Kind > typed.Map:
		return fmt.Errorf("the kind %d is unknown", t.Kind)
	case t.Kind == typed.Decimal && (t.Precision < max(1, t.Scale) || t.Precision > 38 || t.Scale < 0):
		return fmt.Errorf("%s is invalid", Describe(t))
	case t.Kind == typed.Struct && len(t.Fields) == 0:
		return errors.New("a struct has no fields")
	case t.Kind == typed.Map && t.Key.Kind >= typed.Struct:
		return errors.New("the keys of a map are not primitive")
	case t.Kind == typed.List || t.Kind == typed.Map:
		return CheckType(t.Element, levels-1)
	}
	names := map[string]bool{}
	for _, f := range t.Fields {
		if names[f.Name] {
			return fmt.Errorf("two fields are named %q", f.Name)
		}
		names[f.Name] = true
		if err := CheckType(f.Type, levels-1); err != nil {
			return err
		}
	}
	return nil
}

// Check returns an error unless v is a value of t.
func Check(t *typed.Type, v typed.Value) error {
	if v.Null {
		return nil
	}
	if !fits(t, v) {
		return fmt.Errorf("%+v is not a value of %s", v, Describe(t))
	}
	for i, item := range v.Items {
		if err := Check(itemType(t, i), item); err != nil {
			return err
		}
	}
	return nil
}

func fits(t *typed.Type, v typed.Value) bool {
	if t.Kind < typed.Struct && len(v.Items) > 0 {
		return false
	}
	switch t.Kind {
	case typed.Bool:
		return v.Int == 0 || v.Int == 1
	case typed.Int, typed.Date:
		return v.Int == int64(int32(v.Int))
	case typed.Float:
		return math.IsNaN(v.Float) || v.Float == float64(float32(v.Float))
	case typed.Decimal:
		digits := strings.TrimPrefix(unscaled(v.Bytes).String(), "-")
		return len(v.Bytes) > 0 && len(v.Bytes) <= 16 && len(digits) <= t.Precision
	case typed.Time:
		return v.Int >= 0 && v.Int < (24*time.Hour).Microseconds()
	case typed.String:
		return utf8.Valid(v.Bytes)
	case typed.Struct:
		return len(v.Items) == len(t.Fields)
	case typed.Map:
		keys := map[string]bool{"null": true}
		for i := 0; i < len(v.Items); i += 2 {
			keys[Show(t.Key, v.Items[i])] = true
		}
		return 2*(len(keys)-1) == len(v.Items)
	}
	return true
}

func itemType(t *typed.Type, i int) *typed.Type {
	switch {
	case t.Kind == typed.Struct:
		return t.Fields[i].Type
	case t.Kind == typed.Map && i%2 == 0:
		return t.Key
	}
	return t.Element
}

func unscaled(b []byte) *big.Int {
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return n
}

var kindNames = map[typed.Kind]string{typed.Bool: "bool", typed.Int: "int", typed.Long: "long", typed.Float: "float",
	typed.Double: "double", typed.Date: "date", typed.Time: "time", typed.Timestamp: "timestamp",
	typed.TimestampTZ: "timestamptz", typed.String: "string", typed.Binary: "binary"}

// Describe returns a type as in "{a:long b:[string] c:map[string]bool}".
func Describe(t *typed.Type) string {
	switch t.Kind {
	case typed.Decimal:
		return fmt.Sprintf("decimal(%d,%d)", t.Precision, t.Scale)
	case typed.List:
		return "[" + Describe(t.Element) + "]"
	case typed.Map:
		return "map[" + Describe(t.Key) + "]" + Describe(t.Element)
	case typed.Struct:
		var fields []string
		for _, f := range t.Fields {
			fields = append(fields, f.Name+":"+Describe(f.Type))
		}
		return "{" + strings.Join(fields, " ") + "}"
	}
	return kindNames[t.Kind]
}

// Show returns a value as in "{1 ['x' null] map['k':0]}". It sorts maps, and prints a decimal without its point.
func Show(t *typed.Type, v typed.Value) string {
	if v.Null {
		return "null"
	}
	var items []string
	for i, item := range v.Items {
		text := Show(itemType(t, i), item)
		if t.Kind == typed.Map && i%2 == 1 {
			items[i/2] += ":" + text
		} else {
			items = append(items, text)
		}
	}
	switch t.Kind {
	case typed.Float, typed.Double:
		return fmt.Sprint(v.Float)
	case typed.Decimal:
		return unscaled(v.Bytes).String()
	case typed.String:
		return "'" + string(v.Bytes) + "'"
	case typed.Binary:
		return fmt.Sprintf("0x%x", v.Bytes)
	case typed.Struct:
		return "{" + strings.Join(items, " ") + "}"
	case typed.List:
		return "[" + strings.Join(items, " ") + "]"
	case typed.Map:
		slices.Sort(items)
		return "map[" + strings.Join(items, " ") + "]"
	}
	return strconv.FormatInt(v.Int, 10)
}
