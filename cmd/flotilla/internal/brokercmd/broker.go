package brokercmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

// logOptions say how the processes that serve write their log. It always goes to standard error.
type logOptions struct {
	level  string
	format string
}

func (o *logOptions) register(fs *pflag.FlagSet) {
	fs.StringVar(&o.level, "log-level", "info", "log level: trace, debug, info, warn or error")
	fs.StringVar(&o.format, "log-format", cli.OutputText, "log format: text or json")
}

// newLogger makes the logger of the process. Each broker gets a Named copy of it. All copies share one lock on standard
// error, so lines do not mix. What was logged last stays in the tail.
func newLogger(a *cli.App, o logOptions) (hclog.Logger, *logTail, error) {
	level := hclog.LevelFromString(o.level)
	if level == hclog.NoLevel {
		return nil, nil, cli.UsageErrorf("unknown log level %q: use trace, debug, info, warn or error", o.level)
	}
	if o.format != cli.OutputText && o.format != cli.OutputJSON {
		return nil, nil, cli.UsageErrorf("unknown log format %q: use text or json", o.format)
	}
	tail := &logTail{out: a.Stderr}
	return hclog.New(&hclog.LoggerOptions{
		Level: level, Output: tail, JSONFormat: o.format == cli.OutputJSON,
		TimeFn:     func() time.Time { return time.Now().UTC() },
		TimeFormat: "2006-01-02T15:04:05.000Z",
	}), tail, nil
}

// brokerOptions are the flags of the broker command; ToConfig turns them into the broker's configuration.
type brokerOptions struct {
	protocols       *pflag.FlagSet
	proxies         []string
	plaintext       []string
	kafkaListeners  []string
	cfg             broker.Config
	id              int32
	inflight        cli.ByteSize
	requests        cli.ByteSize
	tailCache       cli.ByteSize
	maxMessage      cli.ByteSize
	fetch           cli.ByteSize
	diskReserve     cli.ByteSize
	auditBytes      cli.ByteSize
	catchUp         cli.ByteSize
	scrub           cli.ByteSize
	compact         cli.ByteSize
	compactMemory   cli.ByteSize
	memory          memoryLimit
	changed         func(flag string) bool
	log             logOptions
	shutdownTimeout time.Duration
	quorumWait      time.Duration
	Insecure        bool
	superUsers      []string
	bootstrapAdmin  string
	names           []string
}

const brokerLong = `Run one broker.

A new cluster is bootstrapped when --bootstrap-expect brokers have discovered each other through
--join. The flag is ignored once the data directory belongs to a cluster. Brokers added later need
only --join.

When the broker is ready, it prints one line to standard output:

  ready grpc=HOST:PORT kafka=HOST:PORT sqs=HOST:PORT pubsub=HOST:PORT console=HOST:PORT amqp=HOST:PORT ...

A broker that listens on a non-loopback address requires certificates (--tls-dir). Use --insecure to
run without them on a trusted network.

With '--bootstrap-admin -', the first leader of a new cluster generates an administrator password
and prints it once:

  password user=admin password=PASSWORD

Logs go to standard error. SIGTERM or SIGINT starts a graceful shutdown, which transfers leadership
first. A second signal stops the broker immediately; acknowledged records are not lost.`

const brokerExample = `  # the first of three machines (the others: --id 2, --id 3 and their own --advertise-host)
  flotilla broker --id 1 --data-dir /var/lib/flotilla --advertise-host 10.0.0.1 --tls-dir /etc/flotilla/tls \
    --bootstrap-expect 3 --join 10.0.0.1:7072,10.0.0.2:7072,10.0.0.3:7072

  # the same from a file
  flotilla broker --config /etc/flotilla.yaml`

func BrokerCommand(a *cli.App) *cobra.Command {
	o := NewBrokerOptions()
	cmd := &cobra.Command{
		Use:     "broker",
		Short:   "Run a broker",
		Long:    brokerLong,
		Example: brokerExample,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runBroker(cmd.Context(), a, o)
		},
	}
	o.Register(cmd.Flags())
	return cmd
}

func NewBrokerOptions() *brokerOptions {
	cfg := broker.DefaultConfig()
	return &brokerOptions{
		cfg: cfg, id: int32(cfg.ID), protocols: broker.ProtocolFlags(), requests: cli.ByteSize(cfg.Memory.RequestBytes),
		inflight: cli.ByteSize(cfg.Memory.InflightBytes), tailCache: cli.ByteSize(cfg.Memory.TailCacheBytes),
		maxMessage: cli.ByteSize(cfg.Memory.MaxMessageBytes), fetch: cli.ByteSize(cfg.Memory.FetchBytes),
		diskReserve: cli.ByteSize(cfg.DiskReserve),
		auditBytes:  cli.ByteSize(cfg.AuditLogBytes),
		catchUp:     cli.ByteSize(cfg.CatchUpBytesPerSecond), scrub: cli.ByteSize(cfg.Scrub.BytesPerSecond),
		compact: cli.ByteSize(cfg.Compaction.BytesPerSecond), compactMemory: cli.ByteSize(cfg.Compaction.MemoryBytes),
	}
}

func (o *brokerOptions) Register(fs *pflag.FlagSet) {
	fs.SortFlags = false
	c := &o.cfg
	fs.Int32Var(&o.id, "id", o.id,
		"broker ID, 0 or greater; unique in the cluster and fixed for the life of the data directory")
	fs.StringVar(&c.DataDir, "data-dir", c.DataDir, "data directory; only one process can use it at a time")
	fs.StringSliceVar(&c.Join, "join", nil, "gossip addresses of brokers in the cluster; one reachable broker is enough")
	fs.IntVar(&c.BootstrapExpect, "bootstrap-expect", 0,
		"number of brokers to wait for before bootstrapping a new cluster; 0: join an existing cluster")
	fs.StringVar(&c.Rack, "rack", "", "rack or zone of this broker; replicas of a partition are spread across racks")
	fs.BoolVar(&c.NoFollowerReads, "no-follower-reads", false, "do not redirect consumers to a follower in their rack")
	fs.AddFlagSet(o.protocols)
	fs.StringArrayVar(&o.kafkaListeners, "kafka-listener", nil,
		"additional Kafka listener, NAME=host:port[,advertised=host:port]; may be repeated")
	fs.StringSliceVar(&o.proxies, "trusted-proxies", nil,
		"IP addresses or CIDR networks of load balancers, which must send a PROXY protocol header to client listeners")
	fs.StringVar(&c.HealthAddr, "health-addr", "",
		"listen address for /livez and /readyz, over plain HTTP without authentication; empty: disabled")
	fs.StringVar(&c.PeerAddr, "peer-addr", c.PeerAddr, "listen address for inter-broker traffic")
	fs.StringVar(&c.GossipAddr, "gossip-addr", c.GossipAddr, "listen address for membership gossip (TCP and UDP)")
	fs.StringVar(&c.AdvertiseHost, "advertise-host", "",
		"host advertised to clients and brokers; required unless the listen addresses specify one")
	fs.StringVar(&c.AdvertisePeerAddr, "advertise-peer-addr", "",
		"advertised inter-broker address; empty: --advertise-host with the listen port")
	fs.StringVar(&c.AdvertiseGossipAddr, "advertise-gossip-addr", "",
		"advertised gossip address; empty: --advertise-host with the listen port")
	fs.StringVar(&c.TLSDir, "tls-dir", "",
		"directory with ca.crt, tls.crt, tls.key and gossip.key (see 'flotilla certs broker'); empty: no encryption or "+
			"authentication")
	fs.StringVar(&c.SecretsKeyFile, "secrets-key-file", "",
		"file with the keys that encrypt stored secrets (see 'flotilla secrets-key'); empty: they are stored in clear")
	fs.Var(&c.TLSMode, "tls-mode",
		"TLS mode: require, or allow and prefer for enabling TLS on a running cluster")
	registerPlaintext(fs, &o.plaintext)
	fs.StringSliceVar(&o.superUsers, "super-users", []string{"admin"},
		"users who bypass ACL checks (see 'flotilla acl')")
	fs.StringVar(&o.bootstrapAdmin, "bootstrap-admin", "",
		"file with the initial password of the first super user in a new cluster; -: generate one and print it once")
	fs.DurationVar(&c.SessionLifetime, "session-lifetime", 0,
		"interval after which Kafka clients must re-authenticate; 0: only when their token expires")
	fs.StringVar(&c.Tokens.Keys, "token-keys", "",
		"file or https URL of the key set (JWKS) used to verify JSON Web Tokens")
	fs.StringVar(&c.Tokens.Issuer, "token-issuer", "", "required token issuer (iss)")
	fs.StringVar(&c.Tokens.Audience, "token-audience", "", "required token audience (aud)")
	fs.StringVar(&c.Tokens.UserClaim, "token-user", "", "token claim that holds the user name; empty: sub")
	fs.StringArrayVar(&o.names, "tls-names", nil,
		"rules that map certificates to user names, as RULES or LISTENER=RULES in the syntax of "+
			"ssl.principal.mapping.rules; may be repeated; empty: the common name")
	fs.StringVar(&c.AuditLog, "audit-log", defaultAuditLog,
		"audit log file (JSON lines) for logins, denials and administrative changes, relative to --data-dir; empty: "+
			"disabled")
	fs.Var(&o.auditBytes, "audit-log-bytes",
		"size at which the audit log is rotated to *.1, replacing the previous file")
	fs.StringVar(&c.AuditTopic, "audit-topic", "",
		"topic for audit events, created on demand; empty: disabled")
	fs.StringVar(&c.Traces, "traces", "",
		"URL of an OpenTelemetry collector (OTLP over gRPC) for traces; empty: disabled")
	fs.Float64Var(&c.TracesRatio, "traces-ratio", 0.01,
		"sampling ratio for record requests that have no parent trace")
	fs.BoolVar(&o.Insecure, "insecure", false, "allow non-loopback listeners without TLS or authentication")
	RegisterObjectStore(fs, &c.ObjectStore, "none")
	fs.BoolVar(&c.NoVersioningWarning, "no-versioning-warning", false,
		"do not warn in the cluster's status that the bucket keeps old versions or soft-deletes")
	registerBackups(fs, &c.BackupSchedule, &c.RestoreFrom)
	registerIceberg(fs, &c.Iceberg)
	o.registerPolicies(fs)
	o.registerLimits(fs)
	o.log.register(fs)
	fs.DurationVar(&o.shutdownTimeout, "shutdown-timeout", 20*time.Second, "timeout for graceful shutdown")
	fs.DurationVar(&o.quorumWait, "shutdown-quorum-wait", 0,
		"how long to keep serving before a graceful shutdown that would cost a quorum; 0: do not wait")
}

func (o *brokerOptions) registerPolicies(fs *pflag.FlagSet) {
	c := &o.cfg
	fs.Int32Var(&c.DefaultPartitions, "default-partitions", c.DefaultPartitions,
		"default number of partitions for new topics")
	fs.Int16Var(&c.DefaultReplicationFactor, "default-replication-factor", c.DefaultReplicationFactor,
		"default replication factor for new topics; 0: 3, or the number of brokers if fewer")
	fs.BoolVar(&c.AutoCreateTopics, "auto-create-topics", c.AutoCreateTopics,
		"create unknown topics when Kafka clients request them")
	fs.BoolVar(&c.NoAdaptiveBatching, "no-adaptive-batching", false,
		"do not ask busy producers to pause for larger batches, or throttle busy tenants, while the broker is saturated")
	fs.Int32Var(&c.OffsetsPartitions, "offsets-partitions", c.OffsetsPartitions,
		"number of partitions of the internal offsets topic, at creation")
	fs.Int16Var(&c.OffsetsReplicationFactor, "offsets-replication-factor", c.OffsetsReplicationFactor,
		"replication factor of the internal offsets topic; 0: 3, or the number of brokers if fewer")
	fs.DurationVar(&c.OffsetsRetention, "offsets-retention", c.OffsetsRetention,
		"how long the committed offsets of an empty group are retained")
	fs.DurationVar(&c.MinSessionTimeout, "min-session-timeout", c.MinSessionTimeout,
		"minimum session timeout for members of classic consumer groups")
	fs.DurationVar(&c.TransactionMaxTimeout, "transaction-max-timeout", c.TransactionMaxTimeout,
		"maximum transaction timeout that a producer can request")
	fs.DurationVar(&c.TransactionalIDExpiration, "transactional-id-expiration", c.TransactionalIDExpiration,
		"time after which an unused transactional ID expires")
	fs.DurationVar(&c.ReplaceAfter, "replace-after", c.ReplaceAfter,
		"how long a broker can be offline before its replicas are rebuilt elsewhere; negative: never")
	fs.BoolVar(&c.AutoBalanceLeaders, "auto-balance-leaders", c.AutoBalanceLeaders,
		"automatically transfer leadership to preferred leaders")
	fs.BoolVar(&c.RebuildDiffering, "rebuild-differing-replicas", c.RebuildDiffering,
		"rebuild a replica that has diverged from the quorum; false: only report it")
}

func (o *brokerOptions) registerLimits(fs *pflag.FlagSet) {
	t := &o.cfg.Timing
	o.changed = fs.Changed
	o.memory.register(fs)
	fs.Var(&o.inflight, "inflight-bytes",
		"maximum bytes of unacknowledged batches before producers get backpressure")
	fs.Var(&o.requests, "request-bytes", "memory for client requests, shared by all protocols")
	fs.Var(&o.tailCache, "tail-cache-bytes",
		"size of the in-memory cache of recent log entries and segment indexes, shared by all partitions")
	fs.Var(&o.maxMessage, "max-message-bytes", "upper limit for a topic's max.message.bytes")
	fs.Var(&o.fetch, "fetch-bytes", "maximum size of a fetch response")
	fs.Var(&o.catchUp, "catch-up-bytes-per-second",
		"replication throttle for new and lagging replicas; 0: no limit")
	fs.Var(&o.diskReserve, "disk-reserve", "free disk space below which produce requests are refused; 0: none")
	fs.Var(&o.scrub, "scrub-bytes-per-second", "read rate of the scrub, the background check for corruption")
	fs.DurationVar(&o.cfg.Scrub.Every, "scrub-every", o.cfg.Scrub.Every, "pause between scrub passes")
	fs.Var(&o.compact, "compact-bytes-per-second",
		"maximum read and write rate of log compaction; 0: no limit")
	fs.Var(&o.compactMemory, "compact-memory",
		"memory for the key map of one compaction pass (33 bytes per key)")
	fs.DurationVar(&o.cfg.CompareEvery, "compare-every", o.cfg.CompareEvery,
		"interval between replica divergence checks; negative: never")
	fs.DurationVar(&t.Heartbeat, "heartbeat", t.Heartbeat,
		"Raft heartbeat timeout for partitions; a fallback, since crashed or stalled brokers are detected within a second")
	fs.DurationVar(&t.MetadataHeartbeat, "metadata-heartbeat", t.MetadataHeartbeat,
		"Raft heartbeat timeout for the metadata group")
	fs.DurationVar(&t.AppendTimeout, "append-timeout", t.AppendTimeout,
		"timeout for appends whose client sets no deadline")
	fs.DurationVar(&t.PreferredAfter, "preferred-after", t.PreferredAfter,
		"how long a preferred leader must be online before it regains leadership")
	fs.DurationVar(&t.HandOver, "hand-over", t.HandOver, "timeout for leadership transfer during shutdown")
	fs.BoolVar(&t.FastGossip, "fast-gossip", false,
		"detect failures faster at the cost of more traffic; for brokers on one machine")
}

// defaultAuditLog is in the data directory.
const defaultAuditLog = "audit.log"

// setListeners applies the flags of the client listeners.
func (o *brokerOptions) setListeners(cfg *broker.Config) (err error) {
	for _, s := range o.kafkaListeners {
		l, err := broker.ParseKafkaListener(s)
		if err != nil {
			return err
		}
		cfg.KafkaListeners = append(cfg.KafkaListeners, l)
	}
	for _, s := range o.proxies {
		network, err := parseNetwork(s)
		if err != nil {
			return fmt.Errorf("--trusted-proxies: %w", err)
		}
		cfg.TrustedProxies = append(cfg.TrustedProxies, network)
	}
	cfg.PlaintextListeners, err = parsePlaintext(o.plaintext)
	o.protocols.VisitAll(func(f *pflag.Flag) { err = errors.Join(err, cfg.SetOption(f.Name, f.Value.String())) })
	return err
}

// ToConfig completes the configuration and checks it; errors are about usage.
func (o *brokerOptions) ToConfig() (broker.Config, error) {
	cfg := o.cfg
	cfg.ID = api.BrokerID(o.id)
	o.setMemory(&cfg)
	if cfg.DiskReserve = int64(o.diskReserve); o.diskReserve == 0 {
		cfg.DiskReserve = -1 // none; in the broker's configuration, 0 stands for the default
	}
	cfg.AuditLogBytes = int64(o.auditBytes)
	if err := o.setListeners(&cfg); err != nil {
		return cfg, cli.WithCode(cli.ExitUsage, err)
	}
	if cfg.CatchUpBytesPerSecond = int64(o.catchUp); o.catchUp == 0 {
		cfg.CatchUpBytesPerSecond = -1 // no limit; in the broker's configuration, 0 stands for the default
	}
	cfg.Scrub.BytesPerSecond = int64(o.scrub)
	names, err := secure.ParseNames(o.names)
	if err != nil {
		return cfg, cli.WithCode(cli.ExitUsage, fmt.Errorf("--tls-names: %w", err))
	}
	cfg.TLSNames, cfg.SuperUsers = names, nil
	for _, name := range o.superUsers {
		cfg.SuperUsers = append(cfg.SuperUsers,
			api.Principal{Type: api.UserPrincipal, Name: strings.TrimPrefix(name, api.UserPrincipal+":")})
	}
	if err := o.bootstrapPassword(&cfg); err != nil {
		return cfg, err
	}
	if cfg.Compaction.BytesPerSecond = int64(o.compact); o.compact == 0 {
		cfg.Compaction.BytesPerSecond = -1
	}
	// Another broker on this machine may have the default address already. Then this one starts without metrics. An
	// address that somebody asked for must be free.
	cfg.MetricsOptional = cfg.MetricsAddr == o.protocols.Lookup("metrics-addr").DefValue
	if err := errors.Join(cfg.Validate(), refuseZeros(&cfg)); err != nil {
		return cfg, cli.WithCode(cli.ExitUsage, err)
	}
	if open := cfg.Exposed(); cfg.TLSDir == "" && len(open) > 0 && !o.Insecure {
		return cfg, cli.UsageErrorf(
			"other machines can reach this broker (%s) without authentication: set --tls-dir (see 'flotilla certs'), "+
				"listen on 127.0.0.1, or pass --insecure if the network is trusted", strings.Join(open, ", "))
	}
	return cfg, nil
}

// refuseZeros is for the flags whose 0 passes Validate. The broker would silently use the default in its place.
func refuseZeros(c *broker.Config) error {
	var errs []error
	refuse := func(zero bool, flag, instead string) {
		if zero {
			errs = append(errs, fmt.Errorf("--%s is 0: it must be more than 0%s", flag, instead))
		}
	}
	refuse(c.ReplaceAfter == 0, "replace-after", ", or negative for never")
	refuse(c.CompareEvery == 0, "compare-every", ", or negative for never")
	refuse(c.Memory.RequestBytes == 0, "request-bytes", "")
	refuse(c.Scrub.BytesPerSecond == 0, "scrub-bytes-per-second", "")
	refuse(c.Timing.MetadataHeartbeat == 0, "metadata-heartbeat", "")
	refuse(c.Timing.AppendTimeout == 0, "append-timeout", "")
	refuse(c.Timing.PreferredAfter == 0, "preferred-after", "")
	refuse(c.Timing.HandOver == 0, "hand-over", "")
	return errors.Join(errs...)
}

// bootstrapPassword reads the first user's password, or makes one up. It does so at each start, since only the broker
// knows whether the cluster is new and needs the password.
func (o *brokerOptions) bootstrapPassword(cfg *broker.Config) (err error) {
	switch o.bootstrapAdmin {
	case "":
	case "-":
		cfg.BootstrapPassword = rand.Text()
	default:
		if cfg.BootstrapPassword, err = (client.Settings{PasswordFile: o.bootstrapAdmin}).Password(); err != nil {
			return cli.WithCode(cli.ExitUsage, fmt.Errorf("--bootstrap-admin: %w", err))
		}
	}
	return nil
}

func runBroker(ctx context.Context, a *cli.App, o *brokerOptions) error {
	o.memory.detect()
	cfg, err := o.ToConfig()
	if err != nil {
		return err
	}
	cfg.Version = a.Version
	logger, tail, err := newLogger(a, o.log)
	if err != nil {
		return err
	}
	cfg.Logger, cfg.RecentLog = logger.Named(fmt.Sprintf("broker-%d", o.id)), tail.Recent
	cfg.Logger.Info("starting", "version", cfg.Version, "id", o.id, "data_dir", cfg.DataDir, "pid", os.Getpid())
	if open := cfg.Exposed(); len(open) > 0 && (cfg.TLSDir == "" || cfg.TLSMode != secure.Require) {
		cfg.Logger.Warn("unauthenticated clients can read, write and delete all data on this broker",
			"addresses", strings.Join(open, ", "))
	}
	o.memory.apply(cfg.Logger, cfg.Memory)
	b, err := broker.New(cfg)
	if err != nil {
		return cli.WithCode(cli.ExitUsage, err)
	}
	if err := b.Start(ctx); err != nil {
		return err
	}
	serving, release := untilSafeStop(ctx, b, o.quorumWait)
	defer release()
	pacing, stop := context.WithCancel(serving)
	var wg sync.WaitGroup
	wg.Go(func() { collectLess(pacing) })
	defer wg.Wait()
	defer stop()
	if o.bootstrapAdmin == "-" {
		a.NewPassword = cfg.BootstrapPassword
	}
	return serve(serving, a, []*broker.Broker{b}, o.shutdownTimeout)
}
