package grpcdoor

import (
	"bytes"
	"slices"
	"testing"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

func pubsubRoutes() routes {
	return slices.Concat(routesOf(&pb.Publisher_ServiceDesc, pb.UnimplementedPublisherServer{}),
		routesOf(&pb.Subscriber_ServiceDesc, pb.UnimplementedSubscriberServer{}))
}

func TestRoutes(t *testing.T) {
	all := pubsubRoutes()
	if want := len(pb.Publisher_ServiceDesc.Methods) + len(pb.Subscriber_ServiceDesc.Methods); len(all) != want {
		t.Errorf("%d routes for %d methods", len(all), want)
	}
	for path, want := range map[string]string{
		"/v1/projects/example.com:p/topics":     "projects/example.com:p",
		"/v1/projects/p/subscriptions/a+b%2541": "projects/p/subscriptions/a+b%41",
		"/v1/projects/p/topics/t/snapshots":     "projects/p/topics/t",
		"/v1/projects/p/topics/t%2Fsnapshots":   "",
		"/v1/projects/p/topics/t:publish":       "",
		"/v1/projects/p/topics/%FF":             "",
		"/v1/projects//topics":                  "",
	} {
		if _, got := all.find("GET", path); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

// FuzzREST: a request is refused as invalid, or becomes a valid message that names the resource in its path.
func FuzzREST(f *testing.F) {
	f.Add("GET", "/v1/projects/p/topics", "pageSize=1&$alt=json;enum-encoding=int&project=x", []byte(nil))
	f.Add("PATCH", "/v1/projects/p/topics/t", "updateMask=kmsKeyName&topic.name=x", []byte(`{"topic":{"name":"u"}}`))
	f.Add("POST", "/v1/projects/p/topics/t:publish", "messages.data=1", []byte(`{"messages":[{"data":"aGk"}]}`))
	f.Add("POST", "/v1/projects/p/subscriptions/s%25:seek", "time.nanos=1&snapshot=%FF", []byte(`{}`))
	f.Add("POST", "/v1/projects/p/schemas", "schemaId=s&schema.type=AVRO", []byte(`{"definition":"{}"}`))
	all := append(pubsubRoutes(), routesOf(&pb.SchemaService_ServiceDesc, &pb.UnimplementedSchemaServiceServer{})...)
	f.Fuzz(func(t *testing.T, method, path, query string, body []byte) {
		r, resource := all.find(method, path)
		if r == nil {
			return
		}
		var req proto.Message
		_, err := r.handler(r.service, t.Context(), func(m any) error {
			req = m.(proto.Message)
			return r.bind(req, resource, query, body)
		}, nil)
		if status.Code(err) == codes.InvalidArgument {
			return
		}
		encoded, invalid := proto.Marshal(req)
		if status.Code(err) != codes.Unimplemented || invalid != nil || !bytes.Contains(encoded, []byte(resource)) {
			t.Errorf("request %v for %q: %v, %v", req, resource, err, invalid)
		}
	})
}
