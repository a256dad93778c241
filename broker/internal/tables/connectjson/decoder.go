package connectjson

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

const (
	// valuesMax bounds the values of one payload, and bufferValues those whose memory the next payload uses again.
	valuesMax    = 1 << 20
	bufferValues = 1 << 10
	// bytesPerValue is how many bytes beyond those of the payload count as one value.
	bytesPerValue = 32
)

var errTooManyValues = errors.New("it has too many values")

// Decoder implements typed.Decoder. A field that is null or absent is null, even if it has a default.
type Decoder struct {
	root     *node
	values   *values
	encoding string
}

// Type implements typed.Decoder.
func (d *Decoder) Type() *typed.Type { return d.root.Type }

// Name returns that of the schema. As in Message.Encoding, the name of a string does not count.
func (d *Decoder) Name() string {
	if d.root.Kind == typed.String && !d.root.isText {
		return ""
	}
	return cmp.Or(d.root.name, d.root.Source.Logical)
}

// Decode implements typed.Decoder.
func (d *Decoder) Decode(payload []byte) (v typed.Value, err error) {
	err = check(payload)
	if err == nil {
		d.values.reset(len(payload))
		v, err = d.value(d.root, bytes.Trim(payload, space))
	}
	if err != nil {
		return typed.Value{}, fmt.Errorf("the payload does not match the schema within the record: %w", err)
	}
	return v, nil
}

// values has the memory of one payload's values.
type values struct {
	buffer []typed.Value
	left   int
}

// reset ties the limit to the payload's size, because an absent field takes memory and no text.
func (vs *values) reset(payloadBytes int) {
	if vs.buffer == nil {
		vs.buffer = make([]typed.Value, 0, bufferValues)
	}
	clear(vs.buffer)
	vs.buffer, vs.left = vs.buffer[:0], min(typesMax+payloadBytes, valuesMax)
}

func (vs *values) nulls(n int) (items []typed.Value, _ error) {
	if n > vs.left {
		return nil, errTooManyValues
	}
	vs.left -= n
	if start := len(vs.buffer); start+n <= bufferValues {
		vs.buffer = vs.buffer[:start+n]
		items = vs.buffer[start : start+n : start+n]
	} else {
		items = make([]typed.Value, n)
	}
	for i := range items {
		items[i].Null = true
	}
	return items, nil
}

func misfit(text []byte, want string) error { return fmt.Errorf("%.60s is not %s", text, want) }

func (d *Decoder) value(n *node, text []byte) (typed.Value, error) {
	switch {
	case isNull(text):
		return typed.Value{Null: true}, nil
	case n.Source.Form == typed.AlwaysNull:
		return typed.Value{}, errors.New("the schema is null")
	case n.Source.Form == typed.Empty:
		_, err := d.object(n, text)
		return typed.Value{Bytes: text}, err
	case n.isText:
		return typed.Value{Bytes: text}, nil
	case n.Kind == typed.Struct:
		return d.object(n, text)
	case n.Kind == typed.List:
		return d.array(n, text)
	case n.Kind == typed.Map:
		return d.mapping(n, text)
	}
	v, err := primitive(n.Type, text)
	// A decimal that is a JSON number can be far longer than its text.
	d.values.left -= max(len(v.Bytes)-len(text), 0) / bytesPerValue
	if d.values.left < 0 {
		return v, errTooManyValues
	}
	return v, err
}

func (d *Decoder) object(n *node, text []byte) (v typed.Value, err error) {
	members, ok := partsOf(text, '{')
	if !ok {
		return v, misfit(text, "an object")
	}
	v.Items, err = d.values.nulls(len(n.parts))
	for err == nil && len(members) > 0 {
		name, value := members.member()
		i, declared := n.byName[string(name)]
		if !declared {
			return v, fmt.Errorf("the schema has no field %.100q", name)
		}
		v.Items[i], err = d.value(n.parts[i], value)
		if err != nil {
			return v, fmt.Errorf("%.100s: %w", name, err)
		}
	}
	return v, err
}

func (d *Decoder) array(n *node, text []byte) (v typed.Value, err error) {
	elements, ok := partsOf(text, '[')
	if !ok {
		return v, misfit(text, "an array")
	}
	v.Items, err = d.values.nulls(count(elements))
	for i := 0; i < len(v.Items) && err == nil; i++ {
		v.Items[i], err = d.value(n.parts[0], elements.next())
	}
	return v, err
}

// mapping reads an object if the keys are strings, and otherwise an array of pairs.
func (d *Decoder) mapping(n *node, text []byte) (v typed.Value, err error) {
	bracket, itemsPerPart := byte('['), 2
	if n.Key.Kind == typed.String && !n.parts[0].isText {
		bracket, itemsPerPart = '{', 1
	}
	entries, ok := partsOf(text, bracket)
	if !ok {
		return v, misfit(text, "a map")
	}
	v.Items, err = d.values.nulls(itemsPerPart * count(entries))
	for i := 0; i < len(v.Items) && err == nil; i += 2 {
		if bracket == '{' {
			err = d.entry(n, &entries, v.Items[i:])
		} else {
			err = d.pair(n, entries.next(), v.Items[i:])
		}
	}
	if err != nil {
		return v, err
	}
	return v, checkKeys(v.Items)
}

func (d *Decoder) pair(n *node, text []byte, to []typed.Value) error {
	halves, _ := partsOf(text, '[')
	if count(halves) != 2 {
		return misfit(text, "a pair of a key and a value")
	}
	return d.entry(n, &halves, to)
}

func (d *Decoder) entry(n *node, from *parts, to []typed.Value) (err error) {
	for i := 0; i < len(n.parts) && err == nil; i++ {
		to[i], err = d.value(n.parts[i], from.next())
	}
	return err
}

func checkKeys(items []typed.Value) error {
	type key struct {
		integer int64
		float   uint64
		text    string
	}
	seen := map[key]bool{}
	for i := 0; i < len(items); i += 2 {
		k := key{items[i].Int, math.Float64bits(items[i].Float), string(items[i].Bytes)}
		if items[i].Null || seen[k] {
			return errors.New("a key of the map is null or repeated")
		}
		seen[k] = true
	}
	return nil
}
