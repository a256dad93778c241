package pubsub

import (
	"cmp"
	"context"
	"net"
	"strings"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
)

// Listener is the name of the listener, for permissions and the audit log.
const Listener = "PUBSUB"

// requestMax is the longest request: 10 MB of messages, and what is around them.
const requestMax = 11 << 20

// Options of a Server.
type Options struct {
	// Broker is for push subscriptions, of which this server is a client itself; nil: it does not push.
	Broker api.Broker
	// Logins finds out who clients are that have no certificate; nil: nobody can log in.
	Logins api.Authenticator
	// OnRequest is told how long each call took, as "Service/Method", but for streams; nil: nobody is.
	OnRequest func(method string, took time.Duration)
	// Now is the clock from which the life of a new snapshot counts; nil: time.Now.
	Now func() time.Time
	// Believed is the clock by which snapshots expire. It should not follow a jump ahead; nil: Now.
	Believed func() time.Time
	Logger   hclog.Logger
}

// Server answers the clients. Serve runs it, Stop ends it; each is called once.
type Server struct {
	opts       Options
	front      *server.Server
	pushSpare  *server.Budget
	pushMemory *server.Budget
	pushWaits  *server.Budget
}

// New makes a server that runs on its own, outside a broker.
func New(access api.Access, opts Options) *Server {
	return newServer(server.NewServer(server.Config{
		Name: Protocol.Name, Access: access, Logins: opts.Logins, OnRequest: opts.OnRequest, Logger: opts.Logger,
	}), opts)
}

func newServer(front *server.Server, opts Options) *Server {
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Believed == nil {
		opts.Believed = opts.Now
	}
	g := grpcdoor.Handle(front,
		grpcdoor.Config{Listener: Listener, Status: toStatus, Usages: usages, MaxRequestBytes: requestMax},
		grpc.ChainUnaryInterceptor(unary))
	both := g.WithREST(grpcdoor.RESTConfig{Interceptor: unary, MaxBodyBytes: restBodyMax, NoRoute: noRoute})
	pb.RegisterPublisherServer(both, &publisher{believed: opts.Believed})
	pb.RegisterSchemaServiceServer(both, &schemaService{})
	pb.RegisterSubscriberServer(both, &subscriber{running: front.Stopping, held: newHeld(), begun: front.Go,
		unsent: g.Unsent, now: opts.Now, believed: opts.Believed, recovery: g.Recovery})
	return &Server{opts: opts, front: front,
		pushMemory: front.NewPool("pushes", cmp.Or(front.Plan.Responses, pushMemoryDefault)),
		pushSpare:  front.NewPool("spare_pushes", cmp.Or(front.Plan.Responses, pushMemoryDefault/8)),
		pushWaits:  front.NewStatePool("push_subscriptions", cmp.Or(front.Plan.Limit/16, waitingDefault))}
}

// push serves the push subscriptions until Stop.
func (s *Server) push() {
	// Old metadata may name an endpoint that has since been replaced.
	if s.opts.Broker != nil && s.front.Gate.Wait(s.front.Stopping) {
		p := newPusher(s.opts.Broker, s.front.Logger)
		p.panics, p.memory, p.waiting = s.front.Panics, s.pushMemory, s.pushWaits
		p.spare, p.deliveries, p.socketBytes = s.pushSpare, s.front.Deliveries, int(s.front.Plan.SocketBuffer)
		p.run(s.front.Stopping)
	}
}

// Serve accepts connections until Stop, and then returns nil.
func (s *Server) Serve(l net.Listener) error {
	s.front.Go(s.push)
	return s.front.Serve(Listener, l)
}

// Stop ends the requests that wait for an event, lets others finish until ctx is done, and closes all connections.
func (s *Server) Stop(ctx context.Context) { s.front.Stop(ctx) }

// errStopping has clients go to another broker.
var errStopping = status.Error(codes.Unavailable, "the broker is shutting down")

// usages are of the calls that use more than time.
var usages = map[string]api.Usage{
	pb.Publisher_Publish_FullMethodName: api.UsesProduce, pb.Subscriber_Pull_FullMethodName: api.UsesFetch,
}

// changes are the calls that make a change of what they find. They begin with current metadata.
var changes = map[string]bool{
	pb.Publisher_UpdateTopic_FullMethodName:         true,
	pb.Publisher_DetachSubscription_FullMethodName:  true,
	pb.Subscriber_CreateSubscription_FullMethodName: true,
	pb.Subscriber_UpdateSubscription_FullMethodName: true,
	pb.Subscriber_DeleteSubscription_FullMethodName: true,
	pb.Subscriber_ModifyPushConfig_FullMethodName:   true,
	pb.Subscriber_CreateSnapshot_FullMethodName:     true,
	pb.Subscriber_UpdateSnapshot_FullMethodName:     true,
	pb.Subscriber_DeleteSnapshot_FullMethodName:     true,
	pb.Subscriber_Seek_FullMethodName:               true,
}

// isLookup reports whether a method describes resources. Behind a load balancer, it must see the change that the
// client has just made through another broker.
func isLookup(method string) bool {
	return strings.Contains(method, "/Get") || strings.Contains(method, "/List")
}

// unary gives changes and lookups current metadata, and errors their status.
func unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if isLookup(info.FullMethod) {
		grpcdoor.BrokerOf(ctx).SyncMetadata(ctx) // without a quorum, the local metadata answer
	}
	if changes[info.FullMethod] {
		if err := grpcdoor.BrokerOf(ctx).AwaitCurrent(ctx); err != nil {
			return nil, toStatus(err)
		}
	}
	resp, err := handle(ctx, req)
	switch req.(type) {
	case *pb.AcknowledgeRequest, *pb.ModifyAckDeadlineRequest:
		err = ackError(err, grpcdoor.StatusLimit(ctx))
	}
	return resp, toStatus(err)
}
