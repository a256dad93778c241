package schemas

import "context"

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
	// Hidden counts the subjects that the caller may not read.
	Hidden int
	// Schemas has the first of the requested IDs, up to a size limit.
	Schemas []Found
}

// ExportedSubject is a subject, or the global configuration if Name is empty.
type ExportedSubject struct {
	Name string
	// Origin is the ID of the cluster from which the subject is being mirrored, if any.
	Origin   string
	Config   Config
	Versions []Version
}
