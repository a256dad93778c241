package kafka

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/kafka/layout"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Every advertised version of every API answers an empty and a populated request with a response that can be read, and
// that has no UNSUPPORTED_VERSION in it.
func TestEveryVersionIsAnswered(t *testing.T) {
	for _, k := range apiKeys(feature.Newest) {
		if !layout.Known(k.ApiKey) {
			t.Errorf("%s: its requests are not checked before they are decoded", kmsg.NameForKey(k.ApiKey))
		}
		for v := k.MinVersion; v <= k.MaxVersion; v++ {
			t.Run(fmt.Sprintf("%s/%d", kmsg.NameForKey(k.ApiKey), v), func(t *testing.T) { useVersion(t, k.ApiKey, v) })
		}
	}
}

func useVersion(t *testing.T, key, version int16) {
	_, addr := serve(t, newFake(), Options{Logins: oneLogin{}})
	for _, populated := range []bool{false, true} {
		req := kmsg.RequestForKey(key)
		if version > req.MaxVersion() {
			t.Fatalf("kmsg knows only version %d", req.MaxVersion())
		}
		req.SetVersion(version)
		if populated {
			populate(reflect.ValueOf(req).Elem())
		}
		if p, ok := req.(*kmsg.ProduceRequest); ok {
			p.Acks = -1
		}
		w := dial(t, addr)
		resp := ask[kmsg.Response](w, req)
		_ = w.conn.Close()
		// Kafka 4 also advertises these versions and refuses them.
		want := populated && key == keyProduce && version < 3
		if got := hasErrorCode(reflect.ValueOf(resp).Elem(), errUnsupportedVersion); got != want {
			t.Errorf("UNSUPPORTED_VERSION: %t, want %t, in %+v", got, want, resp)
		}
	}
}

// populate gives every array one element, and sets every string to the name of the fake broker's topic.
func populate(v reflect.Value) {
	if !v.CanSet() {
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString("orders")
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		populate(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		populate(v.Index(0))
	case reflect.Struct:
		for i := range v.NumField() {
			populate(v.Field(i))
		}
	}
}

// hasErrorCode reports whether a response has the code at any depth.
func hasErrorCode(v reflect.Value, code int16) bool {
	switch v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			if hasErrorCode(v.Index(i), code) {
				return true
			}
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if strings.HasSuffix(field.Name, "ErrorCode") && value.Int() == int64(code) || hasErrorCode(value, code) {
				return true
			}
		}
	}
	return false
}
