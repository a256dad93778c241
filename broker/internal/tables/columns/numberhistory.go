package columns

import (
	"cmp"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// NumberHistory tells a renamed Protobuf field from a new field with the number of a removed one. One schema cannot
// show the difference, but the versions of a subject do: a new name after a version without the number is a new field.
type NumberHistory map[typed.FieldNumber]*numberUses

type numberUses struct {
	// firstName has, for each name, the first name of its field.
	firstName map[string]string
	// current is the first name of the field that has the number, or is empty while no field has it.
	current string
}

// NewNumberHistory follows the numbers of one schema. It takes the result of schema.Schema.FieldNames.
func NewNumberHistory(messages map[string]map[int]string) NumberHistory {
	h := NumberHistory{}
	for message, names := range messages {
		for number := range names {
			h[typed.FieldNumber{Message: message, Number: number}] = &numberUses{firstName: map[string]string{}}
		}
	}
	return h
}

// Add takes the fields of the next version.
func (h NumberHistory) Add(messages map[string]map[int]string) {
	for field, uses := range h {
		if names, ok := messages[field.Message]; ok {
			uses.add(names[field.Number])
		}
	}
}

func (u *numberUses) add(name string) {
	if name != "" && u.firstName[name] == "" {
		u.firstName[name] = cmp.Or(u.current, name)
	}
	u.current = u.firstName[name]
}

// Reused reports whether two names of a number are known to belong to different fields.
func (h NumberHistory) Reused(field typed.FieldNumber, a, b string) bool {
	uses := h[field]
	if uses == nil {
		return false
	}
	a, b = uses.firstName[a], uses.firstName[b]
	return a != "" && b != "" && a != b
}
