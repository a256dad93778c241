package schemas

import (
	"context"
	"strings"

	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// Registry has the operations of the schema registry.
type Registry interface {
	// RegisterSchema adds a version, or returns the one that has this schema.
	RegisterSchema(context.Context, RegisterRequest) (Version, error)
	// LookupSchema finds the version of a subject that has a schema.
	LookupSchema(context.Context, LookupRequest) (Version, error)
	// CheckSchema returns the reasons why a schema is incompatible, or none.
	CheckSchema(context.Context, CheckRequest) ([]string, error)
	// GetSchema returns the schema of an ID or GUID. The caller must be allowed to read one of its subjects.
	GetSchema(context.Context, IDRequest) (Found, error)
	// GetSchemaVersion returns one version.
	GetSchemaVersion(context.Context, VersionRequest) (Version, error)
	// SchemaReferrers lists the live versions that refer to a version, without their text.
	SchemaReferrers(context.Context, VersionRequest) ([]Version, error)
	// ListSubjects lists the subjects that have a matching version, in order.
	ListSubjects(context.Context, ListRequest) ([]string, error)
	// ListSchemas lists versions by subject and number.
	ListSchemas(context.Context, ListRequest) ([]Version, error)
	// DeleteSchemas deletes a version or a subject, and returns the version numbers.
	DeleteSchemas(context.Context, DeleteRequest) ([]int32, error)
	// SchemaConfig returns a configuration. The subject need not exist.
	SchemaConfig(context.Context, ConfigRequest) (Configs, error)
	// AlterSchemaConfig changes a configuration, and returns the previous one.
	AlterSchemaConfig(context.Context, AlterConfigRequest) (Configs, error)
}

// RegisterRequest registers a schema under a subject.
type RegisterRequest struct {
	Subject string
	Schema
	Normalize bool
	// ID and GUID need the mode Import, which needs an ID. In other modes, Version is 0 or the next version.
	ID, Version int32
	GUID        GUID
	// Properties are stored with a new version. They are not part of the identity.
	Properties map[string]string
	// AsLatest adds a version unless the latest version has the schema. Confluent's API calls this version -1.
	AsLatest bool
	// Numbered adds the version's number to its metadata, except in the mode Import.
	Numbered bool
	// IDContext is that of Resolved. With it, the ACLs of the references can be checked before the registry is asked.
	IDContext string `json:",omitempty"`

	// The other fields are for protocols with their own rules.

	// Level applies if the subject has no level of its own.
	Level Level
	// Repeat adds a version even if the subject has the schema already.
	Repeat bool
	// MustCreate fails with SubjectExists if the subject has a live version, and MustExist fails if it has none.
	MustCreate, MustExist bool
	// MaxVersions, unless it is 0, limits the subject's live versions. NotPermitted.
	MaxVersions int
	// AllowOpaque admits the type Opaque.
	AllowOpaque bool
}

// ReusesText reports whether the request has only metadata or rules. It then applies to the latest version's schema.
func (r *RegisterRequest) ReusesText() bool {
	return strings.TrimSpace(r.Text) == "" && (r.Metadata != "" || r.RuleSet != "")
}

// LookupRequest names a version by its schema. Deleted includes soft-deleted versions.
type LookupRequest struct {
	Subject string
	Schema
	Normalize, Deleted bool
	IDContext          string `json:",omitempty"` // as in RegisterRequest
}

// CheckRequest compares a schema with one version or Latest. Version 0 checks as a registration does.
type CheckRequest struct {
	Subject string
	Schema
	Version   int32
	Normalize bool
	IDContext string `json:",omitempty"` // as in RegisterRequest
}

// IDRequest names a schema by its GUID, or by its ID if the GUID is zero.
type IDRequest struct {
	ID   int32
	GUID GUID
	// Subject, unless it is empty, must have the schema.
	Subject          string
	WithDependencies bool
	// Scope selects the context of ID if Subject is empty. It is a context, or a subject in any spelling, which need not
	// have the schema. A subject without a context selects the first context in which that subject has the ID, or else
	// the default context.
	Scope string `json:",omitempty"`
}

// VersionRequest names a version or Latest. Deleted includes soft-deleted versions.
type VersionRequest struct {
	Subject string
	Version int32
	Deleted bool
}

// ListRequest selects versions.
type ListRequest struct {
	// Subject selects one subject, which must have a matching version. Otherwise Prefix selects the subjects.
	Subject, Prefix string
	// Deleted includes soft-deleted versions.
	Deleted, DeletedOnly, LatestOnly bool
	// WithText fills in each Schema, and needs the permission to read. Otherwise only the Type is set.
	WithText bool
	// Select replaces Prefix, except at the brokers of earlier releases. It is a context or subjectname.Any, followed by
	// the prefix of the subjects in it.
	Select string `json:",omitempty"`
	// WithAliases fills in the selected aliases of each version, and also selects the subjects that they lead to.
	WithAliases bool `json:",omitempty"`
}

// Selects reports whether a request selects a subject by its own name.
func (r *ListRequest) Selects(name string) bool {
	switch {
	case r.Subject != "":
		return name == r.Subject
	case r.Select == "":
		return strings.HasPrefix(name, r.Prefix)
	}
	within, subject := subjectname.Split(name)
	if prefix, ok := strings.CutPrefix(r.Select, subjectname.Any); ok {
		return strings.HasPrefix(subject, prefix)
	}
	selected, prefix := subjectname.Split(r.Select)
	return within == selected && strings.HasPrefix(subject, prefix)
}

// DeleteRequest deletes a version or Latest. Version 0 deletes the subject.
type DeleteRequest struct {
	Subject string
	Version int32
	// Permanent removes what is soft-deleted. With Force, it also removes live versions.
	Permanent, Force bool
	// KeepOne refuses to delete the only live version. NotPermitted.
	KeepOne bool
}

// ConfigRequest names a subject or a context. The empty name is the default context.
type ConfigRequest struct{ Subject string }

// AlterConfigRequest changes the configuration of a subject or a context. The empty name is the default context.
type AlterConfigRequest struct {
	Subject string
	// Set has the fields to change.
	Set Config
	// UnsetConfig removes all but Mode, and UnsetMode removes Mode. SubjectNotFound if a subject has none.
	UnsetConfig, UnsetMode bool
	// Force allows the mode Import although there are live versions.
	Force bool
	// Unset removes single settings.
	Unset Settings `json:",omitzero"`
}

// Settings selects fields of a Config.
type Settings struct{ Level, Normalize, Alias, ValidateFields, Policy bool }

// Target returns the subject.
func (r *RegisterRequest) Target() string { return r.Subject }

// Target returns the subject.
func (r *LookupRequest) Target() string { return r.Subject }

// Target returns the subject.
func (r *CheckRequest) Target() string { return r.Subject }

// Target returns the subject.
func (r *IDRequest) Target() string { return r.Subject }

// Target returns the subject.
func (r *VersionRequest) Target() string { return r.Subject }

// Target returns the subject.
func (r *ListRequest) Target() string { return r.Subject }

// Target returns the subject.
func (r *DeleteRequest) Target() string { return r.Subject }

// Target returns the subject.
func (r *ConfigRequest) Target() string { return r.Subject }

// Target returns the subject.
func (r *AlterConfigRequest) Target() string { return r.Subject }
