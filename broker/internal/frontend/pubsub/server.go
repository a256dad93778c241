package pubsub

import (
	"context"
	"net"
	"strings"
	"sync"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/grpcdoor"
	"github.com/flotilla-log/flotilla/broker/internal/panics"
	"github.com/flotilla-log/flotilla/broker/internal/readiness"
)

// Listener is the name of the listener, for permissions and the audit log.
const Listener = "PUBSUB"

const (
	// requestMax is the longest request: 10 MB of messages, and what is around them.
	requestMax = 11 << 20
	// connectionsMax bounds the connections; more wait in the listen queue.
	connectionsMax = 10_000
	// unsentMax bounds the messages that clients have not read yet, over all connections. Who reads nothing for stallMax
	// while others wait loses its connection.
	unsentMax = 512 << 20
	stallMax  = 30 * time.Second
	// streamsMax bounds the calls in flight per connection.
	streamsMax = 1000
	// holdMax is how long a call may wait whose client has used more than its quota.
	holdMax = time.Second
)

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
	// Gate refuses requests until the broker's metadata is current; nil: all are admitted.
	Gate *readiness.Gate
	// Panics recovers and reports panics. It may be nil.
	Panics *panics.Reporter
}

// Server answers the clients. Serve runs it, Stop ends it; each is called once.
type Server struct {
	opts    Options
	door    *grpcdoor.Door
	grpc    *grpc.Server
	unsent  *grpcdoor.Unsent
	running context.Context // ends with Stop
	stop    context.CancelFunc
	wg      sync.WaitGroup // what streams leave behind
}

// New makes a Server. access gives callers the broker.
func New(access api.Access, opts Options) *Server {
	if opts.Logins == nil {
		opts.Logins = api.NoLogins{}
	}
	if opts.OnRequest == nil {
		opts.OnRequest = func(string, time.Duration) {}
	}
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Believed == nil {
		opts.Believed = opts.Now
	}
	if opts.Logger == nil {
		opts.Logger = hclog.NewNullLogger()
	}
	s := &Server{opts: opts}
	s.running, s.stop = context.WithCancel(context.Background())
	s.door = &grpcdoor.Door{Access: access, Logins: opts.Logins, Listener: Listener, Status: toStatus, Gate: opts.Gate}
	s.unsent = grpcdoor.NewUnsent(unsentMax, stallMax, opts.Logger)
	recovery := grpcdoor.Recovery{Panics: opts.Panics, Task: panics.PubSub, Unsent: s.unsent}
	s.grpc = grpc.NewServer(
		grpc.Creds(grpcdoor.Credentials()), grpc.ForceServerCodecV2(recovery.Codec(grpcdoor.Codec(s.unsent))),
		grpc.MaxRecvMsgSize(requestMax), grpc.MaxConcurrentStreams(streamsMax),
		grpc.MaxHeaderListSize(grpcdoor.HeaderBytesMax),
		grpc.ChainUnaryInterceptor(recovery.Unary, s.unary),
		grpc.ChainStreamInterceptor(recovery.Stream, s.door.Stream),
		grpc.WaitForHandlers(true),
		grpc.ConnectionTimeout(20*time.Second),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 40 * time.Second, Timeout: 20 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
	)
	pb.RegisterPublisherServer(s.grpc, &publisher{})
	pb.RegisterSubscriberServer(s.grpc, &subscriber{running: s.running, held: newHeld(), begun: s.wg.Go, unsent: s.unsent,
		now: opts.Now, believed: opts.Believed, recovery: recovery})
	return s
}

// Serve answers until Stop. It returns nil after Stop.
func (s *Server) Serve(l net.Listener) error {
	if s.opts.Broker != nil {
		s.wg.Go(func() {
			if s.opts.Gate.Wait(s.running) { // old metadata may name an endpoint that has since been replaced
				p := newPusher(s.opts.Broker, s.opts.Logger)
				p.panics = s.opts.Panics
				p.run(s.running)
			}
		})
	}
	err := s.grpc.Serve(s.unsent.Listen(l, connectionsMax))
	if s.running.Err() != nil {
		return nil
	}
	return err
}

// Stop ends all streams and waits for messages, lets other calls finish until ctx is done, and closes all connections.
func (s *Server) Stop(ctx context.Context) {
	s.stop()
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.grpc.GracefulStop()
	}()
	select {
	case <-done:
	case <-ctx.Done():
		s.grpc.Stop()
		<-done
	}
	s.wg.Wait()
}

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

// unary is what each call passes that is not a stream.
func (s *Server) unary(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (any, error) {
	began := time.Now()
	ctx, session, err := s.door.Admit(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	broker := grpcdoor.BrokerOf(ctx)
	broker.Busy()()
	if d := broker.Throttled(usages[info.FullMethod]); d > holdMax {
		return nil, status.Errorf(codes.ResourceExhausted, "quota exceeded: try again in %s",
			d.Round(time.Millisecond))
	} else if !pause(ctx, d) {
		return nil, toStatus(ctx.Err())
	}
	if changes[info.FullMethod] {
		if err := broker.AwaitCurrent(ctx); err != nil {
			return nil, toStatus(err)
		}
	}
	var resp any
	if usages[info.FullMethod] == api.UsesFetch {
		resp, err = s.door.Waiting(ctx, session, req, handle)
	} else {
		resp, err = handle(ctx, req)
	}
	s.opts.OnRequest(strings.TrimPrefix(info.FullMethod, "/google.pubsub.v1."), time.Since(began))
	return resp, toStatus(err)
}

// pause returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
