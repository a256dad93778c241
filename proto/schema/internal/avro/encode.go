package avro

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// FromJSON converts Avro's JSON encoding to the binary encoding. An omitted field takes its default, and an unknown
// field is an error. A union value without a type name takes the first branch that fits.
func (s *Schema) FromJSON(text []byte, _ []int) ([]byte, error) { return s.fromJSON(text, input) }

// FromReadableJSON is FromJSON with logical types as text. It refuses a value that the type cannot hold exactly.
func (s *Schema) FromReadableJSON(text []byte) ([]byte, error) {
	if err := format.CheckSurrogates(text); err != nil {
		return nil, err
	}
	return s.fromJSON(text, readableInput)
}

func (s *Schema) fromJSON(text []byte, purpose purpose) ([]byte, error) {
	v, err := format.ParseJSON(string(text))
	if err != nil {
		return nil, err
	}
	e := encoder{out: []byte{}, steps: format.PayloadSteps(len(text)), purpose: purpose}
	if err := e.value(s.root, v, 0); err != nil {
		return nil, err
	}
	return e.out, s.Validate(e.out, nil)
}

// purpose says how strict an encoder is.
type purpose int

const (
	schemaDefaults purpose = iota // accept what a reader accepts as a default
	input
	readableInput
	mixedInput
	plainInput   // mixedInput, in which a string that may be text or bytes is text
	connectInput // plainInput with bytes in base64
)

func (p purpose) isMixed() bool { return p == mixedInput || p == plainInput || p == connectInput }

type encoder struct {
	purpose   purpose
	out       []byte
	steps     int  // left; defaults and the search for a branch make the work independent of the input's size
	inDefault bool // a default never names the branch of a union
}

func (e *encoder) integer(n int) { e.out = binary.AppendVarint(e.out, int64(n)) }

func (e *encoder) text(s string) {
	e.integer(len(s))
	e.out = append(e.out, s...)
}

func (e *encoder) value(n *node, v any, depth int) error {
	switch e.steps--; {
	case e.steps < 0 || len(e.out) > format.MaxJSONBytes:
		return format.ErrTooComplex
	case depth > format.MaxDepth:
		return format.ErrTooDeep
	case n.kind == "union":
		return e.union(n, v, depth)
	case e.purpose == connectInput && isWrittenBytes(n, v) && !e.inDefault:
		return e.connectBytes(n, v.(string), depth)
	case e.purpose == readableInput && n.logical.name != "" && !e.inDefault:
		return e.logicalValue(n, v, depth)
	case e.purpose.isMixed() && n.logical.name != "" && !e.inDefault:
		return e.mixedValue(n, v, depth)
	}
	if err := e.plain(n, v, depth); err != nil {
		return err
	}
	if text, ok := v.(string); ok && n.logical.isDecimal() && e.purpose != schemaDefaults {
		// Readers take the default "12.34" as five bytes, which is hardly what its author meant.
		if e.purpose != input && decimalText.MatchString(text) {
			return fmt.Errorf("the default %.60q of this %s stands for bytes, not for that number: give a value",
				text, n.logical)
		}
		return checkDecimalBytes(n.logical, text)
	}
	return nil
}

// plain encodes a value without regard to its logical type.
func (e *encoder) plain(n *node, v any, depth int) error {
	fits := false
	switch v := v.(type) {
	case nil:
		fits = n.kind == "null"
	case bool:
		fits, e.out = n.kind == "boolean", append(e.out, 0)
		if v {
			e.out[len(e.out)-1] = 1
		}
	case json.Number:
		fits = e.number(n, string(v))
		if fits && e.purpose == readableInput {
			return checkRounding(n, string(v))
		}
	case string:
		fits = e.quoted(n, v)
	case []any:
		if n.kind == "array" {
			return e.block(len(v), func(i int) error { return e.value(n.children[0], v[i], depth+1) })
		}
	case *format.Object:
		if n.kind == "record" {
			return e.record(n, v, depth)
		}
		if n.kind == "map" {
			return e.block(len(v.Keys), func(i int) error {
				e.steps -= len(v.Keys[i]) / 16
				e.text(v.Keys[i])
				return e.value(n.children[0], v.Values[v.Keys[i]], depth+1)
			})
		}
	}
	if !fits {
		return mismatch{n, v}
	}
	return nil
}

// mismatch is the error for a value of the wrong type. The search for a branch discards most, so it formats late.
type mismatch struct {
	n *node
	v any
}

func (m mismatch) Error() string {
	return fmt.Sprintf("%.60s is not a value of this %s", format.AppendJSON(nil, m.v), m.n.kind)
}

func (e *encoder) number(n *node, text string) bool {
	switch n.kind {
	case "int", "long":
		v, err := strconv.ParseInt(text, 10, 64)
		e.out = binary.AppendVarint(e.out, v)
		return err == nil && (n.kind == "long" || v == int64(int32(v)))
	case "float":
		v, err := strconv.ParseFloat(text, 32)
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(v)))
		return err == nil
	case "double":
		v, err := strconv.ParseFloat(text, 64)
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(v))
		return err == nil
	}
	return false
}

func floatBits(n *node) int {
	if n.kind == "float" {
		return 32
	}
	return 64
}

func isFloatName(s string) bool { return s == "NaN" || s == "Infinity" || s == "-Infinity" }

// checkRounding refuses a number that would lose digits as a float or a double.
func checkRounding(n *node, text string) error {
	if n.kind != "float" && n.kind != "double" {
		return nil
	}
	bits := floatBits(n)
	if f, _ := strconv.ParseFloat(text, bits); !keepsDigits(text, f, bits) {
		return fmt.Errorf("%.60s is not a value of this %s: the nearest is %s", text, n.kind,
			strconv.FormatFloat(f, 'g', -1, bits))
	}
	return nil
}

// quoted encodes the types that JSON holds as a string.
func (e *encoder) quoted(n *node, s string) bool {
	e.steps -= len(s)/16 + len(n.symbols)/256
	switch n.kind {
	case "string":
		e.text(s)
		return true
	case "enum":
		i := slices.Index(n.symbols, s)
		e.integer(i)
		return i >= 0
	case "bytes", "fixed":
		runes := []rune(s)
		if n.kind == "bytes" {
			e.integer(len(runes))
		}
		for _, r := range runes {
			if r > math.MaxUint8 {
				return false
			}
			e.out = append(e.out, byte(r))
		}
		return n.kind == "bytes" || len(runes) == n.size
	}
	return isFloatName(s) && e.number(n, s)
}

func (e *encoder) block(count int, item func(i int) error) error {
	if count > 0 {
		e.integer(count)
	}
	for i := range count {
		if err := item(i); err != nil {
			return err
		}
	}
	e.integer(0)
	return nil
}

func (e *encoder) record(n *node, o *format.Object, depth int) error {
	for _, key := range o.Keys {
		e.steps--
		if _, ok := n.fieldIndex[key]; !ok && !e.inDefault {
			return format.InField(key, errors.New("the schema has no such field"))
		}
	}
	for i, child := range n.children {
		var err error
		name := n.fields[i].name
		if v, ok := o.Values[name]; ok {
			err = e.value(child, v, depth+1)
		} else {
			err = e.defaultValue(n, i, depth+1)
		}
		if err != nil {
			return format.InField(name, err)
		}
	}
	return nil
}

func (e *encoder) defaultValue(record *node, i, depth int) error {
	v, ok := record.defaults[i]
	if !ok {
		return errors.New("the field is missing and has no default")
	}
	defer func(outer bool) { e.inDefault = outer }(e.inDefault)
	e.inDefault = true
	return e.value(record.children[i], v, depth)
}

// mayNameBranch reports whether an object may be a union's value with the name of its branch. From Kafka Connect,
// {"null": null} is a map.
func (e *encoder) mayNameBranch(o *format.Object) bool {
	if len(o.Keys) != 1 || e.inDefault {
		return false
	}
	return e.purpose != connectInput || o.Keys[0] != "null"
}

func (e *encoder) union(n *node, v any, depth int) error {
	if o, ok := v.(*format.Object); ok && e.mayNameBranch(o) {
		e.steps -= len(n.children) / 16
		if i := slices.IndexFunc(n.children, func(branch *node) bool { return branch.name == o.Keys[0] }); i >= 0 {
			e.integer(i)
			return e.value(n.children[i], o.Values[o.Keys[0]], depth+1)
		}
	}
	if e.purpose.isMixed() && !e.inDefault {
		if i := e.standardBranch(n, v, depth+1); i >= 0 {
			e.integer(i)
			return e.value(n.children[i], v, depth+1)
		}
	}
	var closest error = mismatch{n, v}
	start := len(e.out)
	for i, branch := range n.children {
		e.out = e.out[:start]
		e.integer(i)
		err := e.value(branch, v, depth+1)
		if err == nil || e.steps < 0 {
			return err
		}
		if m, ok := errors.AsType[mismatch](err); ok && m.n == branch {
			continue
		}
		closest = err
		if !e.inDefault || e.purpose == schemaDefaults {
			continue
		}
		// Readers take a default as the first branch that fits it, so a later branch would be another value.
		if fits := e.fits(branch, v, depth+1); fits {
			break
		}
	}
	return closest
}

// fits reports whether v is a value of n in Avro's JSON encoding, without regard to logical types.
func (e *encoder) fits(n *node, v any, depth int) bool {
	trial := encoder{steps: e.steps, inDefault: e.inDefault}
	err := trial.value(n, v, depth)
	e.steps = trial.steps
	return err == nil
}
