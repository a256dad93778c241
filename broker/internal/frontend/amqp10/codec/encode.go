package codec

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Map holds keys and values in turn.
type Map []any

// Append encodes a result of Value.Scalar, a list ([]any), a Map or an array of symbols. Other types cause a panic.
func Append(dst []byte, value any) []byte {
	be := binary.BigEndian
	switch v := value.(type) {
	case nil:
		return append(dst, fNull)
	case Value:
		if v.IsNull() {
			return append(dst, fNull)
		}
		return append(dst, v...)
	case bool:
		if v {
			return append(dst, fTrue)
		}
		return append(dst, fFalse)
	case uint8:
		return append(dst, fUbyte, v)
	case uint16:
		return be.AppendUint16(append(dst, fUshort), v)
	case uint32:
		if v <= math.MaxUint8 {
			return append(dst, fUint8, byte(v))
		}
		return be.AppendUint32(append(dst, fUint), v)
	case uint64:
		return appendUlong(dst, v)
	case int8:
		return append(dst, fByte, byte(v))
	case int16:
		return be.AppendUint16(append(dst, fShort), uint16(v))
	case int32:
		return be.AppendUint32(append(dst, fInt), uint32(v))
	case int64:
		return be.AppendUint64(append(dst, fLong), uint64(v))
	case float32:
		return be.AppendUint32(append(dst, fFloat), math.Float32bits(v))
	case float64:
		return be.AppendUint64(append(dst, fDouble), math.Float64bits(v))
	case Char:
		return be.AppendUint32(append(dst, fChar), uint32(v))
	case Timestamp:
		return be.AppendUint64(append(dst, fTimestamp), uint64(v))
	case UUID:
		return append(append(dst, fUUID), v[:]...)
	case []byte:
		return appendSized(dst, fBinary, v)
	case string:
		return appendSized(dst, fString, v)
	case Symbol:
		return appendSized(dst, fSymbol, v)
	case []any:
		return appendItems(dst, fList, v)
	case Map:
		return appendItems(dst, fMap, v)
	case []Symbol:
		return appendSymbols(dst, v)
	}
	panic(fmt.Sprintf("codec: cannot encode a value of type %T", value))
}

func appendUlong(dst []byte, n uint64) []byte {
	if n <= math.MaxUint8 {
		return append(dst, fUlong8, byte(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, fUlong), n)
}

func appendSized[T ~string | []byte](dst []byte, code byte, data T) []byte {
	if len(data) <= math.MaxUint8 {
		return append(append(dst, code, byte(len(data))), data...)
	}
	return append(binary.BigEndian.AppendUint32(append(dst, code|wide), uint32(len(data))), data...)
}

func appendItems(dst []byte, code byte, items []any) []byte {
	if code == fList && len(items) == 0 {
		return append(dst, fList0)
	}
	start := len(dst)
	dst = beginCompound(dst, code, len(items))
	for _, item := range items {
		dst = Append(dst, item)
	}
	return endCompound(dst, start)
}

func appendSymbols(dst []byte, symbols []Symbol) []byte {
	start := len(dst)
	dst = append(beginCompound(dst, fArray, len(symbols)), fSymbol|wide)
	for _, s := range symbols {
		dst = append(binary.BigEndian.AppendUint32(dst, uint32(len(s))), s...)
	}
	return endCompound(dst, start)
}

func beginCompound(dst []byte, code byte, count int) []byte {
	return binary.BigEndian.AppendUint32(append(dst, code|wide, 0, 0, 0, 0), uint32(count))
}

func endCompound(b []byte, start int) []byte {
	binary.BigEndian.PutUint32(b[start+1:], uint32(len(b)-start-5))
	return b
}

// Append encodes a value with this descriptor.
func (d Descriptor) Append(dst []byte, value any) []byte {
	return Append(appendUlong(append(dst, fDescribed), uint64(d)), value)
}

// AppendFields encodes a composite value. It omits nil fields at the end.
func (d Descriptor) AppendFields(dst []byte, fields ...any) []byte {
	for len(fields) > 0 && fields[len(fields)-1] == nil {
		fields = fields[:len(fields)-1]
	}
	return appendItems(appendUlong(append(dst, fDescribed), uint64(d)), fList, fields)
}

// With returns a composite value.
func (d Descriptor) With(fields ...any) Value { return d.AppendFields(nil, fields...) }
