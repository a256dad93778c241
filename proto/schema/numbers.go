package schema

import "github.com/flotilla-log/flotilla/proto/schema/internal/protobuf"

// FieldNames returns the names of the fields of a Protobuf schema, by the full name of their message and by their
// number. It includes the imported messages that the schema uses. For other formats, it returns nil.
func (s *Schema) FieldNames() map[string]map[int]string {
	if p, ok := s.parsed.(*protobuf.Schema); ok {
		return p.FieldNames()
	}
	return nil
}
