package typed

// Source describes the part of a schema that a Type stands for. With it, a table can give the values a more specific
// column, or keep them in a column that another version of the schema has created.
//
// The functions take a value that is not null, as the latest call of Decode has returned it. They use the decoder's
// buffers, so their results are valid until the next call of Decode.
type Source struct {
	Form Form
	// JSONSchema is set if the schema is a JSON Schema.
	JSONSchema bool

	// Logical names the meaning of the values. It is the name of a Kafka Connect schema or of a Protobuf message, or one
	// of the constants below. Parameters are those of a Kafka Connect schema. A Double that is a ConnectDecimal has the
	// text of the number in Value.Bytes.
	Logical    string
	Parameters map[string]string

	// Branch has the name of an Avro type as the branch of a union, and then the names of the branches that Avro can
	// promote to it or from it.
	Branch []string
	// Aliases are those of the Avro field that has this type.
	Aliases []string
	// Message and Number identify the Protobuf field that has this type.
	Message string
	Number  int
	// Reused reports whether two names that a Protobuf number has had belong to different fields. Decoders leave it nil.
	// A caller that knows the other versions of the schema may set it in the type of a row.
	Reused func(field FieldNumber, a, b string) (bool, error)

	// Text, unless it is nil, returns a nested value as JSON text.
	Text func(Value) (Value, error)
	// Expand, unless it is nil, returns the nested type of a recursive part that is JSONText, and a function that converts
	// the values. The type is nil if there is none within the limits.
	Expand func() (*Type, func(Value) (Value, error))
}

// FieldNumber is a number in the Protobuf message with a full name.
type FieldNumber struct {
	Message string
	Number  int
}

// Form tells apart the parts of a schema that have the same Kind.
type Form uint8

// The forms.
const (
	Plain      Form = iota
	Union           // a Struct with a field for each branch
	JSONText        // a String of JSON text
	Empty           // a String of JSON text for a record, message or closed object without fields
	Undeclared      // a String with the JSON object of the properties that its struct does not declare
	AlwaysNull      // a String whose only value is null
)

// Values of Source.Logical.
const (
	ConnectDecimal = "org.apache.kafka.connect.data.Decimal"
	// JSONDate and JSONDateTime are strings with the formats date and date-time, and JSONBytes is a string in base64.
	JSONDate     = "json:date"
	JSONDateTime = "json:date-time"
	JSONBytes    = "json:bytes"
)

// The parameters of a ConnectDecimal.
const (
	PrecisionParameter = "connect.decimal.precision"
	ScaleParameter     = "scale"
)
