package pubsub

import (
	"context"
	"strings"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/payloads"
)

// deletedSchema is what topics say of a schema that is gone.
const deletedSchema = "_deleted-schema_"

func encodingOf(e pb.Encoding) (string, error) {
	switch e {
	case pb.Encoding_BINARY:
		return payloads.Binary, nil
	case pb.Encoding_JSON, pb.Encoding_ENCODING_UNSPECIFIED:
		return payloads.JSON, nil
	}
	return "", invalid("The encoding must be JSON or BINARY.")
}

// setSchema checks a topic's schema_settings, which may be nil, and adds them to its settings.
func setSchema(ctx context.Context, s *pb.SchemaSettings, set map[string]string) error {
	if s == nil {
		return nil
	}
	encoding, err := encodingOf(s.GetEncoding())
	if err != nil {
		return err
	}
	name, first, last := s.GetSchema(), s.GetFirstRevisionId(), s.GetLastRevisionId()
	if strings.Contains(name, "@") {
		return invalid("Invalid schema_settings: select revisions with first_revision_id and last_revision_id.")
	}
	for _, id := range []string{first, last} {
		if _, _, err := findRevision(ctx, strings.TrimSuffix(name+"@"+id, "@")); err != nil {
			return err
		}
	}
	if last != "" && first > last {
		return invalid("Invalid schema_settings: first_revision_id is newer than last_revision_id.")
	}
	set[api.PubSubSchema], set[api.PubSubEncoding] = name, encoding
	set[api.PubSubFirstRevision], set[api.PubSubLastRevision] = first, last
	return nil
}

// schemaSettings returns nil for a topic without a schema.
func schemaSettings(ctx context.Context, settings []api.TopicSetting) *pb.SchemaSettings {
	out := &pb.SchemaSettings{}
	for _, s := range settings {
		switch s.Key {
		case api.PubSubSchema:
			out.Schema = s.Value
		case api.PubSubEncoding:
			out.Encoding = pb.Encoding(pb.Encoding_value[s.Value])
		case api.PubSubFirstRevision:
			out.FirstRevisionId = s.Value
		case api.PubSubLastRevision:
			out.LastRevisionId = s.Value
		}
	}
	if out.Schema == "" {
		return nil
	}
	if _, _, err := findRevision(ctx, out.Schema); status.Code(err) == codes.NotFound {
		out.Schema = deletedSchema
	}
	return out
}

// changeSchema applies the paths of an update mask that concern schema_settings. It modifies old.
func changeSchema(ctx context.Context, old, to *pb.SchemaSettings, paths []string, c *api.AlterTopicRequest) error {
	if len(paths) == 0 {
		return nil
	}
	if old == nil {
		old = &pb.SchemaSettings{}
	}
	for _, path := range paths {
		all := path == "schema_settings"
		if all || path == "schema_settings.schema" {
			old.Schema = to.GetSchema()
		}
		if all || path == "schema_settings.encoding" {
			old.Encoding = to.GetEncoding()
		}
		if all || path == "schema_settings.first_revision_id" {
			old.FirstRevisionId = to.GetFirstRevisionId()
		}
		if all || path == "schema_settings.last_revision_id" {
			old.LastRevisionId = to.GetLastRevisionId()
		}
	}
	if old.Schema+to.GetFirstRevisionId()+to.GetLastRevisionId() == "" && to.GetEncoding() == 0 {
		c.Unset = append(c.Unset, api.PubSubSchema, api.PubSubEncoding, api.PubSubFirstRevision, api.PubSubLastRevision)
		return nil
	}
	return setSchema(ctx, old, c.Set)
}
