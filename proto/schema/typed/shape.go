package typed

// Shape says which JSON values a schema reads in one place. It lets a caller convert text without types, such as a cell
// of a CSV file. Unlike a Type, it describes input, so a union sets the fields of all its branches.
type Shape struct {
	Null, Bool, Integer bool
	Number              bool // also with a fraction
	Text                bool
	EmptyText           bool // the empty string is a value, which it is not for an enum or a date
	Nested              bool // an object or an array
	Timestamp           bool // an integer counts milliseconds or smaller units since the Unix epoch
}
