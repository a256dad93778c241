package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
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
)

// logOptions say how the processes that serve write their log. It always goes to standard error.
type logOptions struct {
	level  string
	format string
}

func (o *logOptions) register(fs *pflag.FlagSet) {
	fs.StringVar(&o.level, "log-level", "info", "log level: trace, debug, info, warn or error")
	fs.StringVar(&o.format, "log-format", outputText, "log format: text or json")
}

// newLogger makes the logger of the process. Each broker gets a Named copy of it. All copies share one lock on standard
// error, so lines do not mix. What was logged last stays in the tail.
func (a *app) newLogger(o logOptions) (hclog.Logger, *logTail, error) {
	level := hclog.LevelFromString(o.level)
	if level == hclog.NoLevel {
		return nil, nil, usageErrorf("unknown log level %q: use trace, debug, info, warn or error", o.level)
	}
	if o.format != outputText && o.format != outputJSON {
		return nil, nil, usageErrorf("unknown log format %q: use text or json", o.format)
	}
	tail := &logTail{out: a.stderr}
	return hclog.New(&hclog.LoggerOptions{
		Level: level, Output: tail, JSONFormat: o.format == outputJSON, TimeFn: func() time.Time { return time.Now().UTC() },
		TimeFormat: "2006-01-02T15:04:05.000Z",
	}), tail, nil
}

// brokerOptions are the flags of the broker command; toConfig turns them into the broker's configuration.
type brokerOptions struct {
	kafkaListeners  []string
	cfg             broker.Config
	id              int32
	inflight        byteSize
	tailCache       byteSize
	maxMessage      byteSize
	fetch           byteSize
	diskReserve     byteSize
	auditBytes      byteSize
	catchUp         byteSize
	scrub           byteSize
	compact         byteSize
	compactMemory   byteSize
	log             logOptions
	shutdownTimeout time.Duration
	insecure        bool
	superUsers      []string
	bootstrapAdmin  string
	names           []string
}

const brokerLong = `Run one broker.

A new cluster begins when as many brokers as --bootstrap-expect says have found one another through --join;
once a data directory belongs to a cluster, --bootstrap-expect has no effect and may stay. Later brokers only --join.

When the broker belongs to its cluster and serves, it prints one line on standard output:

  ready grpc=HOST:PORT kafka=HOST:PORT sqs=HOST:PORT pubsub=HOST:PORT console=HOST:PORT

A broker that other machines can reach needs certificates (--tls-dir), or does not start: a warning in a log is read
after the data were. --insecure says that the network can be trusted.

A cluster can begin without a certificate for its administrator: with --bootstrap-admin - the broker that leads the
cluster first prints another line, once in the life of the cluster:

  password user=admin password=PASSWORD

The log goes to standard error. SIGTERM and SIGINT stop it in order: leaderships are handed over first. A second signal
ends it at once, which loses nothing that was acknowledged.`

const brokerExample = `  # the first of three machines (the others: --id 2, --id 3 and their own --advertise-host)
  flotilla broker --id 1 --data-dir /var/lib/flotilla --advertise-host 10.0.0.1 --tls-dir /etc/flotilla/tls \
    --bootstrap-expect 3 --join 10.0.0.1:7072,10.0.0.2:7072,10.0.0.3:7072

  # the same from a file
  flotilla broker --config /etc/flotilla.yaml`

func (a *app) brokerCommand() *cobra.Command {
	o := newBrokerOptions()
	cmd := &cobra.Command{
		Use:     "broker",
		Short:   "Run a broker",
		Long:    brokerLong,
		Example: brokerExample,
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.runBroker(cmd.Context(), o)
		},
	}
	o.register(cmd.Flags())
	return cmd
}

func newBrokerOptions() *brokerOptions {
	cfg := broker.DefaultConfig()
	return &brokerOptions{
		cfg: cfg, id: int32(cfg.ID),
		inflight: byteSize(cfg.Memory.InflightBytes), tailCache: byteSize(cfg.Memory.TailCacheBytes),
		maxMessage: byteSize(cfg.Memory.MaxMessageBytes), fetch: byteSize(cfg.Memory.FetchBytes),
		diskReserve: byteSize(cfg.DiskReserve),
		auditBytes:  byteSize(cfg.AuditLogBytes),
		catchUp:     byteSize(cfg.CatchUpBytesPerSecond), scrub: byteSize(cfg.Scrub.BytesPerSecond),
		compact: byteSize(cfg.Compaction.BytesPerSecond), compactMemory: byteSize(cfg.Compaction.MemoryBytes),
	}
}

func (o *brokerOptions) register(fs *pflag.FlagSet) {
	fs.SortFlags = false
	c := &o.cfg
	fs.Int32Var(&o.id, "id", o.id,
		"the broker's number, 0 or more, unique in the cluster and the same for the life of its data")
	fs.StringVar(&c.DataDir, "data-dir", c.DataDir, "directory for everything the broker keeps; one process at a time")
	fs.StringSliceVar(&c.Join, "join", nil, "gossip addresses of brokers of the cluster, one that answers is enough")
	fs.IntVar(&c.BootstrapExpect, "bootstrap-expect", 0,
		"make a new cluster once this many new brokers have met; 0: only join an existing one")
	fs.StringVar(&c.Rack, "rack", "", "failure domain that the replicas of a partition are spread over")
	fs.StringVar(&c.GRPCAddr, "grpc-addr", c.GRPCAddr, "address to listen on for clients")
	fs.StringVar(&c.KafkaAddr, "kafka-addr", c.KafkaAddr, "address to listen on for Kafka clients; empty: none")
	fs.StringArrayVar(&o.kafkaListeners, "kafka-listener", nil,
		"a further listener for Kafka clients, NAME=host:port[,advertised=host:port]; may be repeated")
	fs.StringVar(&c.SQSAddr, "sqs-addr", "", "address to listen on for clients of Amazon SQS; empty: none")
	fs.BoolVar(&c.SQSDisksEncrypted, "sqs-disks-encrypted", false,
		"tell clients of SQS that you have encrypted the disks of all brokers; it encrypts nothing")
	fs.StringVar(&c.PubSubAddr, "pubsub-addr", "", "address to listen on for clients of Google Pub/Sub; empty: none")
	fs.StringVar(&c.MetricsAddr, "metrics-addr", defaultMetricsAddr,
		"address to serve the web console and Prometheus metrics (/metrics) on; empty: none")
	fs.Var(&c.Console, "console", "the web console at the same address: full, read-only or off")
	fs.BoolVar(&c.Profiles, "pprof", false, "serve /debug/pprof there, too")
	fs.StringVar(&c.PeerAddr, "peer-addr", c.PeerAddr, "address to listen on for other brokers")
	fs.StringVar(&c.GossipAddr, "gossip-addr", c.GossipAddr, "address for membership gossip, TCP and UDP")
	fs.StringVar(&c.AdvertiseHost, "advertise-host", "",
		"host that others reach this broker at; needed unless the addresses above name one")
	fs.StringVar(&c.AdvertiseGRPCAddr, "advertise-grpc-addr", "",
		"what clients are told, where it differs from --advertise-host and the port")
	fs.StringVar(&c.AdvertiseKafkaAddr, "advertise-kafka-addr", "", "the same for Kafka clients")
	fs.StringVar(&c.AdvertisePeerAddr, "advertise-peer-addr", "", "the same for other brokers")
	fs.StringVar(&c.AdvertiseGossipAddr, "advertise-gossip-addr", "", "the same for gossip")
	fs.StringVar(&c.TLSDir, "tls-dir", "",
		"directory with ca.crt, tls.crt, tls.key and gossip.key ('flotilla certs broker' makes it); without it, nothing is "+
			"protected")
	fs.Var(&c.TLSMode, "tls-mode",
		"require TLS of everybody; allow and prefer are for closing an open cluster while it runs")
	fs.StringSliceVar(&o.superUsers, "super-users", []string{"admin"},
		"users who may do everything; others may do what 'flotilla acl' allows them")
	fs.StringVar(&o.bootstrapAdmin, "bootstrap-admin", "",
		"file with the password of the first of --super-users in a new cluster; -: make one up and print it, once")
	fs.DurationVar(&c.SessionLifetime, "session-lifetime", 0,
		"after this time Kafka clients have to log in again; 0: only with a new token when theirs ends")
	fs.StringVar(&c.Tokens.Keys, "token-keys", "",
		"take JSON web tokens that are signed with the keys in this file or at this https URL (a JWKS)")
	fs.StringVar(&c.Tokens.Issuer, "token-issuer", "", "the issuer (iss) that tokens must have")
	fs.StringVar(&c.Tokens.Audience, "token-audience", "", "the audience (aud) that tokens must have")
	fs.StringVar(&c.Tokens.UserClaim, "token-user", "", "the claim of a token that holds the user's name; empty: sub")
	fs.StringArrayVar(&o.names, "tls-names", nil,
		"rules that make user names from certificates, as ssl.principal.mapping.rules does, or LISTENER=RULES; may be "+
			"repeated; "+
			"without them it is the common name")
	fs.StringVar(&c.AuditLog, "audit-log", defaultAuditLog,
		"file for logins, refusals and administrative changes, as JSON lines, in --data-dir unless its path is absolute; "+
			"empty: none")
	fs.Var(&o.auditBytes, "audit-log-bytes",
		"when the file has this size it is renamed to *.1, in the place of the one before")
	fs.StringVar(&c.AuditTopic, "audit-topic", "",
		"topic for the same lines, which is created when it is needed; empty: none")
	fs.StringVar(&c.Traces, "traces", "",
		"send OpenTelemetry traces to the collector (OTLP over gRPC) at this URL; empty: none")
	fs.Float64Var(&c.TracesRatio, "traces-ratio", 0.01,
		"share of the requests for records that begin a trace, of those that belong to none")
	fs.BoolVar(&o.insecure, "insecure", false, "serve everybody who can reach this broker, though it has no --tls-dir")
	o.registerPolicies(fs)
	o.registerLimits(fs)
	o.log.register(fs)
	fs.DurationVar(&o.shutdownTimeout, "shutdown-timeout", 20*time.Second, "bound of the orderly part of stopping")
}

func (o *brokerOptions) registerPolicies(fs *pflag.FlagSet) {
	c := &o.cfg
	fs.Int32Var(&c.DefaultPartitions, "default-partitions", c.DefaultPartitions,
		"partitions of topics created without saying")
	fs.Int16Var(&c.DefaultReplicationFactor, "default-replication-factor", c.DefaultReplicationFactor,
		"replicas of topics created without saying; 0: 3, or the number of brokers if that is less")
	fs.BoolVar(&c.AutoCreateTopics, "auto-create-topics", c.AutoCreateTopics,
		"let Kafka clients create a topic by asking for it")
	fs.Int32Var(&c.OffsetsPartitions, "offsets-partitions", c.OffsetsPartitions,
		"partitions of the internal topic of consumer groups, when it is created")
	fs.Int16Var(&c.OffsetsReplicationFactor, "offsets-replication-factor", c.OffsetsReplicationFactor,
		"its replicas; 0: 3, or the number of brokers if that is less")
	fs.DurationVar(&c.OffsetsRetention, "offsets-retention", c.OffsetsRetention,
		"keep the offsets of a group without members for so long")
	fs.DurationVar(&c.MinSessionTimeout, "min-session-timeout", c.MinSessionTimeout,
		"the shortest session timeout that a member of a classic group may ask for")
	fs.DurationVar(&c.TransactionMaxTimeout, "transaction-max-timeout", c.TransactionMaxTimeout,
		"the longest timeout of transactions that a producer may ask for")
	fs.DurationVar(&c.TransactionalIDExpiration, "transactional-id-expiration", c.TransactionalIDExpiration,
		"forget a transactional ID that is not used for so long")
	fs.DurationVar(&c.ReplaceAfter, "replace-after", c.ReplaceAfter,
		"rebuild the replicas of a broker that stays away for so long; negative: never")
	fs.BoolVar(&c.AutoBalanceLeaders, "auto-balance-leaders", c.AutoBalanceLeaders,
		"give leadership back to preferred leaders")
	fs.BoolVar(&c.RebuildDiffering, "rebuild-differing-replicas", c.RebuildDiffering,
		"rebuild a replica whose state differs from that of a quorum of the others; false: only raise the alarm")
}

func (o *brokerOptions) registerLimits(fs *pflag.FlagSet) {
	t := &o.cfg.Timing
	fs.Var(&o.inflight, "inflight-bytes",
		"most bytes of batches received and not yet acknowledged; producers wait beyond it")
	fs.Var(&o.tailCache, "tail-cache-bytes", "most bytes of newest entries kept in memory, over all partitions")
	fs.Var(&o.maxMessage, "max-message-bytes", "the most that a topic's max.message.bytes may be")
	fs.Var(&o.fetch, "fetch-bytes", "the most that one fetch response carries")
	fs.Var(&o.catchUp, "catch-up-bytes-per-second",
		"most bytes a second sent to replicas that are far behind, such as new ones; 0: no limit")
	fs.Var(&o.diskReserve, "disk-reserve", "free disk space below which produce requests are refused; 0: none")
	fs.Var(&o.scrub, "scrub-bytes-per-second", "rate at which stored segments are checked for damage in the background")
	fs.DurationVar(&o.cfg.Scrub.Every, "scrub-every", o.cfg.Scrub.Every, "pause between two such checks of everything")
	fs.Var(&o.compact, "compact-bytes-per-second",
		"highest rate at which compacted topics are read and written in the background; 0: no limit")
	fs.Var(&o.compactMemory, "compact-memory",
		"memory for the keys of one pass over a compacted partition, 33 bytes for each")
	fs.DurationVar(&o.cfg.CompareEvery, "compare-every", o.cfg.CompareEvery,
		"how often leaders compare their state with that of the other replicas; negative: never")
	fs.DurationVar(&t.Heartbeat, "heartbeat", t.Heartbeat,
		"raft's own timeout for partitions, the last resort: brokers that died or stand still are noticed within a second")
	fs.DurationVar(&t.MetadataHeartbeat, "metadata-heartbeat", t.MetadataHeartbeat, "the same for the metadata group")
	fs.DurationVar(&t.AppendTimeout, "append-timeout", t.AppendTimeout, "bound of an append whose client set none")
	fs.DurationVar(&t.PreferredAfter, "preferred-after", t.PreferredAfter,
		"how long a preferred leader must have been back before it leads again")
	fs.DurationVar(&t.HandOver, "hand-over", t.HandOver, "bound of handing leaderships over when stopping")
	fs.BoolVar(&t.FastGossip, "fast-gossip", false,
		"notice failures sooner at the price of traffic; for brokers on one machine")
}

// defaultAuditLog is in the data directory.
const defaultAuditLog = "audit.log"

// defaultMetricsAddr is on loopback, since metrics name topics. Whoever wants them from other machines has to set
// --metrics-addr.
var defaultMetricsAddr = net.JoinHostPort("127.0.0.1", strconv.Itoa(broker.DefaultMetricsPort))

// toConfig completes the configuration and checks it; errors are about usage.
func (o *brokerOptions) toConfig() (broker.Config, error) {
	cfg := o.cfg
	cfg.ID = api.BrokerID(o.id)
	cfg.Version = buildVersion().Version
	cfg.Memory.InflightBytes = int64(o.inflight)
	cfg.Memory.TailCacheBytes = int64(o.tailCache)
	cfg.Memory.MaxMessageBytes = int(o.maxMessage)
	cfg.Memory.FetchBytes = int(o.fetch)
	if cfg.DiskReserve = int64(o.diskReserve); o.diskReserve == 0 {
		cfg.DiskReserve = -1 // none; in the broker's configuration, 0 stands for the default
	}
	cfg.AuditLogBytes = int64(o.auditBytes)
	for _, s := range o.kafkaListeners {
		l, err := broker.ParseKafkaListener(s)
		if err != nil {
			return cfg, withCode(exitUsage, err)
		}
		cfg.KafkaListeners = append(cfg.KafkaListeners, l)
	}
	if cfg.CatchUpBytesPerSecond = int64(o.catchUp); o.catchUp == 0 {
		cfg.CatchUpBytesPerSecond = -1 // no limit; in the broker's configuration, 0 stands for the default
	}
	cfg.Scrub.BytesPerSecond = int64(o.scrub)
	names, err := secure.ParseNames(o.names)
	if err != nil {
		return cfg, withCode(exitUsage, fmt.Errorf("--tls-names: %w", err))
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
	cfg.Compaction.MemoryBytes = int64(o.compactMemory)
	// Another broker on this machine may have the default address already. Then this one starts without metrics. An
	// address that somebody asked for must be free.
	cfg.MetricsOptional = cfg.MetricsAddr == defaultMetricsAddr
	if err := errors.Join(cfg.Validate(), refuseZeros(&cfg)); err != nil {
		return cfg, withCode(exitUsage, err)
	}
	if open := cfg.Exposed(); cfg.TLSDir == "" && len(open) > 0 && !o.insecure {
		return cfg, usageErrorf(
			"other machines can reach this broker (%s), and nothing keeps anybody there from reading and deleting everything: "+
				"give it certificates with --tls-dir ('flotilla certs' makes them), listen on 127.0.0.1, or say --insecure if "+
				"the network can be trusted", strings.Join(open, ", "))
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
			return withCode(exitUsage, fmt.Errorf("--bootstrap-admin: %w", err))
		}
	}
	return nil
}

func (a *app) runBroker(ctx context.Context, o *brokerOptions) error {
	cfg, err := o.toConfig()
	if err != nil {
		return err
	}
	logger, tail, err := a.newLogger(o.log)
	if err != nil {
		return err
	}
	cfg.Logger, cfg.RecentLog = logger.Named(fmt.Sprintf("broker-%d", o.id)), tail.Recent
	cfg.Logger.Info("starting", "version", cfg.Version, "id", o.id, "data_dir", cfg.DataDir, "pid", os.Getpid())
	if open := cfg.Exposed(); len(open) > 0 && (cfg.TLSDir == "" || cfg.TLSMode != secure.Require) {
		cfg.Logger.Warn("everybody who can reach this broker may read, write and delete everything",
			"addresses", strings.Join(open, ", "))
	}
	b, err := broker.New(cfg)
	if err != nil {
		return withCode(exitUsage, err)
	}
	if err := b.Start(ctx); err != nil {
		return err
	}
	pacing, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { collectLess(pacing) })
	defer wg.Wait()
	defer stop()
	if o.bootstrapAdmin == "-" {
		a.newPassword = cfg.BootstrapPassword
	}
	return a.serve(ctx, []*broker.Broker{b}, o.shutdownTimeout)
}
