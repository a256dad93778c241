package grpcapi

import (
	"context"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Each call, and each stream, asks for the broker once.
func TestCallers(t *testing.T) {
	callers := make(chan api.Caller, 10)
	f := newFake()
	_, conn := serveAccess(t, func(c api.Caller) api.Broker { callers <- c; return f }, Options{})
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(context.Background(),
		grpcdoor.ClientIDHeader, "me"))
	defer cancel()
	client := pb.NewClusterClient(conn)
	if _, err := client.GetMetadata(ctx, &pb.GetMetadataRequest{}); err != nil {
		t.Fatal(err)
	}
	stream, err := client.WatchMetadata(ctx, &pb.GetMetadataRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); err != nil {
		t.Fatal(err)
	}
	if len(callers) != 2 {
		t.Errorf("%d callers for a call and a stream", len(callers))
	}
	want := api.Caller{Principal: api.Anonymous, ClientID: "me", Host: "bufconn", Listener: api.GRPCListener}
	for range 2 {
		if got := <-callers; got != want {
			t.Errorf("%+v", got)
		}
	}
}

// revoking takes every token. It ends the sessions that are watched when a worker begins to wait for messages.
type revoking struct {
	api.NoLogins
	*fakeBroker
	end func()
}

func (r *revoking) Token(context.Context, string, string) (api.Session, error) {
	return api.Session{Principal: api.Principal{Type: api.UserPrincipal, Name: "ada"}}, nil
}

func (r *revoking) Watch(_ api.Session, end func()) func() {
	r.end = end
	return func() {}
}

func (r *revoking) ReceiveMessages(ctx context.Context, _ api.ReceiveRequest) ([]api.Delivery, error) {
	if r.end != nil {
		r.end()
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return []api.Delivery{{}}, nil
}

// A call may wait for minutes. It gets nothing that comes after its session has ended.
func TestWaitEndsWithSession(t *testing.T) {
	r := &revoking{fakeBroker: newFake()}
	_, conn := serveAccess(t, api.Open(r), Options{Logins: r})
	ctx := metadata.AppendToOutgoingContext(testContext(t), "authorization", "Bearer x")
	resp, err := pb.NewQueuesClient(conn).Take(ctx, &pb.TakeMessagesRequest{MaxMessages: 1, WaitMs: 300_000})
	if status.Code(err) != codes.Unavailable {
		t.Errorf("%v, %v", resp, err)
	}
}
