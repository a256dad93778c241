package migrate_test

import (
	"strings"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// writeValidation leaves a Pub/Sub schema, and a topic that validates its messages with it.
func writeValidation(s *session, name string) {
	conn, project := s.dial(s.at.pubsub), strings.TrimSuffix(topicPath, "/topics/")
	schema := try(pubsubpb.NewSchemaServiceClient(conn).CreateSchema(s.ctx, &pubsubpb.CreateSchemaRequest{
		Parent: project, SchemaId: name, Schema: &pubsubpb.Schema{Type: pubsubpb.Schema_AVRO,
			Definition: `{"type":"record","name":"R","fields":[{"name":"n","type":"int"}]}`}})).must(s)
	try(pubsubpb.NewPublisherClient(conn).CreateTopic(s.ctx, &pubsubpb.Topic{Name: topicPath + name,
		SchemaSettings: &pubsubpb.SchemaSettings{Schema: schema.GetName(), Encoding: pubsubpb.Encoding_JSON}})).must(s)
}

func checkValidation(s *session, name string) {
	publisher := pubsubpb.NewPublisherClient(s.dial(s.at.pubsub))
	for data, want := range map[string]codes.Code{`{"n":1}`: codes.OK, `{"n":"one"}`: codes.InvalidArgument} {
		_, err := publisher.Publish(s.ctx, &pubsubpb.PublishRequest{Topic: topicPath + name,
			Messages: []*pubsubpb.PubsubMessage{{Data: []byte(data)}}})
		equal(s, "publishing "+data, status.Code(err), want)
	}
}
