package links

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// SchemaFollower copies another cluster's subjects. See store.Registry.Follow.
type SchemaFollower interface {
	Follow(ctx context.Context, source string, from schemas.Exporter, known string,
		conflict func(subject string, err error)) (token string, hidden int, err error)
}

// copySchemas copies every subject, because a record may use the ID of any. A subject that is left out prevents a
// promotion: its IDs would mean nothing here, or another schema.
func (r *round) copySchemas(ctx context.Context) error {
	skip := func(format string, args ...any) {
		r.warn(format, args...)
		r.skipped.Store(new(fmt.Sprintf(format, args...)))
	}
	token, hidden, err := r.cfg.Schemas.Follow(ctx, r.link.SourceClusterID, r.src, *r.schemaToken,
		func(subject string, err error) { skip("subject %q is not copied: %v", subject, err) })
	if *r.schemaToken = token; hidden > 0 {
		skip("subjects are not copied: the mirror's user may not read %d of them at the source, "+
			"or they need a higher feature level here", hidden)
	}
	if err == nil || err == errNotFlotilla || err == errDenied { // the round has already warned of a denial
		return nil
	}
	return fmt.Errorf("copying schemas: %w", err)
}

// ExportSchemas implements schemas.Exporter.
func (r remote) ExportSchemas(ctx context.Context, req schemas.ExportRequest) (out schemas.Export, _ error) {
	data, err := json.Marshal(req)
	if err != nil {
		return out, err
	}
	reply, err := r.peer(ctx, mirror.PeerRequest{Schemas: data})
	if err == nil && reply.Schemas != nil {
		err = json.Unmarshal(reply.Schemas, &out)
	}
	return out, err
}
