package amqp10

import (
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// convertDepth is the nesting up to which a map or a list is converted for other protocols.
const convertDepth = 8

// The prefixes that the JMS mapping gives to IDs that are not strings.
const (
	ulongID  = "ID:AMQP_ULONG:"
	uuidID   = "ID:AMQP_UUID:"
	binaryID = "ID:AMQP_BINARY:"
)

// idText returns the JMS form of a message ID or a correlation ID.
func idText(v codec.Value) string {
	switch id := v.Scalar().(type) {
	case string:
		return id
	case uint64:
		return ulongID + strconv.FormatUint(id, 10)
	case codec.UUID:
		return uuidID + uuidText(id)
	case []byte:
		return fmt.Sprintf("%s%X", binaryID, id)
	}
	return ""
}

// idValue is the inverse of idText, so that a reply over another protocol has the request's type of ID.
func idValue(id string) any {
	if s, ok := strings.CutPrefix(id, ulongID); ok {
		if n, err := strconv.ParseUint(s, 10, 64); err == nil {
			return n
		}
	} else if s, ok := strings.CutPrefix(id, uuidID); ok {
		if b, err := hex.DecodeString(strings.ReplaceAll(s, "-", "")); err == nil && len(b) == len(codec.UUID{}) {
			return codec.UUID(b)
		}
	} else if s, ok := strings.CutPrefix(id, binaryID); ok {
		if b, err := hex.DecodeString(s); err == nil {
			return b
		}
	}
	if !utf8.ValidString(id) {
		return []byte(id)
	}
	return optional(id)
}

func uuidText(u codec.UUID) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", u[:4], u[4:6], u[6:8], u[8:10], u[10:])
}

// scalarOf converts to the nearest JMS type, if there is one.
func scalarOf(v codec.Value) (any, bool) {
	switch s := v.Scalar().(type) {
	case codec.Value:
		return nil, false
	case uint8, uint16, uint32, uint64, codec.Timestamp:
		return v.Int()
	case codec.Symbol:
		return string(s), true
	case codec.UUID:
		return uuidText(s), true
	case codec.Char:
		if s < 0 || s > math.MaxUint16 {
			return string(rune(s)), true
		}
		return jms.Char(s), true
	default:
		return s, true
	}
}

func valueOf(v codec.Value, depth int) (any, bool) {
	switch {
	case v.IsMap() && depth < convertDepth:
		return mapOf(v, depth+1)
	case v.IsList() && depth < convertDepth:
		return listOf(v, depth+1)
	}
	return scalarOf(v)
}

func mapOf(v codec.Value, depth int) (m map[string]any, ok bool) {
	m = map[string]any{}
	for key, item := range v.Entries() {
		if m[key.Text()], ok = valueOf(item, depth); !ok || !key.IsText() || len(key.Data()) > mq.MaxName {
			return nil, false
		}
	}
	return m, true
}

func listOf(v codec.Value, depth int) (list []any, ok bool) {
	for item := range v.Items() {
		value, ok := valueOf(item, depth)
		if !ok {
			return nil, false
		}
		list = append(list, value)
	}
	return list, true
}

// validText replaces what is not UTF-8, which would make clients close the connection.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// wireScalar converts a value of the model to a simple type of codec.Append.
func wireScalar(value any) any {
	switch v := value.(type) {
	case nil, bool, int8, uint8, int16, uint16, int32, uint32, int64, float32, float64, []byte:
		return v
	case string:
		if !utf8.ValidString(v) {
			return []byte(v)
		}
		return value
	case jms.Char:
		return codec.Char(v)
	case mq.Timestamp:
		return codec.Timestamp(v * 1000)
	}
	return validText(string(mq.Text(value)))
}

// wireValue is wireScalar for places that allow maps and lists.
func wireValue(value any) any {
	switch v := value.(type) {
	case mq.Table:
		return wireMap(v, wireValue)
	case map[string]any:
		return wireMap(v, wireValue)
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = wireValue(v[i])
		}
		return list
	}
	return wireScalar(value)
}

func wireMap(m map[string]any, convert func(any) any) codec.Map {
	entries := make(codec.Map, 0, 2*len(m))
	for _, key := range slices.Sorted(maps.Keys(m)) {
		entries = append(entries, validText(key), convert(m[key]))
	}
	return entries
}
