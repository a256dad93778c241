package schema

import (
	"fmt"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Shape returns what FromReadableJSON reads in a top-level field, or in the whole payload if field is empty. It returns
// ErrPayload if the schema does not allow the field. indexes selects a Protobuf message.
func (s *Schema) Shape(field string, indexes []int) (_ typed.Shape, err error) {
	defer classify(ErrPayload, &err)
	shape, ok := s.parsed.Shape(field, indexes)
	if !ok {
		return typed.Shape{}, fmt.Errorf("the schema has no field %q", field)
	}
	return shape, nil
}
