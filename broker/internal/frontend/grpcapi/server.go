// Package grpcapi serves Flotilla's gRPC API (proto/flotilla/v1) on top of api.Access.
//
// It translates and bounds, nothing else: what a request means is decided behind api.Broker. One table (errors.go)
// gives every error its gRPC status, and each error carries one ErrorDetail.
package grpcapi

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Options bound what clients may ask for. Zero values get the defaults.
type Options struct {
	// Logins finds out who clients are that have no certificate.
	Logins api.Authenticator
	// MaxMessageBytes is the largest record batch; a gRPC message may be 1 MiB larger. Default 32 MiB, which is also
	// the most.
	MaxMessageBytes int
	// MaxFetchBytes is the most data in one response. Default 32 MiB. A single batch larger than that is still sent.
	MaxFetchBytes int
	// FetchInflightBytes bounds the data of all responses that are being read at a time; fetches beyond it
	// wait their turn. Default 256 MiB.
	FetchInflightBytes int64
	// MaxUnsentBytes bounds the data of responses that clients have not taken yet, over all connections; where there is
	// no room, fetches wait. Default 512 MiB.
	MaxUnsentBytes int64
	// StallTimeout is how long a client may leave a response where it is while others wait for room; then its
	// connection is closed. Default 30 s.
	StallTimeout time.Duration
	// MaxConnections bounds the connections accepted at once; more wait in the listen queue. Default 10000.
	MaxConnections int
	// MaxStreams bounds the calls in flight per connection. Default 1000.
	MaxStreams uint32
	// StreamInflight and StreamInflightBytes bound the requests of one ProduceStream that have no response yet; beyond
	// them the stream is not read, which stops the client by gRPC's flow control. Default 1024 requests, 64 MiB.
	StreamInflight      int
	StreamInflightBytes int
	// MaxFetchPartitions bounds the partitions of one Fetch stream. Default 10000.
	MaxFetchPartitions int
	// AppendTimeout is for produce requests that set none. Default 30 s.
	AppendTimeout time.Duration
	// OnRequest is told of each call that was answered, as "Service/Method"; not of streams, which carry many requests.
	// Nil: nobody is.
	OnRequest func(method string, took time.Duration)
	Logger    hclog.Logger
	// Panics recovers and reports panics. It may be nil.
	Panics *panics.Reporter
}

const (
	maxMessageBytes = 32 << 20
	messageOverhead = 1 << 20
	maxFetchWait    = 5 * time.Minute
	maxAppendWait   = 10 * time.Minute
)

func orDefault[T comparable](v, def T) T {
	var zero T
	if v == zero {
		return def
	}
	return v
}

func (o Options) withDefaults() Options {
	o.MaxMessageBytes = min(orDefault(o.MaxMessageBytes, maxMessageBytes), maxMessageBytes)
	o.MaxFetchBytes = orDefault(o.MaxFetchBytes, 32<<20)
	o.FetchInflightBytes = max(orDefault(o.FetchInflightBytes, 256<<20), int64(o.MaxFetchBytes))
	o.MaxUnsentBytes = max(orDefault(o.MaxUnsentBytes, 512<<20), int64(o.MaxFetchBytes))
	o.StreamInflight = orDefault(o.StreamInflight, 1024)
	o.StreamInflightBytes = max(orDefault(o.StreamInflightBytes, 64<<20), o.MaxMessageBytes+messageOverhead)
	o.MaxFetchPartitions = orDefault(o.MaxFetchPartitions, 10000)
	o.AppendTimeout = orDefault(o.AppendTimeout, 30*time.Second)
	return o
}

// Server is the gRPC front end of one broker. Serve runs it, Stop ends it; each is called once.
type Server struct {
	front  *server.Server
	health *health.Server
	unsent *grpcdoor.Unsent

	caughtUp func() error // nil outside a broker
}

// New makes a server that runs on its own, outside a broker.
func New(access api.Access, opts Options) *Server {
	return newServer(server.NewServer(server.Config{
		Name: Protocol.Name, Access: access, Logins: opts.Logins, OnRequest: opts.OnRequest, Logger: opts.Logger,
		Panics: opts.Panics, MaxConnections: orDefault(opts.MaxConnections, 10_000),
	}), opts)
}

// newServer registers the services. Health checks get NOT_SERVING until SetServing(true), and again after Stop.
func newServer(front *server.Server, opts Options) *Server {
	opts = opts.withDefaults()
	s := &Server{front: front, health: health.NewServer()}
	g := grpcdoor.Handle(front, grpcdoor.Config{
		Listener: api.GRPCListener, Status: toStatus, Starting: s.admitStarting, Usages: usages, OnThrottled: tell,
		MaxRequestBytes: opts.MaxMessageBytes + messageOverhead, MaxStreams: opts.MaxStreams,
		MaxUnsentBytes: opts.MaxUnsentBytes, StallTimeout: opts.StallTimeout, Codec: newCodec, Diverted: s.diverted,
	}, grpc.ChainUnaryInterceptor(tellThrottle), grpc.InitialWindowSize(1<<20), grpc.InitialConnWindowSize(4<<20))
	s.unsent, front.SetServing = g.Unsent, s.SetServing
	front.Transport.Drain = func() {
		s.health.Shutdown()
		g.GracefulStop()
	}
	pb.RegisterLogServer(g, &logService{
		opts: opts, stopping: front.Stopping, aborting: front.Aborting, memory: front.Memory,
		fetches: semaphore.NewWeighted(opts.FetchInflightBytes),
		unsent:  s.unsent, recovery: g.Recovery, limited: front.Limited(), batching: front.Batching,
	})
	pb.RegisterKeysServer(g, &keysService{})
	pb.RegisterGroupsServer(g, &groupsService{})
	pb.RegisterTransactionsServer(g, &transactionsService{})
	queues := &queuesService{stopping: front.Stopping, unsent: s.unsent}
	pb.RegisterMirrorsServer(g, &mirrorsService{queues: queues})
	pb.RegisterMirrorChecksServer(g, &mirrorsService{queues: queues})
	pb.RegisterStorageServer(g, &storageService{queues: queues})
	pb.RegisterBackupsServer(g, &backupsService{})
	pb.RegisterRecoveryServer(g, &recoveryService{queues: queues})
	pb.RegisterQueuesServer(g, queues)
	pb.RegisterRoutingServer(g, routingService{})
	queueAdmin := &queueAdminService{queues: queues}
	pb.RegisterQueueAdminServer(g, queueAdmin)
	pb.RegisterQueueManagementServer(g, queueAdmin)
	pb.RegisterAdminServer(g, &adminService{})
	pb.RegisterClusterServer(g, &clusterService{stopping: front.Stopping})
	pb.RegisterInspectionServer(g, newInspectionService())
	pb.RegisterLoadServer(g, loadService{})
	pb.RegisterMQTTServer(g, mqttService{})
	pb.RegisterReadersServer(g, readersService{})
	pb.RegisterConnectionsServer(g, connectionsService{})
	pb.RegisterTracesServer(g, tracesService{})
	pb.RegisterTablesServer(g, tablesService{})
	pb.RegisterTableRowsServer(g, tableRowsService{})
	pb.RegisterTenantsServer(g, tenantsService{})
	pb.RegisterSchemasServer(g, schemasService{})
	pb.RegisterSecurityServer(g, &securityService{})
	pb.RegisterAccessServer(g, accessService{})
	healthpb.RegisterHealthServer(g, healthService{s.health, s})
	reflection.Register(g)
	s.SetServing(false)
	return s
}

// SetServing sets what the health service answers, for the server as a whole and for each service.
func (s *Server) SetServing(serving bool) {
	status := healthpb.HealthCheckResponse_NOT_SERVING
	if serving {
		status = healthpb.HealthCheckResponse_SERVING
	}
	s.health.SetServingStatus("", status)
	for _, name := range []string{
		pb.Connections_ServiceDesc.ServiceName,
		pb.Log_ServiceDesc.ServiceName, pb.Groups_ServiceDesc.ServiceName, pb.Transactions_ServiceDesc.ServiceName,
		pb.Routing_ServiceDesc.ServiceName, pb.Keys_ServiceDesc.ServiceName, pb.Inspection_ServiceDesc.ServiceName,
		pb.Load_ServiceDesc.ServiceName, pb.MQTT_ServiceDesc.ServiceName, pb.Readers_ServiceDesc.ServiceName,
		pb.Storage_ServiceDesc.ServiceName, pb.Tables_ServiceDesc.ServiceName, pb.TableRows_ServiceDesc.ServiceName,
		pb.Backups_ServiceDesc.ServiceName,
		pb.Queues_ServiceDesc.ServiceName, pb.QueueAdmin_ServiceDesc.ServiceName, pb.QueueManagement_ServiceDesc.ServiceName,
		pb.Admin_ServiceDesc.ServiceName, pb.Cluster_ServiceDesc.ServiceName, pb.Security_ServiceDesc.ServiceName,
	} {
		s.health.SetServingStatus(name, status)
	}
}

// Serve accepts connections until Stop, and then returns nil.
func (s *Server) Serve(l net.Listener) error { return s.front.Serve(api.GRPCListener, l) }

// Connections is how many connections are open.
func (s *Server) Connections() int { return s.front.Conns.Len() }

// Stop ends the requests that wait for an event, lets others finish until ctx is done, and closes all connections.
func (s *Server) Stop(ctx context.Context) { s.front.Stop(ctx) }

var errShuttingDown = api.Errorf(api.CodeShuttingDown, "the broker is shutting down")
