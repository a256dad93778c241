// Package testvalue makes values whose fields are all set, for round trips and for the seeds of fuzz targets.
package testvalue

import (
	"reflect"
	"strconv"
	"time"
)

// Filled returns a value in which each field is set, each to something else. Interfaces and arrays stay zero. The type
// must not contain itself. An unexported field panics, so that no round trip leaves one out unnoticed.
func Filled[T any]() (v T) {
	new(filler).fill(reflect.ValueOf(&v).Elem())
	return v
}

// Fill fills the value that pointer points to as Filled does, but skips unexported fields.
func Fill(pointer any) {
	f := filler{skipUnexported: true}
	f.fill(reflect.ValueOf(pointer).Elem())
}

type filler struct {
	next           int64
	skipUnexported bool
}

func (f *filler) fill(v reflect.Value) {
	f.next++
	if f.skipUnexported && !v.CanSet() {
		return
	}
	if at, ok := v.Addr().Interface().(*time.Time); ok {
		*at = time.UnixMilli(f.next)
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			f.fill(v.Field(i))
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(strconv.AppendInt(nil, f.next, 10)) // a number is also valid as a json.RawMessage
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		f.fill(v.Index(0))
		f.fill(v.Index(1))
	case reflect.Map:
		key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		f.fill(key)
		f.fill(elem)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, elem)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem())
	case reflect.String:
		v.SetString(string(rune('a' + f.next%26)))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(f.next % 100))
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(f.next % 100)
	}
}
