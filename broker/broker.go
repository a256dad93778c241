// Package broker makes a Flotilla broker of its parts and runs it. Broker implements api.Broker and the operations in
// internal/ops, which the front ends in internal/frontend call.
//
// The parts are packages of their own:
//
//   - membership tells by gossip which brokers are there. metadata is what all of them have agreed on: topics, and
//     which broker has which replica. controller decides, on one broker at a time, what should change.
//   - replicas opens and closes the replicas that the metadata give this broker, and does what their leaders owe the
//     cluster. partition is one replica.
//   - group, txn and queue are services: they coordinate consumer groups and transactions, and give out the messages of
//     queues, on the partitions that this broker leads.
//   - records, topics, groups, transactions, queues and internal/admin are parts of api.Broker. They are built on
//     route, which finds who leads a partition.
//   - A feature with state of its own is a module (internal/module). modules.go lists them.
//   - acl, quota, audit and metrics stand between the front ends and the broker (access.go).
//
// What is left for this package:
//
//	start.go, shutdown.go   the order in which the parts come up and go down, and why
//	addresses.go, ready.go  where it is reached, and when it serves
//	probes.go, caughtup.go  /livez and /readyz
//	health.go               what happens when this broker or another is sick
//	access.go, append.go    the interceptors of every call, and the admission of every batch
//	calls.go                what brokers ask one another
//
// README.md is a map of the folders, and follows a record through them.
package broker

import (
	"cmp"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/audit"
	"github.com/flotilla-log/flotilla/broker/auth"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/descriptors"
	"github.com/flotilla-log/flotilla/broker/groups"
	"github.com/flotilla-log/flotilla/broker/internal/admin"
	"github.com/flotilla-log/flotilla/broker/internal/base/bufpool"
	"github.com/flotilla-log/flotilla/broker/internal/base/keyring"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/health/disktime"
	"github.com/flotilla-log/flotilla/broker/internal/load/growth"
	"github.com/flotilla-log/flotilla/broker/internal/load/monitor"
	"github.com/flotilla-log/flotilla/broker/internal/load/usage"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/links"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/recovery/reconcile"
	"github.com/flotilla-log/flotilla/broker/internal/secrets"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/overload"
	"github.com/flotilla-log/flotilla/broker/internal/server/readiness"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/disksched"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
	"github.com/flotilla-log/flotilla/broker/internal/storage/ownership"
	"github.com/flotilla-log/flotilla/broker/internal/storage/storageadmin"
	"github.com/flotilla-log/flotilla/broker/internal/storage/tiering"
	"github.com/flotilla-log/flotilla/broker/internal/tables/restcatalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantlimit"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/queues"
	"github.com/flotilla-log/flotilla/broker/quota"
	"github.com/flotilla-log/flotilla/broker/records"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/broker/topics"
	"github.com/flotilla-log/flotilla/broker/tracing"
	"github.com/flotilla-log/flotilla/broker/transactions"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/membership"
	"github.com/flotilla-log/flotilla/partition/stable"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/partition/wallclock"
	"github.com/flotilla-log/flotilla/raftlog/journal"
)

// served are the parts of api.Broker that are packages of their own.
type served struct {
	recordsAPI
	topicsAPI
	groupsAPI
	transactionsAPI
	queuesAPI
	adminAPI
}

type (
	recordsAPI interface {
		api.Log
		api.Anywhere
	}
	topicsAPI interface {
		api.Topics
		api.Reassignments
	}
	groupsAPI interface {
		api.Groups
		api.GroupAdmin
	}
	transactionsAPI interface {
		api.Transactions
		api.TransactionAdmin
	}
	queuesAPI interface{ api.Queues }
	adminAPI  interface{ admin.API }
)

// Broker is one broker. Make it with New, run it with Start, end it with Shutdown. It implements api.Broker.
//
// Goroutines: everything that Start started has ended when Shutdown returns. ctx stops the broker's own background
// loops (wg); the parts stop their own. Locks: none is held while a part is called.
type Broker struct {
	served
	keysAPI
	tenantAPI
	storageAPI
	mirrorsAPI
	streamsAPI
	hotspotsAPI
	schemasAPI
	mqttAPI
	pulsarAPI
	moduleOperations
	modules      *module.Set
	moduleHost   *module.Host
	reconciler   *reconcile.Reconciler
	records      *records.Log
	topics       *topics.Topics
	coordinators *coordinators.Finder
	groups       *groups.Groups
	transactions *transactions.Transactions
	queues       *queues.Queues
	tenantLimits *tenantlimit.Limiter
	loads        *monitor.Monitor
	growth       *growth.Engine
	admin        admin.Admin
	backups      *backup.Engine
	mirrors      *links.Engine

	producerMemory *records.ProducerMemory
	buffers        *bufpool.Pool
	memoryTotal    *pool.Total     // nil without a memory limit
	overload       *overload.Guard // nil unless memory is also measured

	cfg Config
	log hclog.Logger

	// The guards watch the wall clock from the broker's start on. guard has Seams.Now; logGuard has time.Now, with which
	// raft stamps entries.
	guard, logGuard wallclock.Guard
	clock           *wallclock.Clock
	clockCompared   chan struct{} // closed when clock has asked the other brokers once

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	security  *secure.Identity // nil: connections are open
	logins    *auth.Authenticator
	firstUser *metadata.AlterUser // see Config.BootstrapPassword; nil: none
	quotas    *quota.Quotas
	audit     *audit.Log      // nil: there is none
	tracer    *tracing.Tracer // nil: none

	secretKeys keyring.File // empty without Config.SecretsKeyFile
	secrets    *secrets.Keeper

	storeCredentials, catalogCredentials remote.LastValid

	// resolved has an IP address and port for each listen address with a host name.
	resolved map[string]string
	// sameAddr says that the metadata on disk had this broker's present peer address. It is set before nodeRef.
	sameAddr bool
	met      sync.Map // the keys are the IDs of the brokers that gossip has shown

	listeners []listener // open ports for clients
	peerLn    net.Listener
	grpcAddr  string // as advertised
	peerAddr  string
	identity  *metadata.Identity
	stable    *stable.Store
	transport *transport.Transport

	node       *metadata.Node
	replicas   *replicas.Manager
	nodeRef    atomic.Pointer[metadata.Node] // node, for those who run before Start is through
	members    atomic.Pointer[membership.Membership]
	controller atomic.Pointer[controller.Controller]
	usage      usage.Cache
	fronts     map[*server.Protocol]*server.Server
	servers    atomic.Pointer[[]*server.Server] // those of fronts, once it is complete
	metrics    *metrics.Set
	lags       atomic.Pointer[[]metrics.Lag]

	bucket  objectstore.Store // nil: none is configured
	objects objectstore.Store // bucket, guarded by fence
	fence   *ownership.Fence
	storage *storageadmin.Admin

	tiering *tiering.Service // nil without an object store

	icebergCatalog *restcatalog.Client // nil: the built-in one

	files     *journal.FS // with the replicas' directories
	scheduler *disksched.Scheduler

	disk     *disktime.Timer
	presence *presence.Detector
	calls    calls.Peers // the transport, with a relay around failed links
	health   healthState

	// closers end the parts that are up, in reverse order of their start.
	closers []func()

	route       *route.Router  // who leads what
	bootstrap   *wake.Notifier // the candidates for a new cluster changed
	descriptors *descriptors.Descriptors
	panics      *panics.Reporter

	up       atomic.Bool     // all parts are there
	gate     *readiness.Gate // opens when the metadata is current and the clocks have been compared
	stopping atomic.Bool
	killed   atomic.Bool
	ready    chan struct{}
	failed   chan error
	stopOnce sync.Once
	life     life

	healthAddr   atomic.Value           // a string, once the health listener is open
	catchUpDelay atomic.Pointer[string] // nil before the first check; empty once the replicas have caught up
	// stopPlanned says that AwaitSafeStop has been called.
	stopPlanned atomic.Bool
}

var _ api.Broker = (*Broker)(nil)

// New checks the configuration. It touches nothing outside of the process.
func New(cfg Config) (*Broker, error) {
	cfg.setDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	b := &Broker{
		cfg: cfg, log: cfg.Logger, bootstrap: wake.NewNotifier(), disk: disktime.New(),
		ready: make(chan struct{}), failed: make(chan error, 1), clockCompared: make(chan struct{}),
	}
	b.buffers = bufpool.New(cmp.Or(b.plan().SpareBuffers, memlimit.SpareBuffersMax))
	b.gate = readiness.New(readiness.Config{ID: cfg.ID, Reason: b.whyNotCurrent, Operator: b.isOperator})
	b.clock = wallclock.NewClock(cfg.Seams.Clock, b.askClocks)
	b.logGuard.Clock = b.clock
	if cfg.Seams.Now == nil {
		b.cfg.Seams.Now = b.clock.Now
	}
	b.guard.Believe(b.cfg.Seams.Now(), time.Now())
	b.logGuard.Believe(time.Now(), time.Now())
	b.metrics = metrics.New(cfg.Version)
	b.limitMemory()
	b.panics = panics.NewReporter(b.log, b.metrics.Recovered, cfg.Seams.BeforeTask)
	b.quotas = quota.New(b.admin.LimitsNow, func(limit string) { b.metrics.Exceeded.WithLabelValues(limit).Inc() })
	b.descriptors = descriptors.New(b.log)
	b.modules = module.NewSet(newModules(b))
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.scheduler = b.newDiskScheduler()
	return b, nil
}

// Ready is closed once the broker belongs to a cluster, its metadata is caught up with the cluster's, and its
// replicas were opened. The gRPC health service says SERVING from then on.
func (b *Broker) Ready() <-chan struct{} { return b.ready }

// Failed delivers the error that makes the broker useless (the disk under the metadata or the vote store failed): the
// process should call Shutdown and exit with it.
func (b *Broker) Failed() <-chan error { return b.failed }

// fail reports the first error that the broker cannot go on with.
func (b *Broker) fail(err error) {
	select {
	case b.failed <- err:
		b.log.Error("fatal broker error", "error", err)
	default:
	}
}

// ID is the broker's own ID.
func (b *Broker) ID() api.BrokerID { return b.cfg.ID }
