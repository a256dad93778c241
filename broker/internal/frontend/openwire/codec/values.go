package codec

import (
	"fmt"
	"math"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// Limits on a message's properties, and on a map or stream body.
const depthMax, valuesMax = 16, 100_000

const (
	nullValue byte = iota
	boolValue
	byteValue
	charValue
	shortValue
	intValue
	longValue
	doubleValue
	floatValue
	stringValue
	bytesValue
	mapValue
	listValue
	longStringValue
)

// DecodeMap decodes properties or the content of a map message.
func DecodeMap(b []byte) (map[string]any, error) {
	if len(b) == 0 {
		return nil, nil
	}
	c := coder{b: b, reading: true}
	m := c.entries(0)
	return m, c.finish()
}

// DecodeStream decodes the content of a stream message.
func DecodeStream(b []byte) (values []any, err error) {
	c := coder{b: b, reading: true}
	for len(c.b) > 0 {
		values = append(values, c.value(0))
	}
	return values, c.err
}

func (c *coder) entries(depth int) map[string]any {
	m := map[string]any{}
	for n := read[int32](c, 4); n > 0 && c.err == nil; n-- {
		name := c.text(2)
		m[name] = c.value(depth)
	}
	return m
}

func (c *coder) value(depth int) any {
	if c.values++; c.values > valuesMax || depth > depthMax {
		c.fail("more than %d values or %d levels of nesting", valuesMax, depthMax)
	}
	switch code := read[byte](c, 1); code {
	case nullValue:
	case boolValue:
		return c.flag(false)
	case byteValue:
		return read[int8](c, 1)
	case charValue:
		return read[jms.Char](c, 2)
	case shortValue:
		return read[int16](c, 2)
	case intValue:
		return read[int32](c, 4)
	case longValue:
		return read[int64](c, 8)
	case doubleValue:
		return math.Float64frombits(read[uint64](c, 8))
	case floatValue:
		return math.Float32frombits(read[uint32](c, 4))
	case stringValue:
		return c.text(2)
	case longStringValue:
		return c.text(4)
	case bytesValue:
		return c.take(read[int](c, 4))
	case mapValue:
		return c.entries(depth + 1)
	case listValue:
		list := []any{}
		for n := read[int32](c, 4); n > 0 && c.err == nil; n-- {
			list = append(list, c.value(depth+1))
		}
		return list
	default:
		c.fail("unknown value type %d", code)
	}
	return nil
}

// AppendMap appends properties or the content of a map message. With standardUTF8, the strings of the outermost map
// are not in modified UTF-8. The Java client writes them in the modified form but reads them in the standard one.
func AppendMap(b []byte, m map[string]any, standardUTF8 bool) []byte {
	b = appendNumber(b, len(m), 4)
	for name, v := range m {
		b = appendShortText(b, name)
		if s, ok := v.(string); ok && standardUTF8 {
			b = appendString(b, []byte(s))
		} else {
			b = appendValue(b, v)
		}
	}
	return b
}

// AppendStream appends the content of a stream message.
func AppendStream(b []byte, values []any) []byte {
	for _, v := range values {
		b = appendValue(b, v)
	}
	return b
}

func appendString(b, text []byte) []byte {
	if len(text) > math.MaxInt16 {
		return appendSized(append(b, longStringValue), text, 4)
	}
	return appendSized(append(b, stringValue), text, 2)
}

// appendValue widens the types that Java lacks.
func appendValue(b []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
		return append(b, nullValue)
	case bool:
		if v {
			return append(b, boolValue, 1)
		}
		return append(b, boolValue, 0)
	case int8:
		return append(b, byteValue, byte(v))
	case jms.Char:
		if v > math.MaxUint16 {
			return appendValue(b, string(rune(v)))
		}
		return appendNumber(append(b, charValue), v, 2)
	case int16:
		return appendNumber(append(b, shortValue), v, 2)
	case int32:
		return appendNumber(append(b, intValue), v, 4)
	case int64:
		return appendNumber(append(b, longValue), v, 8)
	case float64:
		return appendNumber(append(b, doubleValue), math.Float64bits(v), 8)
	case float32:
		return appendNumber(append(b, floatValue), math.Float32bits(v), 4)
	case string:
		return appendString(b, toJava([]byte(v)))
	case []byte:
		return appendSized(append(b, bytesValue), v, 4)
	case map[string]any:
		return AppendMap(append(b, mapValue), v, false)
	case []any:
		return AppendStream(appendNumber(append(b, listValue), len(v), 4), v)
	case uint8:
		return appendValue(b, int16(v))
	case uint16:
		return appendValue(b, int32(v))
	case uint32:
		return appendValue(b, int64(v))
	case mq.Timestamp:
		return appendValue(b, int64(v)*1000)
	case mq.Decimal:
		return appendValue(b, float64(v.Value)/math.Pow10(int(v.Scale)))
	case mq.Table:
		return appendValue(b, map[string]any(v))
	}
	return appendValue(b, fmt.Sprint(v))
}
