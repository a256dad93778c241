// Package payloads has what validation and front ends share to read payloads with the registry's schemas.
//
// A Pub/Sub schema is a subject, and its revisions are that subject's versions.
package payloads

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/schema"
)

// The headers that name the Pub/Sub schema of a message.
const (
	HeaderPrefix   = "googclient_schema"
	NameHeader     = HeaderPrefix + "name"
	EncodingHeader = HeaderPrefix + "encoding"
	RevisionHeader = HeaderPrefix + "revisionid"
)

// The encodings of Pub/Sub messages.
const (
	JSON   = "JSON"
	Binary = "BINARY"
)

// MaxRevisions limits the revisions of a Pub/Sub schema, and so the attempts to decode one message.
const MaxRevisions = 20

// Subject returns the subject of projects/PROJECT/schemas/NAME.
func Subject(resource string) string { return resource[strings.LastIndexByte(resource, '/')+1:] }

// RevisionID returns the revision ID of a version.
func RevisionID(version int32) string { return fmt.Sprintf("%08x", version) }

// Version is the inverse of RevisionID.
func Version(revisionID string) (int32, bool) {
	n, err := strconv.ParseInt(revisionID, 16, 32)
	return int32(n), err == nil && n > 0 && RevisionID(int32(n)) == revisionID
}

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
