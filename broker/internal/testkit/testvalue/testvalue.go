// Package testvalue makes values whose fields are all set, for round trips and for the seeds of fuzz targets.
package testvalue

import (
	"reflect"
	"strconv"
	"time"
)

// Filled returns a value in which each exported field is set, each to something else.
func Filled[T any]() (v T) {
	Fill(&v)
	return v
}

// Fill fills the value that pointer points to, as Filled does. The type must not contain itself. Interfaces stay nil.
func Fill(pointer any) {
	next := int64(0)
	fill(reflect.ValueOf(pointer).Elem(), &next)
}

func fill(v reflect.Value, next *int64) {
	*next++
	if !v.CanSet() {
		return
	}
	if at, ok := v.Addr().Interface().(*time.Time); ok {
		*at = time.UnixMilli(*next)
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), next)
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(strconv.AppendInt(nil, *next, 10)) // a number is also valid as a json.RawMessage
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fill(v.Index(0), next)
		fill(v.Index(1), next)
	case reflect.Map:
		key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, next)
		fill(elem, next)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, elem)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), next)
	case reflect.String:
		v.SetString(string(rune('a' + *next%26)))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(*next % 100))
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(*next % 100)
	}
}
