package kafka

import (
	"math"
	"reflect"
	"strings"
)

// clip cuts a string to the most that Kafka's clients read, in flexible versions too.
func clip(s string) string {
	if len(s) <= math.MaxInt16 {
		return s
	}
	return strings.ToValidUTF8(s[:math.MaxInt16], "")
}

// appendReply encodes a reply. kmsg returns nil if a string is too long, such as an error that quotes the request.
func appendReply(begin []byte, rep reply) []byte {
	if b := rep.AppendTo(begin); b != nil {
		return b
	}
	return clipped(reflect.ValueOf(rep)).Interface().(reply).AppendTo(begin)
}

// clipped returns a copy of v with its strings clipped, because a reply may share memory with the broker's state.
func clipped(v reflect.Value) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	switch kind := v.Kind(); {
	case kind == reflect.String:
		out.SetString(clip(v.String()))
	case kind == reflect.Pointer && !v.IsNil():
		out.Set(clipped(v.Elem()).Addr())
	case kind == reflect.Slice && v.Len() > 0 && v.Type().Elem().Kind() != reflect.Uint8:
		out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		for i := range v.Len() {
			out.Index(i).Set(clipped(v.Index(i)))
		}
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if out.Field(i).CanSet() {
				out.Field(i).Set(clipped(v.Field(i)))
			}
		}
	}
	return out
}
