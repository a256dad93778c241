package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// Validate checks the binary encoding of one value. It allocates only for an error.
func (s *Schema) Validate(payload []byte, _ []int) error {
	d := decoder{in: payload}
	return d.run(s.root)
}

// ToJSON converts the binary encoding to Avro's JSON encoding.
func (s *Schema) ToJSON(payload []byte, _ []int) ([]byte, error) { return s.toJSON(payload, false) }

// ToReadableJSON is ToJSON with logical types as text.
func (s *Schema) ToReadableJSON(payload []byte) ([]byte, error) { return s.toJSON(payload, true) }

// ToPlainJSON is ToReadableJSON without the names of union branches.
func (s *Schema) ToPlainJSON(payload []byte) ([]byte, error) {
	d := decoder{in: payload, convert: true, readable: true, bare: true}
	if err := d.run(s.root); err != nil {
		return nil, err
	}
	return d.out, nil
}

func (s *Schema) toJSON(payload []byte, readable bool) ([]byte, error) {
	d := decoder{in: payload, convert: true, readable: readable}
	if err := d.run(s.root); err != nil {
		return nil, err
	}
	return d.out, nil
}

// decoder walks a payload without building values. After the first error, its methods read nothing.
type decoder struct {
	in, out []byte
	convert bool // write JSON to out
	steps   int  // values left; a null or an empty record takes no bytes, so the input alone is no bound
	err     error

	readable bool // write logical types as text
	bare     bool // write only the value of a union
	maxOut   int  // if positive, a second limit on out
}

func (d *decoder) run(root *node) error {
	d.steps = format.PayloadSteps(len(d.in))
	d.value(root, 0)
	d.end()
	return d.err
}

func (d *decoder) end() {
	if len(d.in) > 0 {
		d.fail(fmt.Errorf("%d bytes follow the value", len(d.in)))
	}
}

func (d *decoder) fail(err error) {
	if d.err == nil {
		d.err, d.in, d.convert = err, nil, false
	}
}

func (d *decoder) write(parts ...string) {
	if d.convert {
		for _, part := range parts {
			d.out = append(d.out, part...)
		}
	}
}

func (d *decoder) key(before, name string) {
	if d.convert {
		d.out = append(format.AppendString(append(d.out, before...), name), ':')
	}
}

func (d *decoder) integer(what string, low, high int64) int64 {
	v, n := binary.Varint(d.in)
	switch {
	case n <= 0:
		d.fail(fmt.Errorf("truncated or invalid %s", what))
	case v < low || v > high:
		d.fail(fmt.Errorf("%s %d is out of range", what, v))
	default:
		d.in = d.in[n:]
		return v
	}
	return 0
}

func (d *decoder) take(n int) (b []byte) {
	if n > len(d.in) {
		d.fail(fmt.Errorf("truncated: %d bytes are needed and %d remain", n, len(d.in)))
		return nil
	}
	b, d.in = d.in[:n], d.in[n:]
	return b
}

func (d *decoder) length() int { return int(d.integer("length", 0, math.MaxInt32)) }

// content reads bytes, a string or a fixed.
func (d *decoder) content(n *node) []byte {
	if n.kind == "fixed" {
		return d.take(n.size)
	}
	return d.take(d.length())
}

func (d *decoder) value(n *node, depth int) {
	switch d.steps--; {
	case d.steps < 0:
		d.fail(format.ErrTooComplex)
	case depth > format.MaxDepth:
		d.fail(format.ErrTooDeep)
	case len(d.out) > format.MaxJSONBytes:
		d.fail(format.ErrJSONTooLarge)
	case d.maxOut > 0 && len(d.out) > d.maxOut:
		d.fail(format.ErrTooMuchText)
	}
	switch {
	case d.err != nil:
	case d.readable && n.logical.name != "":
		d.logicalValue(n, depth)
	default:
		d.plain(n, depth)
	}
}

// plain reads a value without regard to its logical type.
func (d *decoder) plain(n *node, depth int) {
	switch n.kind {
	case "null":
		d.write("null")
	case "boolean":
		d.write(strconv.FormatBool(d.boolean()))
	case "int":
		d.number(d.integer("int", math.MinInt32, math.MaxInt32))
	case "long":
		d.number(d.integer("long", math.MinInt64, math.MaxInt64))
	case "float":
		if b := d.take(4); d.convert {
			d.float(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
		}
	case "double":
		if b := d.take(8); d.convert {
			d.float(math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
		}
	case "string":
		d.text()
	case "bytes":
		d.bytes(d.length())
	case "fixed":
		d.bytes(n.size)
	case "enum":
		if i := d.integer("enum index", 0, int64(len(n.symbols)-1)); d.convert {
			d.out = format.AppendString(d.out, n.symbols[i])
		}
	case "union":
		d.union(n, depth)
	case "record":
		d.record(n, depth)
	case "array":
		d.blocks(n, depth, "[", "]")
	case "map":
		d.blocks(n, depth, "{", "}")
	}
}

func (d *decoder) boolean() bool {
	switch b := d.take(1); {
	case d.err != nil:
	case b[0] > 1:
		d.fail(fmt.Errorf("boolean %d is out of range", b[0]))
	default:
		return b[0] == 1
	}
	return false
}

func (d *decoder) number(v int64) {
	if d.convert {
		d.out = strconv.AppendInt(d.out, v, 10)
	}
}

func (d *decoder) float(v float64, bits int) {
	switch {
	case math.IsNaN(v):
		d.out = format.AppendString(d.out, "NaN")
	case math.IsInf(v, 1):
		d.out = format.AppendString(d.out, "Infinity")
	case math.IsInf(v, -1):
		d.out = format.AppendString(d.out, "-Infinity")
	case math.Abs(v) >= 1 && math.Abs(v) < 1e21:
		d.out = strconv.AppendFloat(d.out, v, 'f', -1, bits)
	default:
		d.out = strconv.AppendFloat(d.out, v, 'g', -1, bits)
	}
}

func (d *decoder) utf8() []byte {
	b := d.take(d.length())
	if !utf8.Valid(b) {
		d.fail(errors.New("the string is not valid UTF-8"))
	}
	return b
}

func (d *decoder) text() {
	if b := d.utf8(); d.convert {
		d.out = format.AppendString(d.out, string(b))
	}
}

func (d *decoder) bytes(n int) {
	if b := d.take(n); d.convert {
		d.out = append(d.out, '"')
		for _, c := range b {
			d.out = format.AppendRune(d.out, rune(c))
		}
		d.out = append(d.out, '"')
	}
}

func (d *decoder) union(n *node, depth int) {
	switch i := d.integer("union index", 0, int64(len(n.children)-1)); {
	case d.err != nil:
	case n.children[i].kind == "null":
		d.write("null")
	case d.bare:
		d.value(n.children[i], depth+1)
	default:
		d.key("{", n.children[i].name)
		d.value(n.children[i], depth+1)
		d.write("}")
	}
}

func (d *decoder) record(n *node, depth int) {
	d.write("{")
	separator := ""
	for i, child := range n.children {
		name := n.fields[i].name
		d.key(separator, name)
		separator = ","
		if d.value(child, depth+1); d.err != nil {
			d.err = format.InField(name, d.err)
			return
		}
	}
	d.write("}")
}

// blockHeader begins a block of an array or map. A block with a negative count also states its size in bytes, and any
// other block gets the size -1.
func (d *decoder) blockHeader() (count, size int) {
	count = int(d.integer("block count", -math.MaxInt32, math.MaxInt32))
	if count < 0 {
		return -count, d.length()
	}
	return count, -1
}

// checkBlock ends a block. before is the length of the input after the block's header.
func (d *decoder) checkBlock(before, size int) {
	if size >= 0 && before-len(d.in) != size {
		d.fail(errors.New("a block does not have its stated size"))
	}
}

// blocks reads an array or map.
func (d *decoder) blocks(n *node, depth int, opening, closing string) {
	d.write(opening)
	for separator := ""; d.err == nil; {
		count, size := d.blockHeader()
		if count == 0 {
			break
		}
		before := len(d.in)
		for ; count > 0 && d.err == nil; count-- {
			d.write(separator)
			separator = ","
			if n.kind == "map" {
				d.text()
				d.write(":")
			}
			d.value(n.children[0], depth+1)
		}
		d.checkBlock(before, size)
	}
	d.write(closing)
}
