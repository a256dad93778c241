package datafile

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"math"

	"github.com/parquet-go/parquet-go/encoding/thrift"
)

// thriftDepthMax limits nested structs and lists. Those of Parquet reach about 8.
const thriftDepthMax = 32

// thriftPath has a byte for the ID of each field on the way to a value. So 0x0205 is field 5 of field 2.
type thriftPath uint64

// listPath stands for the length of any list. No field has this path, because no ID is 0.
const listPath thriftPath = 0x0100

// walkThrift reads a struct in Thrift's compact protocol, and returns its length. It visits each integer, the length
// of each list, and with the value 0 the start of each struct.
func walkThrift(data []byte, visit func(thriftPath, int64) error) (int, error) {
	w := thriftWalker{rest: data, visit: visit}
	w.value(thrift.STRUCT, 0, 0)
	return len(data) - len(w.rest), w.err
}

// thriftWalker reads only zeros after its first error.
type thriftWalker struct {
	rest  []byte
	visit func(thriftPath, int64) error
	err   error
}

func (w *thriftWalker) check(err error) {
	if err != nil {
		w.rest, w.err = nil, cmp.Or(w.err, err)
	}
}

func (w *thriftWalker) skip(length uint64) {
	if length > uint64(len(w.rest)) {
		w.check(io.ErrUnexpectedEOF)
		return
	}
	w.rest = w.rest[length:]
}

// halves returns the upper and the lower four bits of the next byte.
func (w *thriftWalker) halves() (upper byte, lower thrift.Type) {
	if len(w.rest) > 0 {
		upper, lower = w.rest[0]>>4, thrift.Type(w.rest[0]&0x0f)
	}
	w.skip(1)
	return upper, lower
}

func (w *thriftWalker) unsigned() uint64 {
	n, length := binary.Uvarint(w.rest)
	if length <= 0 {
		w.check(io.ErrUnexpectedEOF)
		return 0
	}
	w.rest = w.rest[length:]
	return n
}

func (w *thriftWalker) signed() int64 {
	n := w.unsigned()
	return int64(n>>1) ^ -int64(n&1)
}

func (w *thriftWalker) value(t thrift.Type, path thriftPath, depth int) {
	w.check(within("levels of metadata", int64(depth), thriftDepthMax))
	switch t {
	case thrift.TRUE, thrift.FALSE, thrift.I8:
		w.skip(1)
	case thrift.I16, thrift.I32, thrift.I64:
		w.check(w.visit(path, w.signed()))
	case thrift.DOUBLE:
		w.skip(8)
	case thrift.BINARY:
		w.skip(w.unsigned())
	case thrift.LIST, thrift.SET:
		w.elements(path, depth+1)
	case thrift.STRUCT:
		w.check(w.visit(path, 0))
		w.fields(path, depth+1)
	default:
		w.check(fmt.Errorf("the metadata has the Thrift type %d, which Parquet does not use", t))
	}
}

func (w *thriftWalker) elements(path thriftPath, depth int) {
	short, t := w.halves()
	count := uint64(short)
	if short == 0x0f {
		count = w.unsigned()
	}
	w.check(w.visit(listPath, int64(min(count, math.MaxInt32))))
	for ; count > 0 && w.err == nil; count-- {
		w.value(t, path, depth)
	}
}

func (w *thriftWalker) fields(path thriftPath, depth int) {
	var id int16
	for {
		delta, t := w.halves()
		if t == thrift.STOP {
			return
		}
		id += int16(delta)
		if delta == 0 {
			id = int16(w.signed())
		}
		step := thriftPath(0xff)
		if id > 0 && id < 0xff {
			step = thriftPath(id)
		}
		if t != thrift.TRUE && t != thrift.FALSE { // The type of a boolean field is its value.
			w.value(t, path<<8|step, depth)
		}
	}
}
