package admin

import (
	"bytes"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// legal has the characters of topic names.
const legal = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

// storedNames is a stored format. An empty value stands for an invalid name.
var storedNames = map[string]string{
	"orders": "orders", "persistent://public/default/a.b_x-partition-3": "a.b_x",
	"a-partition-01": "a-partition-01", "a-partition-0-s-DLQ": "a-partition-0-s-DLQ",
	"public/shop/a.b_c": "pulsar.public.shop.a.b_c", "a.b/c/d_x:": "pulsar.a_x2Eb.c.d_x5Fx_x3A",
	"pulsar.a.b.c": "pulsar.public.default.pulsar.a.b.c", "__a": "pulsar.public.default.__a",
	"@é": "pulsar.public.default._x40_xC3_xA9", "non-persistent://a/b/c": "pulsar._x.a.b.c",
	"_x/a/b.c": "pulsar._x5Fx.a.b.c", "non-persistent://a": "",
	"": "", "a/b": "", "a/b/c/d": "", "persistent://a": "", "@a@/b/c": "",
	strings.Repeat("x", 249): strings.Repeat("x", 249),
	strings.Repeat("x", 250): strings.Repeat("x", 216) + "-086d4a1c293bde318dc1fec9a21b9d82",
	strings.Repeat("é", 40): "pulsar.public.default." + strings.Repeat("_xC3_xA9", 24) +
		"-84fe2e03d50dd3a18b630669d7d5e361",
}

func TestStoredNames(t *testing.T) {
	for text, want := range storedNames {
		n, err := ParseTopic(text)
		if got := n.stored(); (err != nil) != (want == "") || err == nil && got != want {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func FuzzNames(f *testing.F) {
	for text := range storedNames {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n, err := ParseTopic(text)
		if err != nil {
			return
		}
		again, _ := ParseTopic(n.String())
		topic := n.stored()
		found, ok := nameOf(topic)
		if again != n || !ok || found != n.abbreviated().At(-1) || strings.Trim(topic, legal) != "" {
			t.Fatalf("%v is stored as %q, and returns as %v", n, topic, found)
		}
	})
}

func FuzzSchemas(f *testing.F) {
	f.Add(int32(typeJSON), []byte(`"int"`))
	f.Add(int32(TypeKeyValue), []byte("\xff\xff\xff\xff\x00\x00\x00\x01a"))
	f.Fuzz(func(t *testing.T, kind int32, data []byte) {
		s := &Schema{Type: kind, Data: data, Properties: map[string]string{"key.schema.type": "KEY_VALUE"}}
		if s.validate() != nil {
			return
		}
		forms, properties := s.registered()
		for _, form := range forms {
			got := schemaOf("", &schemas.Version{Schema: form, Properties: properties})
			if !bytes.Equal(got.Data, data) || got.reads(s) != nil {
				t.Fatalf("%+v returns as %+v", s, got)
			}
		}
	})
}
