// Package payloads has what validation and front ends share to read payloads with the registry's schemas.
//
// A Pub/Sub schema is a subject, and its revisions are that subject's versions.
package payloads

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/pubsubschema"
)

// The headers that name the Pub/Sub schema of a message.
const (
	HeaderPrefix   = pubsubschema.HeaderPrefix
	NameHeader     = pubsubschema.NameHeader
	EncodingHeader = pubsubschema.EncodingHeader
	RevisionHeader = pubsubschema.RevisionHeader
)

// The encodings of Pub/Sub messages.
const (
	JSON   = "JSON"
	Binary = pubsubschema.Binary
)

// MaxRevisions limits the revisions of a Pub/Sub schema, and so the attempts to decode one message.
const MaxRevisions = 20

// Subject returns the subject of projects/PROJECT/schemas/NAME.
func Subject(resource string) string { return pubsubschema.Subject(resource) }

// RevisionID returns the revision ID of a version.
func RevisionID(version int32) string { return pubsubschema.RevisionID(version) }

// Version is the inverse of RevisionID.
func Version(revisionID string) (int32, bool) { return pubsubschema.Version(revisionID) }

// Check validates the data of a Pub/Sub message.
func Check(s *schema.Schema, encoding string, data []byte) error {
	if encoding == Binary {
		return s.Validate(data, nil)
	}
	_, err := s.FromJSON(data, nil)
	return err
}

// Load fetches and parses a schema with its references.
func Load(ctx context.Context, r schemas.Registry, req schemas.IDRequest) (*schema.Schema, error) {
	req.WithDependencies = true
	found, err := r.GetSchema(ctx, req)
	if err != nil {
		return nil, err
	}
	refs := make([]schema.Reference, len(found.Dependencies))
	for i, d := range found.Dependencies {
		refs[i] = schema.Reference{Name: d.Name, Text: d.Text}
	}
	return schema.Parse(schema.Type(found.Type), found.Text, refs)
}
