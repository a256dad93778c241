package brokercmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"golang.org/x/term"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

const DevBrokers = 3

// devStopTimeout bounds the orderly part of stopping. It is short: all brokers stop at the same time, so there is
// nobody to hand leaderships to.
const devStopTimeout = 2 * time.Second

type devOptions struct {
	dir      string
	portBase int
	pprof    bool
	secure   bool
	traces   string
	log      logOptions
	network  devNetwork
	memory   memoryLimit
	store    broker.ObjectStoreConfig
	backups  broker.BackupSchedule
	restore  string
	iceberg  broker.IcebergConfig

	disksEncrypted bool
	plaintext      []string
}

const devLong = `Run a three-broker development cluster in one process.

The brokers listen on the loopback interface and store their data in --dir, where it persists across
restarts. Broker n (from 0) uses seven consecutive ports from --port-base + 10n: gRPC, replication,
gossip, Kafka, console and metrics, SQS, Pub/Sub. Its AMQP port is --port-base + 30 + 20n, and accepts
guest/guest. Other 'flotilla' commands connect to port 7070, unless a profile is selected.

When all brokers are ready, the command prints one line to standard output. Each ADDRS is a
comma-separated list of host:port, and later versions may add fields:

  ready grpc=ADDRS kafka=ADDRS sqs=ADDRS pubsub=ADDRS console=ADDRS amqp=ADDRS rabbitmq-http=ADDRS
        registry=ADDRS http=ADDRS mqtt=ADDRS stomp=ADDRS openwire=ADDRS
        kinesis=ADDRS pulsar=ADDRS pulsar-http=ADDRS iceberg=ADDRS

Open the console on any broker. For clients on other hosts, set --listen-host and --advertise-host.

With --secure, all connections use TLS and clients must authenticate. DIR/clients contains a client
certificate and ready-made configuration: flotilla.yaml, java.properties for the Kafka tools, and
kcat.conf. At --plaintext-listeners, the users of 'flotilla user set' can also log in without TLS.

Logs go to standard error.`

func DevCommand(a *cli.App) *cobra.Command {
	var o devOptions
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a three-broker cluster in one process, for development",
		Long:  devLong,
		Example: "  flotilla dev\n  flotilla dev --dir /tmp/flotilla --port-base 17070 2>dev.log\n  flotilla dev --secure  " +
			"  # then: flotilla --config flotilla-dev/clients/flotilla.yaml topic list",
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runDev(cmd.Context(), a, o)
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&o.dir, "dir", "flotilla-dev", "directory for the data of all three brokers")
	fs.IntVar(&o.portBase, "port-base", broker.DefaultGRPCPort, "first port; 0: choose free ports at each start")
	fs.BoolVar(&o.secure, "secure", false, "enable TLS and write client configuration to DIR/clients")
	registerPlaintext(fs, &o.plaintext)
	fs.BoolVar(&o.disksEncrypted, "sqs-disks-encrypted", false,
		"report to SQS clients that DIR is on an encrypted disk; does not encrypt anything")
	fs.BoolVar(&o.pprof, "pprof", false, "serve /debug/pprof on the metrics listener")
	fs.StringVar(&o.traces, "traces", "",
		"send OpenTelemetry traces of all requests to the collector (OTLP over gRPC) at this URL")
	RegisterObjectStore(fs, &o.store, "DIR/objects")
	registerBackups(fs, &o.backups, &o.restore)
	registerIceberg(fs, &o.iceberg)
	o.network.register(fs)
	o.memory.register(fs)
	o.log.register(fs)
	return cmd
}

func runDev(ctx context.Context, a *cli.App, o devOptions) error {
	o.memory.detect()
	configs, err := devConfigs(a, o)
	if err != nil {
		return err
	}
	if err := o.network.publish(ctx, configs); errors.Is(err, context.Canceled) {
		return nil
	} else if err != nil {
		return err
	}
	if !o.secure && len(configs[0].Exposed()) > 0 {
		configs[0].Logger.Warn("unauthenticated clients can read, write and delete all data in this development cluster",
			"address", o.network.listenHost)
	}
	o.memory.apply(configs[0].Logger, configs[0].Memory)
	var brokers []*broker.Broker
	for _, cfg := range configs {
		for _, earlier := range brokers {
			cfg.Join = append(cfg.Join, earlier.GossipAddr())
		}
		b, err := broker.New(cfg)
		if err == nil {
			err = b.Start(ctx)
		}
		if err != nil {
			return errors.Join(err, shutdownAll(brokers, time.Second))
		}
		brokers = append(brokers, b)
	}
	if o.secure {
		if err := writeClientSettings(o.dir, brokers); err != nil {
			return errors.Join(err, shutdownAll(brokers, time.Second))
		}
	}
	return serve(ctx, a, brokers, devStopTimeout)
}

func devConfigs(a *cli.App, o devOptions) ([]broker.Config, error) {
	if o.dir == "" {
		return nil, cli.UsageErrorf("--dir is empty")
	}
	if o.portBase == 0 && o.network.portMap != "" {
		return nil, cli.UsageErrorf("--port-map requires fixed ports, but --port-base is 0")
	}
	if err := o.network.check(); err != nil {
		return nil, err
	}
	if err := o.iceberg.Validate(); err != nil {
		return nil, cli.WithCode(cli.ExitUsage, err)
	}
	plaintext, err := parsePlaintext(o.plaintext)
	if err != nil {
		return nil, cli.WithCode(cli.ExitUsage, err)
	}
	if len(plaintext) > 0 && !o.secure {
		return nil, cli.UsageErrorf("--plaintext-listeners needs --secure: without it, no password is checked")
	}
	logger, tail, err := newLogger(a, o.log)
	if err != nil {
		return nil, err
	}
	configs := make([]broker.Config, DevBrokers)
	for i := DevBrokers - 1; i >= 0; i-- { // the last broker first, so that an error names the highest port
		cfg := broker.DefaultConfig()
		cfg.ID = api.BrokerID(i + 1)
		cfg.DataDir = filepath.Join(o.dir, fmt.Sprintf("broker-%d", cfg.ID))
		cfg.Seams.JournalMaxBytes = cfg.JournalBytes // a development cluster stays small
		if err := cfg.UseDevPorts(o.portBase, i); err != nil {
			return nil, cli.UsageErrorf("--port-base %d: %v", o.portBase, err)
		}
		if err := o.network.apply(&cfg); err != nil {
			return nil, err
		}
		if cfg.ObjectStore, err = devObjectStore(o.store, o.dir); err != nil {
			return nil, err
		}
		if o.store.URL == "" {
			forgetLocation(cfg.DataDir)
		}
		cfg.BackupSchedule, cfg.RestoreFrom, cfg.Iceberg = o.backups, o.restore, o.iceberg
		cfg.SQSDisksEncrypted, cfg.Profiles = o.disksEncrypted, o.pprof
		cfg.AuditLog = defaultAuditLog
		cfg.PlaintextListeners = plaintext
		cfg.Traces, cfg.TracesRatio = o.traces, 1
		cfg.FitMemory(int64(o.memory.bytes) / DevBrokers)
		cfg.MeasureMemory = o.memory.meter(DevBrokers)
		cfg.BootstrapExpect = DevBrokers
		cfg.Version = a.Version
		cfg.Timing.FastGossip = true
		// All three stop together, so there is nobody to hand over to for long.
		cfg.Timing.HandOver = 500 * time.Millisecond
		cfg.Logger, cfg.RecentLog = logger.Named(fmt.Sprintf("broker-%d", cfg.ID)), tail.Recent
		configs[i] = cfg
	}
	if o.secure {
		return configs, secureDev(o.dir, configs)
	}
	keepSecretsKey(o.dir, configs)
	return configs, nil
}

// serve waits until all brokers are ready, says so, and then waits for the end: ctx, or a broker that failed. The
// brokers are shut down when it returns.
func serve(ctx context.Context, a *cli.App, brokers []*broker.Broker, orderly time.Duration) error {
	wakeLess()
	dropRaftLabels()
	failed := make(chan error, len(brokers))
	stop := make(chan struct{})
	var watchers errgroup.Group
	for _, b := range brokers {
		watchers.Go(func() error {
			select {
			case err := <-b.Failed():
				failed <- err
			case <-stop:
			}
			return nil
		})
	}
	err := announce(ctx, a, brokers, failed)
	if err == nil {
		select {
		case err = <-failed:
		case <-ctx.Done():
		}
	}
	close(stop)
	_ = watchers.Wait()
	return errors.Join(err, shutdownAll(brokers, orderly))
}

// announce prints the ready line once all brokers serve. Being told to stop before is not an error.
func announce(ctx context.Context, a *cli.App, brokers []*broker.Broker, failed <-chan error) error {
	for _, b := range brokers {
		select {
		case <-b.Ready():
		case err := <-failed:
			return err
		case <-ctx.Done():
			return nil
		}
	}
	line := broker.ReadyLine(brokers...)
	if name, ok := brokers[0].FirstUser(); ok && a.NewPassword != "" {
		line += fmt.Sprintf("\npassword user=%s password=%s", name, a.NewPassword)
	}
	_, err := fmt.Fprintln(a.Stdout, line)
	if f, ok := a.Stdout.(*os.File); ok && brokers[0].ConsoleAddr() != "" && term.IsTerminal(int(f.Fd())) {
		fmt.Fprintf(a.Stdout, "\nConsole: %s\n\n", brokers[0].ConsoleURL())
	}
	return err
}

// shutdownAll stops the brokers at the same time; orderly bounds the orderly part, such as handing leaderships over.
func shutdownAll(brokers []*broker.Broker, orderly time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), orderly)
	defer cancel()
	var all errgroup.Group
	for _, b := range brokers {
		all.Go(func() error { return b.Shutdown(ctx) })
	}
	return all.Wait()
}
