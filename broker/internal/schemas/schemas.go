// Package schemas is the contract between the schema registry and its front ends, which call it through Client.
//
// The semantics are those of Confluent's registry. Each tenant has its own subjects, IDs and global configuration.
// Subjects are never prefixed: a call belongs to the tenant of its context (tenancy.FromContext), which the tenant
// interceptor sets. Every call is linearizable.
//
// Requests have stored names. The name of a subject includes its schema context, as package subjectname describes.
// Resolving also takes aliases and other spellings.
package schemas

// Topic is the internal topic that replicates the registry.
const Topic = "__flotilla_schemas"

// Limits of one request. Sizes are in bytes.
const (
	MaxSubject    = 512
	MaxSchema     = 1 << 20 // text, references, metadata and rules together
	MaxReferences = 100     // direct and indirect
	MaxProperties = 4 << 10 // keys and values together
)

// Type is the format of a schema. The empty type in a request means Avro.
type Type string

// The types. An Opaque schema is neither parsed nor normalised, and is compatible only with the same text.
const (
	Avro     Type = "AVRO"
	Protobuf Type = "PROTOBUF"
	JSON     Type = "JSON"
	Opaque   Type = "OPAQUE"
)

// Level is a compatibility level. The default is Backward.
type Level string

// The levels.
const (
	None               Level = "NONE"
	Backward           Level = "BACKWARD"
	BackwardTransitive Level = "BACKWARD_TRANSITIVE"
	Forward            Level = "FORWARD"
	ForwardTransitive  Level = "FORWARD_TRANSITIVE"
	Full               Level = "FULL"
	FullTransitive     Level = "FULL_TRANSITIVE"
)

// Policy says how strictly JSON schemas are compared. The default is Strict.
type Policy string

// The policies. Lenient stands for schema.CheckLenient.
const (
	Strict  Policy = "STRICT"
	Lenient Policy = "LENIENT"
)

// Mode says which changes a subject accepts. The default is ReadWrite.
type Mode string

// The modes. As the mode of a context, ReadOnlyOverride takes precedence over the modes of subjects.
const (
	ReadWrite        Mode = "READWRITE"
	ReadOnly         Mode = "READONLY"
	ReadOnlyOverride Mode = "READONLY_OVERRIDE"
	Import           Mode = "IMPORT"
)

// Latest stands for the highest version of a subject.
const Latest int32 = -1

// Reference gives a version of a subject the name under which a schema imports it.
type Reference struct {
	Name    string
	Subject string
	Version int32
}

// Schema is what an ID stands for. All of its text is UTF-8.
type Schema struct {
	Type       Type
	Text       string
	References []Reference
	// Metadata and RuleSet are JSON objects, or empty. They are part of the identity, and only clients interpret them.
	Metadata, RuleSet string
}

// Version is a schema as it is registered under a subject.
type Version struct {
	Subject string
	Version int32
	ID      int32
	GUID    GUID
	Schema
	Deleted    bool // soft-deleted
	CreatedMs  int64
	Properties map[string]string
	// Aliases are the subjects whose alias leads to Subject. They are set only on request.
	Aliases []string `json:",omitempty"`
}

// Dependency is a schema that another one imports as Name, directly or not.
type Dependency struct {
	Name string
	Schema
}

// Found is the schema of an ID.
type Found struct {
	ID   int32
	GUID GUID
	Schema
	// Uses are the versions that have the schema, including soft-deleted ones. Their Schema has only its Type.
	Uses []Version
	// Dependencies come after those that they import. They are set only on request.
	Dependencies []Dependency
	// IDContext is the context that ID belongs to.
	IDContext string `json:",omitempty"`
}

// Config is the configuration of a subject or of a context. Zero fields are not set.
type Config struct {
	Level     Level
	Normalize *bool
	Mode      Mode
	// Alias is the subject that requests for this one lead to, relative to this one's context. It is not inherited.
	Alias string `json:",omitempty"`
	// ValidateFields enforces the field names that a schema's metadata reserves.
	ValidateFields *bool  `json:",omitempty"`
	Policy         Policy `json:",omitempty"`
}

// Configs is a configuration as it is set, and as it applies. Effective always has Level, Normalize and Mode.
type Configs struct {
	Own, Effective Config
	// IDContext is the context whose IDs the subject uses. That is its own, unless an earlier release has stored subjects
	// of that context among those of the default one.
	IDContext string `json:",omitempty"`
}
