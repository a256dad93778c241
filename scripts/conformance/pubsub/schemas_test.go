package conformance

import (
	"context"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	vkit "cloud.google.com/go/pubsub/v2/apiv1"
	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
)

// schemaCase has two compatible definitions, a message that fits only the second, and an incompatible definition.
type schemaCase struct {
	name                        string
	kind                        pb.Schema_Type
	encoding                    pb.Encoding
	first, second, incompatible string
	message                     string
}

// TestSchemas calls every method of the schema service with Google's gRPC and REST clients.
func TestSchemas(t *testing.T) {
	startCluster(t, true)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	addr := os.Getenv("PUBSUB_EMULATOR_HOST")
	t.Run("grpc", func(t *testing.T) {
		conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		schemas, err := vkit.NewSchemaClient(ctx, option.WithGRPCConn(conn), option.WithoutAuthentication())
		if err != nil {
			t.Fatal(err)
		}
		defer schemas.Close()
		const head = `{"type":"record","name":"Order","fields":[{"name":"item","type":"string"}`
		schemaCase{"avro", pb.Schema_AVRO, pb.Encoding_BINARY, head + "]}", head + `,{"name":"n","type":"int","default":1}]}`,
			head + `,{"name":"m","type":"int"}]}`, "\x06tea\x02"}.run(ctx, t, schemas)
	})
	t.Run("rest", func(t *testing.T) {
		schemas, err := vkit.NewSchemaRESTClient(ctx, option.WithEndpoint("http://"+addr), option.WithoutAuthentication())
		if err != nil {
			t.Fatal(err)
		}
		const head = `syntax = "proto3"; message Order { string item = 1; `
		schemaCase{"proto", pb.Schema_PROTOCOL_BUFFER, pb.Encoding_JSON, head + "}", head + "int32 n = 2; }",
			head + "string n = 2; }", `{"item":"tea","n":1}`}.run(ctx, t, schemas)
	})
}

func (c schemaCase) run(ctx context.Context, t *testing.T, schemas *vkit.SchemaClient) {
	check := func(ok bool, got any, err error) {
		t.Helper()
		if !ok || err != nil {
			t.Fatalf("got %v, %v", got, err)
		}
	}
	ok := func(_ any, err error) { t.Helper(); check(true, nil, err) }
	fails := func(want ...codes.Code) func(any, error) { // HTTP has one status for several codes
		return func(_ any, err error) { t.Helper(); check(slices.Contains(want, status.Code(err)), err, nil) }
	}
	invalid, missing := fails(codes.InvalidArgument), fails(codes.NotFound)
	const parent = "projects/" + project
	name, sub := parent+"/schemas/"+c.name, parent+"/subscriptions/"+c.name
	defined := func(text string) *pb.Schema { return &pb.Schema{Type: c.kind, Definition: text} }

	ok(schemas.ValidateSchema(ctx, &pb.ValidateSchemaRequest{Parent: parent, Schema: defined(c.first)}))
	invalid(schemas.ValidateSchema(ctx, &pb.ValidateSchemaRequest{Parent: parent, Schema: defined("{")}))
	missing(schemas.CommitSchema(ctx, &pb.CommitSchemaRequest{Name: name, Schema: defined(c.first)}))
	create := &pb.CreateSchemaRequest{Parent: parent, SchemaId: c.name, Schema: defined(c.first)}
	first, err := schemas.CreateSchema(ctx, create)
	check(first.GetName() == name && first.GetDefinition() != "" &&
		time.Since(first.GetRevisionCreateTime().AsTime()) < patience, first, err)
	fails(codes.AlreadyExists, codes.Aborted)(schemas.CreateSchema(ctx, create))
	firstName := name + "@" + first.GetRevisionId()
	fails(codes.FailedPrecondition, codes.InvalidArgument)(
		schemas.DeleteSchemaRevision(ctx, &pb.DeleteSchemaRevisionRequest{Name: firstName}))

	client, err := pubsub.NewClient(ctx, project)
	ok(client, err)
	defer client.Close()
	topic := &pb.Topic{Name: parent + "/topics/" + c.name, SchemaSettings: &pb.SchemaSettings{Schema: name + "x"}}
	missing(client.TopicAdminClient.CreateTopic(ctx, topic))
	topic.SchemaSettings = &pb.SchemaSettings{Schema: name, Encoding: c.encoding, LastRevisionId: first.GetRevisionId()}
	ok(client.TopicAdminClient.CreateTopic(ctx, topic))
	ok(client.SubscriptionAdminClient.CreateSubscription(ctx, &pb.Subscription{Name: sub, Topic: topic.Name}))
	publisher := client.Publisher(topic.Name)
	defer publisher.Stop()
	publish := func(data string) (string, error) {
		return publisher.Publish(ctx, &pubsub.Message{Data: []byte(data)}).Get(ctx)
	}
	clearField := func(path string) {
		ok(client.TopicAdminClient.UpdateTopic(ctx, &pb.UpdateTopicRequest{Topic: &pb.Topic{Name: topic.Name},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{path}}}))
	}

	second, err := schemas.CommitSchema(ctx, &pb.CommitSchemaRequest{Name: name, Schema: defined(c.second)})
	ok(second, err)
	invalid(schemas.CommitSchema(ctx, &pb.CommitSchemaRequest{Name: name, Schema: defined(c.incompatible)}))
	validate := &pb.ValidateMessageRequest{Parent: parent, Message: []byte(c.message), Encoding: c.encoding,
		SchemaSpec: &pb.ValidateMessageRequest_Name{Name: name}}
	ok(schemas.ValidateMessage(ctx, validate))
	validate.SchemaSpec = &pb.ValidateMessageRequest_Schema{Schema: defined(c.first)}
	invalid(schemas.ValidateMessage(ctx, validate))
	third, err := schemas.RollbackSchema(ctx, &pb.RollbackSchemaRequest{Name: name, RevisionId: first.GetRevisionId()})
	check(third.GetDefinition() == first.GetDefinition(), third, err)

	invalid(publish(c.message))
	clearField("schema_settings.last_revision_id")
	ok(publish(c.message))
	pulled, err := client.SubscriptionAdminClient.Pull(ctx, &pb.PullRequest{Subscription: sub, MaxMessages: 10})
	check(len(pulled.GetReceivedMessages()) == 1 && maps.Equal(pulled.ReceivedMessages[0].Message.Attributes,
		map[string]string{"googclient_schemaname": name, "googclient_schemaencoding": c.encoding.String(),
			"googclient_schemarevisionid": second.GetRevisionId()}), pulled, err)

	var ids []string
	list := &pb.ListSchemaRevisionsRequest{Name: name, PageSize: 2, View: pb.SchemaView_FULL}
	for s, err := range schemas.ListSchemaRevisions(ctx, list).All() {
		check(s.GetDefinition() != "", s, err)
		ids = append(ids, s.GetRevisionId())
	}
	check(slices.Equal(ids, []string{third.RevisionId, second.RevisionId, first.RevisionId}), ids, nil)
	listed(t, name, schemas.ListSchemas(ctx, &pb.ListSchemasRequest{Parent: parent, PageSize: 1}).All())
	ok(schemas.GetSchema(ctx, &pb.GetSchemaRequest{Name: firstName}))
	ok(schemas.DeleteSchemaRevision(ctx, &pb.DeleteSchemaRevisionRequest{Name: firstName}))
	missing(schemas.GetSchema(ctx, &pb.GetSchemaRequest{Name: firstName}))

	ok(nil, schemas.DeleteSchema(ctx, &pb.DeleteSchemaRequest{Name: name}))
	missing(nil, schemas.DeleteSchema(ctx, &pb.DeleteSchemaRequest{Name: name}))
	got, err := client.TopicAdminClient.GetTopic(ctx, &pb.GetTopicRequest{Topic: topic.Name})
	check(got.GetSchemaSettings().GetSchema() == "_deleted-schema_", got, err)
	invalid(publish("text"))
	clearField("schema_settings")
	ok(publish("text"))
	again, err := schemas.CreateSchema(ctx, create)
	check(!slices.Contains(ids, again.GetRevisionId()), again, err)
}
