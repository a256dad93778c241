package store

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// numbered repeats an item, with a number in the place of each #.
func numbered(n int, item, separator string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = strings.ReplaceAll(item, "#", fmt.Sprint(i+1))
	}
	return strings.Join(items, separator)
}

func TestWorstShapes(t *testing.T) {
	const n = 1000
	long := strings.Repeat("n", 240)
	record := func(namespace, field string) schemas.Schema {
		return schemas.Schema{Type: "AVRO",
			Text: `{"type":"record","name":"R","namespace":"` + namespace + `","fields":[` + numbered(n, field, ",") + `]}`}
	}
	json := func(text string) schemas.Schema { return schemas.Schema{Type: "JSON", Text: text} }
	protobuf := func(text string) schemas.Schema {
		return schemas.Schema{Type: "PROTOBUF", Text: `syntax="proto3";` + text}
	}
	for name, s := range map[string]schemas.Schema{
		"Avro fields":     record("", `{"name":"f#","type":"int"}`),
		"Avro unions":     record("", `{"name":"f#","type":["null","int","long","float","bytes"]}`),
		"Avro names":      record(long+long+long+long, `{"name":"f#","type":{"type":"fixed","name":"T#","size":1}}`),
		"JSON subschemas": json(`{"anyOf":[` + numbered(n, `true`, ",") + `]}`),
		"JSON paths": json(`{"properties":{"` + strings.Repeat(long, 16) + `":{"anyOf":[` +
			numbered(200, `{}`, ",") + `]}}}`),
		"JSON values":     json(`{"const":[` + numbered(n, `{"":[[0]]}`, ",") + `]}`),
		"JSON repetition": json(`{"pattern":"` + strings.Repeat("a{1000}", 50) + `"}`),
		"JSON classes":    json(`{"pattern":"^\\pL{200}$"}`),
		"JSON patterns":   json(`{"anyOf":[` + numbered(n/2, `{"pattern":"^#$"}`, ",") + `]}`),
		"Protobuf fields": protobuf(`message M{` + numbered(n, "M f#=#;", "") + `}`),
		"Protobuf maps":   protobuf(`message M{` + numbered(n, "map<bool,M> f#=#;", "") + `}`),
		"Protobuf types":  protobuf(numbered(n, "message M#{}", "")),
		"Protobuf ranges": protobuf(`message M{reserved ` + numbered(n, "#", ",") + `;}`),
		"Protobuf names": protobuf(strings.Repeat("message "+long+"{", 30) + numbered(200, "bool f#=#;", "") +
			strings.Repeat("}", 30)),
	} {
		t.Run(name, func(t *testing.T) {
			build := func() (any, int64) {
				p := newParser()
				if _, err := p.parse(t.Context(), fingerprint{}, s, nil); err != nil {
					t.Fatal(err)
				}
				return p, int64(p.bytes)
			}
			build() // the libraries set themselves up on first use
			pooltest.CheckCharge(t, build)
		})
	}
}
