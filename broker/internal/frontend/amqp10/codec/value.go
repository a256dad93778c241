// Package codec reads and writes the types and frames of AMQP 1.0.
//
// Split checks the structure of a value without allocating. Values stay encoded until their fields are read, so the
// counts and sizes that a client claims never decide how much memory is used.
package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
)

// MaxDepth is the limit on the nesting of lists, maps, arrays and described values.
const MaxDepth = 32

// The format codes. The upper four bits give the width of the data, or of its size.
const (
	fDescribed                                           = 0x00
	fNull, fTrue, fFalse, fUint0, fUlong0, fList0        = 0x40, 0x41, 0x42, 0x43, 0x44, 0x45
	fUbyte, fByte, fUint8, fUlong8, fInt8, fLong8, fBool = 0x50, 0x51, 0x52, 0x53, 0x54, 0x55, 0x56
	fUshort, fShort                                      = 0x60, 0x61
	fUint, fInt, fFloat, fChar, fDecimal32               = 0x70, 0x71, 0x72, 0x73, 0x74
	fUlong, fLong, fDouble, fTimestamp, fDecimal64       = 0x80, 0x81, 0x82, 0x83, 0x84
	fDecimal128, fUUID                                   = 0x94, 0x98
	fBinary, fString, fSymbol, fList, fMap, fArray       = 0xa0, 0xa1, 0xa3, 0xc0, 0xc1, 0xe0

	// wide turns the code for a size of one byte into the code for a size of four bytes.
	wide = 0x10
)

var (
	errTruncated = errors.New("a value is truncated")
	errCount     = errors.New("the count of a list, map or array does not match its content")
	errTooDeep   = fmt.Errorf("values are nested more than %d deep", MaxDepth)
)

// Value is one encoded value that Split has checked. An empty Value is null.
type Value []byte

// Split checks the value at the start of b. Both results share memory with b.
func Split(b []byte) (v Value, rest []byte, err error) {
	if rest, err = skip(b, 1, 0); err != nil {
		return nil, nil, err
	}
	return Value(b[:len(b)-len(rest)]), rest, nil
}

// skip checks a constructor and the n items that share it.
func skip(b []byte, n uint64, depth int) (rest []byte, err error) {
	switch {
	case depth > MaxDepth:
		return nil, errTooDeep
	case len(b) == 0:
		return nil, errTruncated
	case b[0] == fDescribed:
		if b, err = skip(b[1:], 1, depth+1); err != nil {
			return nil, err
		}
		return skip(b, n, depth+1)
	case !known(b[0]):
		return nil, fmt.Errorf("unknown format code %#02x", b[0])
	}
	code, rest := b[0], b[1:]
	for ; n > 0 && code > fList0 && err == nil; n-- { // items without data take no time, whatever their count
		var data []byte
		if data, rest, err = cut(code, rest); err == nil && code >= fList {
			err = checkItems(code, data, depth+1)
		}
	}
	return rest, err
}

func known(code byte) bool {
	switch code &^ wide {
	case fBinary, fString, fSymbol, fList, fMap, fArray:
		return true
	}
	return code >= fNull && code <= fList0 || code >= fUbyte && code <= fBool || code == fUshort || code == fShort ||
		code >= fUint && code <= fDecimal32 || code >= fUlong && code <= fDecimal64 || code == fDecimal128 || code == fUUID
}

func checkItems(code byte, data []byte, depth int) error {
	n, rest, err := cutNumber(code, data)
	switch {
	case err != nil:
	case code&^wide == fArray:
		if n > 0 || len(rest) > 0 { // some clients omit the constructor of an empty array
			rest, err = skip(rest, n, depth)
		}
	case code&^wide == fMap && n%2 != 0:
		return errCount
	default:
		for ; n > 0 && err == nil; n-- {
			rest, err = skip(rest, 1, depth)
		}
	}
	if err == nil && len(rest) > 0 {
		return errCount
	}
	return err
}

// cutNumber reads a size or a count.
func cutNumber(code byte, b []byte) (n uint64, rest []byte, err error) {
	switch {
	case code&wide == 0 && len(b) >= 1:
		return uint64(b[0]), b[1:], nil
	case code&wide != 0 && len(b) >= 4:
		return uint64(binary.BigEndian.Uint32(b)), b[4:], nil
	}
	return 0, nil, errTruncated
}

// cut returns the data that follows a known format code.
func cut(code byte, b []byte) (data, rest []byte, err error) {
	var size uint64
	if code >= fBinary {
		size, b, err = cutNumber(code, b)
	} else if code > fList0 {
		size = 1 << (code>>4 - 5)
	}
	if err != nil || size > uint64(len(b)) {
		return nil, nil, errTruncated
	}
	return b[:size:size], b[size:], nil
}

// next is Split for bytes that have been checked. It returns null at the end.
func next(b []byte) (v Value, rest []byte) {
	switch {
	case len(b) == 0:
	case b[0] == fDescribed:
		_, rest = next(b[1:])
		_, rest = next(rest)
	default:
		_, rest, _ = cut(b[0], b[1:])
	}
	return Value(b[:len(b)-len(rest)]), rest
}

// code returns the format code, in the narrow form if the type has a size.
func (v Value) code() byte {
	switch {
	case len(v) == 0:
		return fNull
	case v[0] >= fBinary:
		return v[0] &^ wide
	}
	return v[0]
}

// IsNull reports whether v is null.
func (v Value) IsNull() bool { return v.code() == fNull }

// IsBinary reports whether v is a binary.
func (v Value) IsBinary() bool { return v.code() == fBinary }

// IsText reports whether v is a string or a symbol.
func (v Value) IsText() bool { return v.code() == fString || v.code() == fSymbol }

// IsList reports whether v is a list.
func (v Value) IsList() bool { return v.code() == fList || v.code() == fList0 }

// IsMap reports whether v is a map.
func (v Value) IsMap() bool { return v.code() == fMap }

// Data returns what follows the format code and the size. It is nil for null and for a described value.
func (v Value) Data() []byte {
	if v.IsNull() || v[0] == fDescribed {
		return nil
	}
	data, _, _ := cut(v[0], v[1:])
	return data
}

// Text returns a string or a symbol, and nothing for other types.
func (v Value) Text() string {
	if !v.IsText() {
		return ""
	}
	return string(v.Data())
}

func (v Value) items() []byte {
	if v.code() < fList {
		return nil
	}
	_, items, _ := cutNumber(v[0], v.Data())
	return items
}

// Items iterates over a list. Other types have no items.
func (v Value) Items() iter.Seq[Value] {
	return func(yield func(Value) bool) {
		var item Value
		for rest := v.items(); v.IsList() && len(rest) > 0; {
			if item, rest = next(rest); !yield(item) {
				return
			}
		}
	}
}

// Entries iterates over a map. Other types have no entries.
func (v Value) Entries() iter.Seq2[Value, Value] {
	return func(yield func(Value, Value) bool) {
		var key, value Value
		for rest := v.items(); v.IsMap() && len(rest) > 0; {
			key, rest = next(rest)
			if value, rest = next(rest); !yield(key, value) {
				return
			}
		}
	}
}

// Lookup returns the value of a string or symbol key in a map, or null.
func (v Value) Lookup(key Symbol) Value {
	for k, value := range v.Entries() {
		if k.IsText() && Symbol(k.Data()) == key {
			return value
		}
	}
	return nil
}

// Has reports whether v is the symbol, or an array that contains it.
func (v Value) Has(s Symbol) bool {
	items := v.items()
	if v.code() != fArray || !Value(items).IsText() {
		return v.IsText() && Symbol(v.Data()) == s
	}
	var data []byte
	for rest := items[1:]; len(rest) > 0; {
		if data, rest, _ = cut(items[0], rest); Symbol(data) == s {
			return true
		}
	}
	return false
}
