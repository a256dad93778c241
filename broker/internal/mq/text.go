package mq

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
)

// Text returns a table value for clients whose headers have no types. Strings and bytes stay as they are, nil stays
// nil, and all else is JSON.
func Text(value any) []byte {
	switch v := value.(type) {
	case nil:
		return nil
	case string:
		return []byte(v)
	case []byte:
		return v
	}
	return appendJSON(nil, value)
}

func appendJSON(dst []byte, value any) []byte {
	if n, ok := Integer(value); ok {
		return strconv.AppendInt(dst, n, 10)
	}
	switch v := value.(type) {
	case Decimal:
		const exactScale = 22 // the greatest power of ten that a float64 holds exactly
		if v.Scale > exactScale {
			return fmt.Appendf(dst, "%de-%d", v.Value, v.Scale)
		}
		return strconv.AppendFloat(dst, float64(v.Value)/math.Pow10(int(v.Scale)), 'f', int(v.Scale), 64)
	case []any:
		dst = append(dst, '[')
		for i, item := range v {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendJSON(dst, item)
		}
		return append(dst, ']')
	case Table:
		dst = append(dst, '{')
		for i, key := range v.sortedKeys(nil) {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendJSON(append(appendJSON(dst, key), ':'), v[key])
		}
		return append(dst, '}')
	}
	b, err := json.Marshal(value)
	if err != nil { // NaN or an infinity
		return strconv.AppendQuote(dst, fmt.Sprint(value))
	}
	return append(dst, b...)
}
