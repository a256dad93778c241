package recordcmd

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/csvrows"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// timeFields finds the type of a top-level field that holds a time. The empty name stands for the whole payload.
type timeFields func(name string) csvrows.TimeType

func (e *partEncoder) timeFields() timeFields {
	none := func(string) csvrows.TimeType { return csvrows.TimeType{} }
	if e == nil {
		return none
	}
	format := schema.Type(e.resolved.Type)
	if format != schema.JSON && format != schema.Protobuf {
		return avroTimeFields(e.resolved)
	}
	decoder, err := e.schema.Decoder(e.indexes)
	if err != nil { // the schema is too wide to have types, and its encoder still reads RFC 3339
		return none
	}
	kinds := map[string]typed.Kind{"": decoder.Type().Kind}
	for _, f := range decoder.Type().Fields {
		kinds[f.Name] = f.Type.Kind
		if name := protobufJSONName(f.Name); format == schema.Protobuf {
			kinds[name] = cmp.Or(kinds[name], f.Type.Kind)
		}
	}
	return func(name string) csvrows.TimeType {
		if kind := kinds[name]; kind == typed.Date || kind == typed.TimestampTZ {
			return csvrows.TimeType{Kind: kind, Unchecked: format == schema.JSON}
		}
		return csvrows.TimeType{}
	}
}

func protobufJSONName(name string) string {
	words := strings.Split(name, "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

// avroTimes is indexed by the underlying and the logical type, since Avro ignores a logical type that does not fit.
var avroTimes = map[string]csvrows.TimeType{
	"int date":                    {Kind: typed.Date},
	"int time-millis":             {Kind: typed.Time, Unit: time.Millisecond},
	"long time-micros":            {Kind: typed.Time, Unit: time.Microsecond},
	"long timestamp-millis":       {Kind: typed.TimestampTZ, Unit: time.Millisecond},
	"long timestamp-micros":       {Kind: typed.TimestampTZ, Unit: time.Microsecond},
	"long timestamp-nanos":        {Kind: typed.TimestampTZ, Unit: time.Nanosecond},
	"long local-timestamp-millis": {Kind: typed.Timestamp, Unit: time.Millisecond},
	"long local-timestamp-micros": {Kind: typed.Timestamp, Unit: time.Microsecond},
	"long local-timestamp-nanos":  {Kind: typed.Timestamp, Unit: time.Nanosecond},
}

// avroTimeFields reads the text of the schema, because a decoder's types do not have the unit. As in Schema.Shape, the
// first record that has the field decides. The records of a union may be in the schema's references.
func avroTimeFields(s client.ResolvedSchema) timeFields {
	texts := []string{s.Text}
	for _, d := range s.Dependencies {
		texts = append(texts, d.Text)
	}
	roots := make([]any, len(texts))
	for i, text := range texts {
		_ = json.Unmarshal([]byte(text), &roots[i]) // the registry returns valid JSON
	}
	return func(name string) csvrows.TimeType {
		if name == "" {
			return avroTime(roots[0])
		}
		for _, root := range objectsIn(roots) {
			if root["type"] == "map" {
				return avroTime(root["values"])
			}
			for _, f := range objectsIn(root["fields"]) {
				if f["name"] == name {
					return avroTime(f["type"])
				}
			}
		}
		return csvrows.TimeType{}
	}
}

// avroTime prefers the timestamp in a union of several times.
func avroTime(definition any) (found csvrows.TimeType) {
	for _, branch := range objectsIn(definition) {
		underlying, _ := branch["type"].(string)
		logical, _ := branch["logicalType"].(string)
		if t := avroTimes[underlying+" "+logical]; t.Kind > found.Kind {
			found = t
		}
	}
	branches, _ := definition.([]any)
	others := len(branches) - 1
	for _, branch := range branches {
		if branch == "null" {
			others--
		}
	}
	found.InUnion = others > 0
	return found
}

// objectsIn returns a JSON object, or the objects in nested arrays.
func objectsIn(value any) (objects []map[string]any) {
	switch value := value.(type) {
	case map[string]any:
		objects = append(objects, value)
	case []any:
		for _, item := range value {
			objects = append(objects, objectsIn(item)...)
		}
	}
	return objects
}
