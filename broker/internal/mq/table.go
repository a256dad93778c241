package mq

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// MaxDepth is the limit on the nesting of tables and arrays. The outermost table counts.
const MaxDepth = 32

var errTooDeep = fmt.Errorf("tables and arrays are nested more than %d deep", MaxDepth)

// AppendTable appends an AMQP 0-9-1 field table, with RabbitMQ's type letters. It sorts the keys, so equal tables have
// equal encodings. An int is encoded as an int64. Other types that a Table must not hold cause a panic: see Check.
func AppendTable(dst []byte, t Table) []byte {
	keys := t.sortedKeys(make([]string, 0, 16))
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	for _, key := range keys {
		dst = appendValue(AppendShort(dst, key), t[key])
	}
	return setLength(dst, start)
}

func (t Table) sortedKeys(keys []string) []string {
	for key := range t {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

func setLength(b []byte, at int) []byte {
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	return b
}

func appendValue(dst []byte, value any) []byte {
	be := binary.BigEndian
	switch v := value.(type) {
	case nil:
		return append(dst, 'V')
	case bool:
		if v {
			return append(dst, 't', 1)
		}
		return append(dst, 't', 0)
	case int8:
		return append(dst, 'b', byte(v))
	case uint8:
		return append(dst, 'B', v)
	case int16:
		return be.AppendUint16(append(dst, 's'), uint16(v))
	case uint16:
		return be.AppendUint16(append(dst, 'u'), v)
	case int32:
		return be.AppendUint32(append(dst, 'I'), uint32(v))
	case uint32:
		return be.AppendUint32(append(dst, 'i'), v)
	case int64:
		return be.AppendUint64(append(dst, 'l'), uint64(v))
	case int:
		return be.AppendUint64(append(dst, 'l'), uint64(v))
	case float32:
		return be.AppendUint32(append(dst, 'f'), math.Float32bits(v))
	case float64:
		return be.AppendUint64(append(dst, 'd'), math.Float64bits(v))
	case Decimal:
		return be.AppendUint32(append(dst, 'D', v.Scale), uint32(v.Value))
	case Timestamp:
		return be.AppendUint64(append(dst, 'T'), uint64(v))
	case string:
		return AppendLong(append(dst, 'S'), v)
	case []byte:
		return AppendLong(append(dst, 'x'), v)
	case Table:
		return AppendTable(append(dst, 'F'), v)
	case []any:
		start := len(dst) + 1
		dst = append(dst, 'A', 0, 0, 0, 0)
		for _, item := range v {
			dst = appendValue(dst, item)
		}
		return setLength(dst, start)
	}
	panic(fmt.Sprintf("mq: a table holds a value of type %T", value))
}

// ParseTable decodes the field table at the start of b. See Reader.Table.
func ParseTable(b []byte) (t Table, rest []byte, err error) {
	r := Reader{Rest: b}
	t = r.Table()
	return t, r.Rest, r.Err
}

// Table reads a field table, which shares no memory with the input. It returns nil for an empty table. Of repeated
// keys, the first counts.
func (r *Reader) Table() Table {
	if b := r.Long(); len(b) > 0 {
		if t := r.entries(b, 1); r.Err == nil {
			return t
		}
	}
	return nil
}

// each calls read until it has consumed b, the content of a table or an array.
func (r *Reader) each(b []byte, depth int, read func()) {
	if depth > MaxDepth {
		r.fail(errTooDeep)
		return
	}
	after := r.Rest
	for r.Rest = b; len(r.Rest) > 0; {
		read()
	}
	if r.Err == nil {
		r.Rest = after
	}
}

func (r *Reader) entries(b []byte, depth int) Table {
	t := Table{}
	r.each(b, depth, func() {
		key, value := r.Short(), r.value(depth)
		if _, repeated := t[key]; !repeated {
			t[key] = value
		}
	})
	return t
}

func (r *Reader) value(depth int) any {
	switch letter := r.Uint8(); letter {
	case 'V':
		return nil
	case 't':
		return r.Uint8() != 0
	case 'b':
		return int8(r.Uint8())
	case 'B':
		return r.Uint8()
	case 's':
		return int16(r.Uint16())
	case 'u':
		return r.Uint16()
	case 'I':
		return int32(r.Uint32())
	case 'i':
		return r.Uint32()
	case 'l', 'L':
		return int64(r.Uint64())
	case 'f':
		return math.Float32frombits(r.Uint32())
	case 'd':
		return math.Float64frombits(r.Uint64())
	case 'D':
		return Decimal{Scale: r.Uint8(), Value: int32(r.Uint32())}
	case 'T':
		return Timestamp(r.Uint64())
	case 'S':
		return string(r.Long())
	case 'x':
		return bytes.Clone(r.Long())
	case 'F':
		return r.entries(r.Long(), depth+1)
	case 'A':
		items := []any{}
		r.each(r.Long(), depth+1, func() { items = append(items, r.value(depth+1)) })
		return items
	default:
		r.fail(fmt.Errorf("unknown field type %q", letter))
		return nil
	}
}

// Check reports why a table that does not come from a Reader cannot be encoded and decoded again.
func (t Table) Check() error { return checkValue(t, 1) }

func checkValue(value any, depth int) error {
	var items []any
	switch v := value.(type) {
	case nil, bool, int8, uint8, int16, uint16, int32, uint32, int64, int, float32, float64, Decimal, Timestamp, string,
		[]byte:
		return nil
	case []any:
		items = v
	case Table:
		for key, item := range v {
			if len(key) > MaxName {
				return fmt.Errorf("the key %.40q... is longer than %d bytes", key, MaxName)
			}
			items = append(items, item)
		}
	default:
		return fmt.Errorf("a table cannot hold a value of type %T", value)
	}
	if depth > MaxDepth {
		return errTooDeep
	}
	for _, item := range items {
		if err := checkValue(item, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// Integer returns a table value of any integer type.
func Integer(value any) (int64, bool) {
	switch v := value.(type) {
	case int8:
		return int64(v), true
	case uint8:
		return int64(v), true
	case int16:
		return int64(v), true
	case uint16:
		return int64(v), true
	case int32:
		return int64(v), true
	case uint32:
		return int64(v), true
	case int64:
		return v, true
	case int:
		return int64(v), true
	}
	return 0, false
}

// Size estimates the memory of a table, in bytes. It is at least the length of the encoded entries.
func (t Table) Size() int {
	const mapBytes, keyBytes = 320, 16
	if len(t) == 0 {
		return 0
	}
	n := mapBytes
	for key, value := range t {
		n += keyBytes + len(key) + valueSize(value)
	}
	return n
}

func valueSize(value any) int {
	n := 32 // an interface and what it points to
	switch v := value.(type) {
	case string:
		n += len(v)
	case []byte:
		n += len(v)
	case Table:
		n += v.Size()
	case []any:
		for _, item := range v {
			n += valueSize(item)
		}
	}
	return n
}
