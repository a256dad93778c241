package codec

import "math"

// Symbol is an ASCII name.
type Symbol string

// Timestamp is a time in Unix milliseconds.
type Timestamp int64

// Char is a Unicode code point.
type Char rune

// UUID is an identifier as in RFC 4122.
type UUID [16]byte

// bits returns data of up to eight bytes as a number.
func (v Value) bits() (n uint64) {
	for _, b := range v.Data() {
		n = n<<8 | uint64(b)
	}
	return n
}

// Uint returns an unsigned integer of any width.
func (v Value) Uint() (n uint64, ok bool) {
	switch v.code() {
	case fUbyte, fUshort, fUint0, fUint8, fUint, fUlong0, fUlong8, fUlong:
		return v.bits(), true
	}
	return 0, false
}

// Int returns a timestamp, or an integer of any type that fits.
func (v Value) Int() (n int64, ok bool) {
	switch v.code() {
	case fByte, fShort, fInt8, fInt, fLong8, fLong, fTimestamp:
		unused := 64 - 8*len(v.Data())
		return int64(v.bits()) << unused >> unused, true
	}
	if u, ok := v.Uint(); ok && u <= math.MaxInt64 {
		return int64(u), true
	}
	return 0, false
}

// Scalar returns the Go value that Append encodes as the same type. A binary shares memory with v. For decimals, lists,
// maps, arrays and described values, it returns v.
func (v Value) Scalar() any {
	n, _ := v.Int()
	switch v.code() {
	case fNull:
		return nil
	case fTrue, fFalse, fBool:
		return v[0] == fTrue || v.bits() != 0
	case fUbyte:
		return uint8(n)
	case fUshort:
		return uint16(n)
	case fUint0, fUint8, fUint:
		return uint32(n)
	case fUlong0, fUlong8, fUlong:
		return v.bits()
	case fByte:
		return int8(n)
	case fShort:
		return int16(n)
	case fInt8, fInt:
		return int32(n)
	case fLong8, fLong:
		return n
	case fFloat:
		return math.Float32frombits(uint32(v.bits()))
	case fDouble:
		return math.Float64frombits(v.bits())
	case fChar:
		return Char(v.bits())
	case fTimestamp:
		return Timestamp(n)
	case fUUID:
		return UUID(v.Data())
	case fBinary:
		return v.Data()
	case fString:
		return string(v.Data())
	case fSymbol:
		return Symbol(v.Data())
	}
	return v
}
