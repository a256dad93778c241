package recordschemas

import (
	"slices"

	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// plainJSONDecoder serves the mode latest. The JSON is that of Kafka Connect's JsonConverter if the topic has
// Debezium's events, or if an Avro schema has the names of Connect's types.
func plainJSONDecoder(s *schema.Schema, debezium bool) (typed.Decoder, error) {
	if !debezium {
		d, err := s.AnnotatedJSONDecoder(nil)
		if err != nil || s.Type() != schema.Avro || !hasConnectName(d.Type()) {
			return d, err
		}
	}
	return s.ConnectJSONDecoder(nil)
}

func hasConnectName(t *typed.Type) bool {
	return t.Source.Logical != "" || t.Element != nil && hasConnectName(t.Element) ||
		slices.ContainsFunc(t.Fields, func(f typed.Field) bool { return f.Type.Source != nil && hasConnectName(f.Type) })
}
