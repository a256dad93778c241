package schemas

import (
	"context"

	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// Exporter is what a registry does for a cluster that mirrors it.
type Exporter interface {
	ExportSchemas(context.Context, ExportRequest) (Export, error)
}

// ExportRequest asks for all subjects without their schemas, or for schemas of one subject.
type ExportRequest struct {
	// Known is the Token of an earlier export. If it is still current, the reply has no subjects.
	Known   string
	Subject string
	IDs     []int32
	// Contexts says that the caller has feature.SchemaContexts. Otherwise the subjects that need it count as hidden.
	Contexts bool `json:",omitempty"`
}

// Target returns the subject.
func (r *ExportRequest) Target() string { return r.Subject }

// Export answers an ExportRequest.
type Export struct {
	// Token changes with Subjects. It is empty if the cluster has no registry.
	Token    string
	Subjects []ExportedSubject
	// Sources has the IDs of the clusters that this one mirrors.
	Sources []string
	// Hidden counts the subjects that the caller may not read, or cannot store.
	Hidden int
	// Schemas has the first of the requested IDs, up to a size limit.
	Schemas []Found
}

// ExportedSubject is a subject, or the configuration of a context.
type ExportedSubject struct {
	Name string
	// Origin is the ID of the cluster from which the subject is being mirrored, if any.
	Origin   string
	Config   Config
	Versions []Version
	// OwnIDs says that the IDs of Versions belong to the subject's context, and not to the default one.
	OwnIDs bool `json:",omitempty"`
}

// IsContext reports whether s is only the configuration of a context.
func (s ExportedSubject) IsContext() bool {
	return len(s.Versions) == 0 && subjectname.IsContext(s.Name)
}
