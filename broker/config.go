package broker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/console"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/grpcapi"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/kafka"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/broker/txn"
	"github.com/flotilla-log/flotilla/membership"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/raftlog/journal"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// The default ports of the three listeners.
const (
	DefaultGRPCPort   = grpcapi.DefaultPort
	DefaultPeerPort   = 7071
	DefaultGossipPort = 7072
	DefaultKafkaPort  = kafka.DefaultPort // of the Kafka listener, where there is one
	// DefaultMetricsPort is where the command line serves metrics, on loopback, unless it is told otherwise.
	DefaultMetricsPort = console.DefaultPort
)

// Config is everything a broker can be told. Start from DefaultConfig; fields that are zero get the default where zero
// makes no sense. Sizes are bytes.
type Config struct {
	// ID is the broker's number, 0 or more, unique in the cluster and the same for the life of the data directory.
	ID api.BrokerID
	// DataDir holds all that the broker keeps. One process at a time may use it.
	DataDir string

	// GRPCAddr is where clients connect (host:port; an empty host or 0.0.0.0 listens everywhere; port 0 picks a free
	// one).
	GRPCAddr string
	// KafkaAddr is where Kafka clients connect. Empty: they cannot.
	KafkaAddr string
	// KafkaListeners are further listeners for Kafka clients, each with a name, for clients that reach the brokers at
	// other addresses.
	KafkaListeners []KafkaListener
	// SQSAddr is where clients of Amazon SQS connect. Empty: they cannot.
	SQSAddr string
	// SQSDisksEncrypted is the operator's statement that the disks of all brokers are encrypted. Clients of SQS are
	// told so. The broker neither encrypts nor checks anything.
	SQSDisksEncrypted bool
	// PubSubAddr is where clients of Google Pub/Sub connect. Empty: they cannot.
	PubSubAddr string
	// TrustedProxies are load balancers. Their connections to client listeners must begin with a PROXY protocol header,
	// whose client address then applies to ACLs, quotas and the audit log.
	TrustedProxies []netip.Prefix
	// PeerAddr is where other brokers connect: replication, votes, calls.
	PeerAddr string
	// GossipAddr is used over both TCP and UDP for membership.
	GossipAddr string
	// MetricsAddr is where metrics are served over HTTP, at /metrics. Empty: nowhere. With MetricsOptional, an address
	// that cannot be listened on is a warning instead of the end of the start: for one that nobody asked for. Profiles
	// serves /debug/pprof there, too.
	MetricsAddr     string
	MetricsOptional bool
	Profiles        bool
	// HealthAddr is where /livez and /readyz are served over plain HTTP, without authentication. Empty: nowhere.
	HealthAddr string
	// Console says what the web console at the same address is for. Default console.Full.
	Console console.Mode
	// The Advertise addresses are what is told to others, host:port or just host; empty: the address listened on. They
	// are needed where that address is not reachable from outside (0.0.0.0, NAT, containers). AdvertiseHost is the host
	// of all of them where they are not set one by one.
	AdvertiseHost       string
	AdvertiseGRPCAddr   string
	AdvertisePeerAddr   string
	AdvertiseGossipAddr string
	AdvertiseKafkaAddr  string

	// TLSDir holds the files that prove who this broker is, under the names that package secure gives them. They are
	// read again when they change. Empty: all connections are open, and everybody may do everything. TLSMode is for
	// closing an open cluster while it runs.
	TLSDir  string
	TLSMode secure.Mode
	// PlaintextListeners are the client listeners that accept connections without TLS even with secure.Require. Their
	// clients must log in, and ACLs apply. A listener may have several entries.
	PlaintextListeners []PlaintextListener

	// TLSNames makes user names from the subjects of client certificates, for each listener.
	TLSNames secure.Names
	// SuperUsers may do everything. With TLSDir and secure.Require, all others may do what the cluster's access control
	// lists allow them. DefaultConfig names the user admin.
	SuperUsers []api.Principal
	// BootstrapPassword lets the first of SuperUsers log in with it when a new cluster begins. Of several brokers that
	// have one, the cluster's first leader decides. It has no effect on a cluster that is there.
	BootstrapPassword string
	// SecretsKeyFile has the keys that encrypt the secrets in the metadata (see secure.GenerateSecretsKey). It is read
	// again while the broker runs. Empty: the broker can neither encrypt nor decrypt secrets.
	SecretsKeyFile string
	// SessionLifetime is after which time Kafka clients that have logged in have to do so again (KIP-368). 0: those
	// with a token when that ends, others never.
	SessionLifetime time.Duration
	// Tokens says which tokens clients can log in with.
	Tokens auth.TokenConfig

	// AuditLog is a file for logins, refusals and administrative changes, as JSON lines; a relative path is in DataDir.
	// Empty: none. With AuditLogBytes it is renamed to AuditLog.1, in the place of the one before. Default 64 MiB.
	AuditLog      string
	AuditLogBytes int64
	// AuditTopic is a topic for the same lines. It is created when it is needed. Empty: none.
	AuditTopic string

	// Traces is the URL of a collector for OpenTelemetry's spans, by OTLP over gRPC. Empty: none are made.
	Traces string
	// TracesRatio is the share of the requests for records that begin a trace, of those that belong to none. 0 to 1.
	TracesRatio float64

	// Join lists gossip addresses of brokers of the cluster; one that answers is enough.
	Join []string
	// BootstrapExpect makes a new cluster once exactly so many new brokers, which all expect that number, have found
	// one another. 0 only joins an existing cluster. It has no effect once the data directory belongs to a cluster.
	BootstrapExpect int

	// RecentLog returns the newest lines of the broker's log, for Diagnose. nil: they are not kept.
	RecentLog func() []byte

	// Rack is the failure domain that replicas of one partition are spread over. Empty: none.
	Rack string
	// NoFollowerReads makes this broker serve all consumers of the partitions that it leads, whatever their rack.
	NoFollowerReads bool
	// NoAdaptiveBatching keeps the broker from asking busy producers for larger batches while it is short of CPU,
	// and from throttling its busiest tenants then.
	NoAdaptiveBatching bool
	// Version is the program's version, shown in the cluster's status.
	Version string

	// DefaultPartitions and DefaultReplicationFactor are for topics created without saying. Default 1, and the smaller
	// of 3 and the number of brokers.
	DefaultPartitions        int32
	DefaultReplicationFactor int16
	// AutoCreateTopics lets Kafka clients create a topic by asking for its metadata, as auto.create.topics.enable does.
	// DefaultConfig sets it.
	AutoCreateTopics bool
	// OffsetsPartitions and OffsetsReplicationFactor shape the internal topic of consumer groups when it is created.
	// Default 16, and the smaller of 3 and the number of brokers.
	OffsetsPartitions        int32
	OffsetsReplicationFactor int16
	// OffsetsRetention (offsets.retention.minutes) is how long the offsets of a group without members are kept. Default
	// 7 days. MinSessionTimeout (group.min.session.timeout.ms) is the shortest session that a member of a classic group
	// may ask for. Default 6 s. The values of the group's coordinator count, so give all brokers the same.
	OffsetsRetention  time.Duration
	MinSessionTimeout time.Duration
	// TransactionMaxTimeout (transaction.max.timeout.ms) is the longest timeout that a producer may ask for. Default 15
	// minutes. TransactionalIDExpiration (transactional.id.expiration.ms) is how long an unused transactional ID is
	// remembered. Default 7 days. The values of the ID's coordinator count, so give all brokers the same.
	TransactionMaxTimeout     time.Duration
	TransactionalIDExpiration time.Duration

	// ReplaceAfter is how long a broker may be away before its replicas are rebuilt on others. Default 10 min;
	// negative: never.
	ReplaceAfter time.Duration
	// AutoBalanceLeaders gives leadership back to the preferred leaders (the first of each partition's replicas).
	// DefaultConfig sets it.
	AutoBalanceLeaders bool
	// RebuildDiffering sets a replica aside whose state differs from that of a quorum of the others, and rebuilds it
	// from them; replicas/compare.go says why. DefaultConfig sets it.
	RebuildDiffering bool

	// CatchUpBytesPerSecond is the most that this broker sends to replicas that are far behind (new ones, and those of
	// brokers that come back), over all partitions. Live traffic is not counted and goes first. It is exceeded only
	// where a replica would never arrive otherwise, or a quorum waits for it. Default 32 MiB/s; negative: no limit.
	CatchUpBytesPerSecond int64

	// ObjectStore holds tiered segments and backups.
	ObjectStore    ObjectStoreConfig
	BackupSchedule BackupSchedule
	// NoVersioningWarning keeps this broker from asking whether the bucket keeps old versions, and from warning of it.
	NoVersioningWarning bool
	// RestoreFrom is the ID of the backup that a new cluster begins from, or "latest:" and a cluster's ID, or "latest"
	// if the store has the backups of only one cluster. All bootstrap brokers need it. It has no effect once the cluster
	// is restored.
	RestoreFrom string

	// Iceberg is for the topics that have iceberg.mode.
	Iceberg IcebergConfig

	Memory MemoryLimits
	// MeasureMemory returns the broker's part of the memory of its process. With it and Memory.LimitBytes, the broker
	// pauses and disconnects clients near the limit. One goroutine calls it ten times a second. nil: only pools count.
	MeasureMemory func() MemoryMeasurement
	// DiskReserve is the free space below which produce requests are refused with a retriable error. Default 128 MiB;
	// negative: none.
	DiskReserve int64
	// JournalBytes is the size of the file in which small writes to all replicas become durable together. It counts
	// when the data directory is made. Default 16 MiB, with which the file grows under load to at most 256 MiB.
	JournalBytes int64
	Timing       Timing
	Scrub        ScrubConfig
	Compaction   CompactionConfig
	// CompareEvery is how often leaders compare their state with that of the other replicas. Default 1 min; negative:
	// never.
	CompareEvery time.Duration

	Logger hclog.Logger
	// Seams are for tests.
	Seams Seams

	options map[string]string // see SetOption
}

// maxMessageBytes is the longest entry of a partition.
const maxMessageBytes = 32 << 20

// CompactionConfig says how partitions with cleanup.policy=compact are compacted in the background, one replica at a
// time.
type CompactionConfig struct {
	// BytesPerSecond bounds the rate of reading and writing. Default 192 MiB; negative: no limit. A pass reads new records
	// twice, so this has to be well over twice the rate at which producers write to compacted replicas of the broker.
	BytesPerSecond int64
	// MemoryBytes holds the keys of a pass, 33 bytes for each. With more keys it takes several passes. Default 64 MiB.
	MemoryBytes int64
	// Every is the pause when there was nothing to compact. Default 15 s.
	Every time.Duration
}

// compactEvery is the default of CompactionConfig.Every. Only the build tag "buggify" changes it.
var compactEvery = 15 * time.Second

func (c *CompactionConfig) setDefaults() {
	setDefault(&c.BytesPerSecond, 192<<20)
	setDefault(&c.MemoryBytes, 64<<20)
	setDefault(&c.Every, compactEvery)
}

// MemoryLimits bound what a broker holds in memory.
type MemoryLimits struct {
	// InflightBytes of batches that were received and are not yet acknowledged; producers wait, then are refused,
	// beyond it. Default 128 MiB.
	InflightBytes int64
	// TailCacheBytes over all partitions, for the newest entries: up to 4 MiB of each that is written to. Each keeps
	// 4 KiB besides. Default 128 MiB.
	// The indexes of sealed segments that are being read take up to half of it.
	TailCacheBytes int64
	// MaxMessageBytes is the most that a topic's max.message.bytes may be, and with some room the size limit of a gRPC
	// message. Default 32 MiB, which is also the most: no partition takes a longer entry.
	MaxMessageBytes int
	// FetchBytes is the most that one fetch response carries. Default 32 MiB.
	FetchBytes int
	// RequestBytes bounds the requests in memory, over all protocols. Default 512 MiB; at least 40 MiB.
	RequestBytes int64
	// LimitBytes is the memory of the whole broker, from which all other buffers are sized. 0: no limit. Set it with
	// Config.FitMemory.
	LimitBytes int64
}

// Timing is how patient a broker is. The defaults are for real networks; tests shorten them.
type Timing struct {
	// Heartbeat is raft's heartbeat and election timeout of partitions. That a broker died or stands still is noticed
	// sooner and for all of its partitions at once, and so is who leads them; this is for what all of that misses
	// (partition.Timing). An idle group costs each of its followers up to ten messages in this time. Default 2 min.
	Heartbeat time.Duration
	// MetadataHeartbeat is the same for the metadata group. Default 5 s.
	MetadataHeartbeat time.Duration
	// AppendTimeout bounds an append whose caller set no deadline. Default 30 s.
	AppendTimeout time.Duration
	// LeaderWait is how long a request waits for an election to end. Default 1.5 s.
	LeaderWait time.Duration
	// CreateWait is how long CreateTopic waits for all partitions to have leaders, if its caller has so much time.
	// Default 10 s.
	CreateWait time.Duration
	// ReconcileEvery is how often led partitions are compared with what they should be when nothing else wakes the
	// loop. Default 1 s.
	ReconcileEvery time.Duration
	// PreferredAfter is how long a preferred leader must have been alive and caught up before it gets its leadership
	// back. Default 5 s.
	PreferredAfter time.Duration
	// CallTimeout bounds a call to another broker. Default 3 s.
	CallTimeout time.Duration
	// HandOver bounds the transfer of leaderships in a graceful stop. Default 5 s.
	HandOver time.Duration
	// HangingAfter is how long a transaction is open in a partition before its coordinator is asked whether it still
	// runs. Default 30 s.
	HangingAfter time.Duration
	// Gossip tells membership to be fast at the price of traffic, for tests and clusters on one machine.
	FastGossip bool
}

// ScrubConfig says how stored segments are checked in the background. Damage that is found quarantines the replica,
// which is rebuilt from the others.
type ScrubConfig struct {
	// BytesPerSecond bounds the rate at which all of a broker's replicas together are read. Default 8 MiB; negative: no
	// scrubbing.
	BytesPerSecond int64
	// Every is the pause between two passes over everything, and before the first one. Default 1 h.
	Every time.Duration
}

func (c *ScrubConfig) setDefaults() {
	setDefault(&c.BytesPerSecond, 8<<20)
	setDefault(&c.Every, time.Hour)
}

// Seams replace parts of the outside world in tests.
type Seams struct {
	// GRPCListener and PeerListener are used instead of listening on the addresses.
	GRPCListener, PeerListener net.Listener
	// KafkaListener is used instead of listening on KafkaAddr.
	KafkaListener net.Listener
	// Listen opens the other listeners for clients; nil: net.Listen.
	Listen func(addr string) (net.Listener, error)
	// MirrorDial connects to the sources of mirrors instead of TCP.
	MirrorDial func(ctx context.Context, network, address string) (net.Conn, error)
	// DialPeer connects to other brokers; nil: net.Dialer.
	DialPeer func(ctx context.Context, network, addr string) (net.Conn, error)
	// Parallelism is the number of data connections to each peer, and of segment writers; 0: one for every four cores.
	Parallelism int
	// PartitionFS holds the partitions' directories; nil: the operating system's files.
	PartitionFS vfs.FS
	// FS holds the rest of the data directory, but for the metadata group's files; nil: the operating system's files.
	FS vfs.FS
	// JournalMaxBytes is the size up to which the journal grows, whatever JournalBytes is; 0: see there.
	JournalMaxBytes int64
	// MetadataStores replace the metadata group's files.
	MetadataStores *metadata.Stores
	// MetadataSnapshotEvery is after how many commands the metadata group takes a snapshot; 0: 4,096.
	MetadataSnapshotEvery uint64
	// LoadInterval is how often the load of partitions is sampled; 0: 10 s.
	LoadInterval time.Duration
	// CPULoad is the share of the CPU that is in use, for the check of slow links; nil: it is measured.
	CPULoad func() float64
	// StreamInterval is how often the controller samples the shards of streams; 0: 10 s.
	StreamInterval time.Duration
	// StreamHotRecords is the number of records per second that splits an on-demand shard; 0: 50,000.
	StreamHotRecords int
	// PulsarDelayedMax is how many scheduled messages a Pulsar subscription keeps in memory; 0: 50,000.
	PulsarDelayedMax int
	// Gossip replaces the sockets of the membership.
	Gossip membership.Transport
	// Resolver looks up the broker's own host names and those in Join; nil: the operating system's.
	Resolver membership.Resolver
	// Clock is the machine's clock, which the broker compares with those of the others; nil: time.Now.
	Clock func() time.Time
	// ClocksWait bounds the wait for other brokers to tell their clocks; 0: a second.
	ClocksWait time.Duration
	// SyncWait bounds the wait for current metadata before a request, and at other brokers after a change; 0: seconds.
	SyncWait time.Duration
	// Now is the time that the broker goes by; nil: that of Clock, or of most brokers if they disagree with it.
	Now func() time.Time
	// QueueOpenMax is how many messages of a queue may be in memory, in each partition; 0: 100,000.
	QueueOpenMax int
	// BeforeTask is called before each piece of work whose panic the broker would recover, so that it can inject one.
	// task is a label of flotilla_recovered_panics_total, and subject names the partition or the kind of request.
	BeforeTask func(task, subject string)
	// RetentionEvery is how often the leader of a partition looks for segments to remove; 0: 30 s.
	RetentionEvery time.Duration
	// ObjectStore replaces the store that Config.ObjectStore names. The URIs of tables then begin with memory://store.
	ObjectStore objectstore.Store
	// OwnerEvery is how often brokers check the ownership of the object store; 0: 10 s, or 1 s with FastGossip.
	OwnerEvery time.Duration
	// TableOrphanAge is the age at which a file that no snapshot of its table has is deleted; 0: one day.
	TableOrphanAge time.Duration
	// TableMaintainEvery is the least time between two attempts to merge the files of a table; 0: 10 min.
	TableMaintainEvery time.Duration
	// RecoveryStep is called between the steps of a recovery from a lost quorum, so that it can end the broker there.
	RecoveryStep func(step string)
	// Topology is given the exchanges, queues and bindings of a broker that is starting.
	Topology func(mq.Topology, mq.Directory)
	// Messaging is given the operations of package mq, without access checks, of a broker that is starting.
	Messaging func(*Broker, mq.Operations)
	// UnsecuredTenants lets a broker without authentication run in a cluster that has tenants.
	UnsecuredTenants bool
	// Levels are the feature levels that the broker supports, for one of another release; zero: those of this one.
	Levels feature.Range
}

// DefaultConfig returns the defaults. ID and DataDir are left to be set.
func DefaultConfig() Config {
	c := Config{
		ID: api.NoBroker, AutoBalanceLeaders: true, RebuildDiffering: true, AutoCreateTopics: true,
		SuperUsers: []api.Principal{{Type: api.UserPrincipal, Name: "admin"}},
		KafkaAddr:  net.JoinHostPort("", strconv.Itoa(DefaultKafkaPort)),
	}
	c.setDefaults()
	return c
}

func setDefault[T comparable](p *T, v T) {
	var zero T
	if *p == zero {
		*p = v
	}
}

func (c *Config) setDefaults() {
	setDefault(&c.GRPCAddr, net.JoinHostPort("", strconv.Itoa(DefaultGRPCPort)))
	setDefault(&c.PeerAddr, net.JoinHostPort("", strconv.Itoa(DefaultPeerPort)))
	setDefault(&c.GossipAddr, net.JoinHostPort("", strconv.Itoa(DefaultGossipPort)))
	setDefault(&c.Console, console.Full)
	setDefault(&c.Version, "dev")
	setDefault(&c.Iceberg.Namespace, DefaultIcebergNamespace)
	setDefault(&c.DefaultPartitions, 1)
	setDefault(&c.OffsetsPartitions, 16)
	setDefault(&c.OffsetsRetention, group.DefaultOffsetsRetention)
	setDefault(&c.MinSessionTimeout, group.DefaultSessionTimeoutMin)
	setDefault(&c.TransactionMaxTimeout, txn.DefaultTimeoutMax)
	setDefault(&c.TransactionalIDExpiration, txn.DefaultRetention)
	setDefault(&c.ReplaceAfter, 10*time.Minute)
	setDefault(&c.DiskReserve, 128<<20)
	setDefault(&c.AuditLogBytes, 64<<20)
	setDefault(&c.JournalBytes, journal.DefaultBytes)
	setDefault(&c.CatchUpBytesPerSecond, 32<<20)
	setDefault(&c.Memory.InflightBytes, 128<<20)
	setDefault(&c.Memory.TailCacheBytes, 128<<20)
	setDefault(&c.Memory.MaxMessageBytes, maxMessageBytes)
	setDefault(&c.Memory.FetchBytes, 32<<20)
	setDefault(&c.Memory.RequestBytes, server.DefaultRequestBytes)
	c.Timing.setDefaults()
	c.Scrub.setDefaults()
	c.Compaction.setDefaults()
	setDefault(&c.CompareEvery, time.Minute)
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	if c.Seams.PartitionFS == nil {
		c.Seams.PartitionFS = vfs.OS()
	}
	if c.Seams.FS == nil {
		c.Seams.FS = vfs.OS()
	}
	if c.Seams.Clock == nil {
		c.Seams.Clock = time.Now
	}
	setDefault(&c.Seams.ClocksWait, time.Second)
	setDefault(&c.Seams.Levels, feature.Supported())
}

func (t *Timing) setDefaults() {
	setDefault(&t.Heartbeat, 2*time.Minute)
	setDefault(&t.MetadataHeartbeat, 5*time.Second)
	setDefault(&t.AppendTimeout, 30*time.Second)
	setDefault(&t.LeaderWait, 1500*time.Millisecond)
	setDefault(&t.CreateWait, 10*time.Second)
	setDefault(&t.ReconcileEvery, time.Second)
	setDefault(&t.PreferredAfter, 5*time.Second)
	setDefault(&t.CallTimeout, 3*time.Second)
	setDefault(&t.HandOver, 5*time.Second)
	setDefault(&t.HangingAfter, 30*time.Second)
}

// ErrConfig is wrapped by every error of Validate.
var ErrConfig = errors.New("configuration")

// Validate says what is wrong and what to do about it. All errors are reported at once.
func (c *Config) Validate() error {
	var errs []error
	add := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("%w: "+format, append([]any{ErrConfig}, args...)...))
		}
	}
	add(c.ID >= 0, "the broker ID is %d: give every broker its own number, 0 or more", c.ID)
	add(c.DataDir != "", "no data directory is set")
	const badAddr = "the %s address %q is not host:port"
	add(c.GRPCAddr != "", badAddr, "gRPC", "")
	add(validHostPort(c.PeerAddr), badAddr, "peer", c.PeerAddr)
	add(validHostPort(c.GossipAddr), badAddr, "gossip", c.GossipAddr)
	add(c.HealthAddr == "" || validHostPort(c.HealthAddr), badAddr, "health", c.HealthAddr)
	for _, p := range frontend.All {
		addr, _ := c.option(p.AddrOption())
		add(addr == "" || validHostPort(addr), badAddr, p.Title, addr)
	}
	for _, p := range c.TrustedProxies {
		add(p.IsValid() && !p.Addr().Is4In6(), "the trusted proxy %s is not a plain IPv4 or IPv6 network", p)
	}
	errs = append(errs, c.checkKafkaListeners()...)
	c.validatePlaintext(add)
	for name := range c.TLSNames {
		add(c.hasListener(name), "certificate name mapping rules refer to unknown listener %s", name)
	}
	add(slices.Contains(console.Modes, c.Console), "the console is %q: it can be %v", c.Console, console.Modes)
	for _, a := range c.Join {
		add(validHostPort(a), "the address to join %q is not host:port (the gossip port, by default %d)", a,
			DefaultGossipPort)
	}
	add(c.SessionLifetime == 0 || c.SessionLifetime >= time.Second,
		"the session lifetime is %s: it must be at least a second, or 0 for no limit", c.SessionLifetime)
	if err := c.Tokens.Validate(); err != nil {
		errs = append(errs, fmt.Errorf("%w: %w", ErrConfig, err))
	}
	add(c.BootstrapPassword == "" || len(c.SuperUsers) > 0 && c.TLSDir != "",
		"the bootstrap administrator requires a super user name and TLS")
	add(c.Tokens.Keys == "" ||
		c.TLSDir != "", "token authentication requires TLS: set the certificate directory")
	add(c.TracesRatio >= 0 && c.TracesRatio <= 1, "the trace sampling ratio is %g: it must be from 0 to 1",
		c.TracesRatio)
	add(c.Traces == "" || strings.HasPrefix(c.Traces, "http://") || strings.HasPrefix(c.Traces, "https://"),
		"invalid trace endpoint %q: use the URL of a collector, such as http://127.0.0.1:4317", c.Traces)
	add(c.AuditLogBytes >= 1<<20, "the audit log size limit is %d bytes: it must be at least 1 MiB", c.AuditLogBytes)
	if c.AuditTopic != "" {
		err := metadata.ValidateTopicName(c.AuditTopic)
		add(err == nil, "the topic of the audit log: %v", err)
	}
	add(c.BootstrapExpect >= 0,
		"bootstrap-expect is %d: it is the number of brokers that make the new cluster, or 0 to only join one",
		c.BootstrapExpect)
	c.validateLimits(add)
	c.validateSchedule(add)
	errs = append(errs, c.ObjectStore.Validate(), c.Iceberg.Validate())
	return errors.Join(errs...)
}

func (c *Config) validateLimits(add func(ok bool, format string, args ...any)) {
	add(c.DefaultPartitions > 0, "the default number of partitions is %d: it must be at least 1", c.DefaultPartitions)
	add(c.DefaultReplicationFactor >= 0,
		"the default replication factor is %d: it must be at least 1, or 0 to let the broker choose",
		c.DefaultReplicationFactor)
	add(c.TransactionMaxTimeout >= time.Millisecond && c.TransactionMaxTimeout.Milliseconds() <= math.MaxInt32,
		"the maximum transaction timeout is %s: it must be from 1 to %d ms", c.TransactionMaxTimeout, math.MaxInt32)
	add(c.TransactionalIDExpiration >= time.Millisecond && c.TransactionalIDExpiration.Milliseconds() <= math.MaxInt32,
		"transactional IDs expire after %s: it must be from 1 to %d ms", c.TransactionalIDExpiration, math.MaxInt32)
	add(c.OffsetsRetention >= time.Minute, "the offsets of groups are kept for %s: it must be at least a minute",
		c.OffsetsRetention)
	add(c.MinSessionTimeout >= time.Millisecond && c.MinSessionTimeout <= 30*time.Minute,
		"the minimum session timeout is %s: it must be from 1 ms to 30 minutes", c.MinSessionTimeout)
	add(c.OffsetsPartitions > 0, "the number of partitions for consumer groups is %d: it must be at least 1",
		c.OffsetsPartitions)
	add(c.OffsetsReplicationFactor >= 0,
		"the replication factor for consumer groups is %d: it must be at least 1, or 0 to let the broker choose",
		c.OffsetsReplicationFactor)
	add(c.Memory.MaxMessageBytes >= 1024 && c.Memory.MaxMessageBytes <= maxMessageBytes,
		"the largest message is limited to %d bytes: it must be from 1 KiB to 32 MiB", c.Memory.MaxMessageBytes)
	add(c.Memory.RequestBytes == 0 || c.Memory.RequestBytes >= memlimit.RequestsMin,
		"requests may use %d bytes of memory: it must be at least 40 MiB", c.Memory.RequestBytes)
	add(c.Memory.FetchBytes > 0, "fetch responses are limited to %d bytes: it must be more than 0", c.Memory.FetchBytes)
	derived := c.Memory.LimitBytes > 0 && c.Memory.InflightBytes > 0
	add(derived || c.Memory.InflightBytes >= int64(c.Memory.MaxMessageBytes),
		"the limit of %d bytes in flight is below the maximum message size (%d)",
		c.Memory.InflightBytes, c.Memory.MaxMessageBytes)
	add(c.CatchUpBytesPerSecond < 0 || c.CatchUpBytesPerSecond >= 1<<20,
		"the catch-up rate is %d bytes per second: it must be at least 1 MiB, or unlimited",
		c.CatchUpBytesPerSecond)
	add(utf8.ValidString(c.Rack), "the rack is %q: it must be UTF-8", c.Rack)
	add(c.Memory.TailCacheBytes > 0, "the tail cache is %d bytes: it must be more than 0", c.Memory.TailCacheBytes)
	add(c.Scrub.Every > 0, "the pause between two scrubs is %s: it must be more than 0", c.Scrub.Every)
	add(c.Compaction.Every > 0, "the compaction check interval is %s: it must be more than 0",
		c.Compaction.Every)
	add(c.Compaction.MemoryBytes >= 1<<20, "compaction may use %d bytes of memory: it must be at least 1 MiB",
		c.Compaction.MemoryBytes)
	add(c.Timing.Heartbeat >= 10*time.Millisecond,
		"a heartbeat timeout of %s is too short to tell a slow broker from a dead one: use 100 ms or more",
		c.Timing.Heartbeat)
}

func validHostPort(addr string) bool {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	n, err := strconv.Atoi(port)
	return err == nil && n >= 0 && n <= 65535
}
