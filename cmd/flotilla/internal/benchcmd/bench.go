package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/pprof"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/recordcmd"
	"github.com/flotilla-log/flotilla/proto/record"
)

func BenchCommand(a *cli.App) *cobra.Command {
	return cli.GroupOf(&cobra.Command{
		Use:   "bench",
		Short: "Benchmark a cluster",
		Long: `Measure throughput, latency percentiles, write amplification and CPU seconds per GB.

Disk and CPU usage are read from /proc, so they cover local brokers only. Pass their process IDs in
--broker-pids, or auto for every local 'flotilla broker' and 'flotilla dev' process.`,
		Example: "  flotilla bench produce --partitions 12 --duration 10s --broker-pids auto\n  flotilla bench latency " +
			"--rate 2000 --duration 10s\n  flotilla bench produce --protocol kafka --partitions 6",
	}, benchProduceCommand(a), benchConsumeCommand(a), benchLatencyCommand(a))
}

// benchOptions are shared by the benchmarks.
type benchOptions struct {
	app         *cli.App
	flags       *pflag.FlagSet
	partitions  int32
	replication int32
	settings    []string
	keep        bool
	records     int64
	duration    time.Duration
	recordBytes cli.ByteSize
	keys        int64
	batchBytes  cli.ByteSize
	linger      time.Duration
	compression string
	buffer      cli.ByteSize
	rate        float64
	protocol    string
	brokerPIDs  []string
	cpuProfile  string

	pids []int // what brokerPIDs says
}

func (o *benchOptions) registerCommon(fs *pflag.FlagSet) {
	o.flags = fs
	fs.StringVar(&o.protocol, "protocol", protocolGRPC, "client protocol: grpc or kafka")
	fs.StringSliceVar(&o.brokerPIDs, "broker-pids", nil, "process IDs of the brokers on this machine, or auto")
	fs.StringVar(&o.cpuProfile, "cpuprofile", "", "write a CPU profile of this command to a file, for go tool pprof")
}

func (o *benchOptions) registerTopic(fs *pflag.FlagSet) {
	fs.Int32Var(&o.partitions, "partitions", 12, "number of partitions, if the topic is created")
	fs.Int32Var(&o.replication, "replication-factor", 0,
		"replication factor, if the topic is created; 0: the cluster default")
	fs.StringArrayVar(&o.settings, "set", nil, "topic setting KEY=VALUE, such as flush=os; may be repeated")
	fs.BoolVar(&o.keep, "keep", false, "do not delete the topic that the benchmark created")
}

func (o *benchOptions) registerLoad(fs *pflag.FlagSet) {
	o.recordBytes, o.batchBytes, o.buffer = 1<<10, 256<<10, 64<<20
	fs.Int64Var(&o.records, "records", 0, "stop after this many records; 0: after --duration")
	fs.DurationVar(&o.duration, "duration", 10*time.Second,
		"stop after this long; the default does not apply with --records")
	fs.Var(&o.recordBytes, "record-bytes", "size of a record's value")
	fs.Int64Var(&o.keys, "keys", 0,
		"number of distinct random keys (compacted topics require keys); 0: no keys")
	fs.Var(&o.batchBytes, "batch-bytes", "size at which a batch is sent")
	fs.DurationVar(&o.linger, "linger", client.DefaultLinger, recordcmd.LingerHelp)
	fs.StringVar(&o.compression, "compression", "none",
		"none, gzip, snappy, lz4 or zstd; values are random text that compresses by about 25 percent")
	fs.Var(&o.buffer, "buffer-bytes", "maximum bytes awaiting acknowledgement")
}

// validateCommon checks what registerCommon registers.
func (o *benchOptions) validateCommon() (err error) {
	if o.protocol != protocolGRPC && o.protocol != protocolKafka {
		return cli.UsageErrorf("--protocol %q: use %s or %s", o.protocol, protocolGRPC, protocolKafka)
	}
	if o.records < 0 {
		return cli.UsageErrorf("--records is %d: it must not be negative", o.records)
	}
	o.pids, err = parsePIDs(o.brokerPIDs)
	return err
}

func (o *benchOptions) validateLoad() error {
	if err := o.validateCommon(); err != nil {
		return err
	}
	switch {
	case o.records == 0 && o.duration <= 0:
		return cli.UsageErrorf("--duration is %s: it must be more than 0", o.duration)
	case o.recordBytes < benchHeaderBytes:
		return cli.UsageErrorf("--record-bytes is %d: at least %d are needed", o.recordBytes, benchHeaderBytes)
	case o.recordBytes > 1<<30:
		return cli.UsageErrorf("--record-bytes is %d: the maximum is 1 GiB", o.recordBytes)
	case o.keys < 0:
		return cli.UsageErrorf("--keys is %d: it must not be negative", o.keys)
	case o.rate < 0:
		return cli.UsageErrorf("--rate is %g: it must not be negative", o.rate)
	}
	return nil
}

func (o *benchOptions) producerOptions() ([]client.ProducerOption, error) {
	compression, err := record.ParseCompression(o.compression)
	if err != nil {
		return nil, cli.UsageErrorf("--compression: %w", err)
	}
	return []client.ProducerOption{
		client.WithCompression(compression), client.WithBatchBytes(int(o.batchBytes)), client.WithLinger(o.linger),
		client.WithBufferBytes(int64(o.buffer)),
	}, nil
}

// BenchReport is what a benchmark found. Latencies are measured from the time that a record was meant to be sent.
type BenchReport struct {
	Benchmark        string          `json:"benchmark"`
	Protocol         string          `json:"protocol"`
	Topic            string          `json:"topic"`
	Records          int64           `json:"records"`
	Bytes            int64           `json:"bytes"` // of keys and values
	Failed           int64           `json:"failed,omitempty"`
	Seconds          float64         `json:"seconds"`
	RecordsPerSecond float64         `json:"recordsPerSecond"`
	BytesPerSecond   float64         `json:"bytesPerSecond"`
	TargetRate       float64         `json:"targetRate,omitempty"` // records per second
	Ack              *LatencySummary `json:"ackLatency,omitempty"`
	EndToEnd         *LatencySummary `json:"endToEndLatency,omitempty"`
	Brokers          *BrokerCost     `json:"brokers,omitempty"`
}

// BrokerCost is what the load cost all brokers together.
type BrokerCost struct {
	PIDs              []int   `json:"pids"`
	WrittenBytes      int64   `json:"writtenBytes"`
	ReplicationFactor int32   `json:"replicationFactor"`
	WrittenPerByte    float64 `json:"writtenPerByte"`           // by all replicas
	WrittenPerReplica float64 `json:"writtenPerBytePerReplica"` // the same divided by the replication factor
	LogBytes          int64   `json:"logBytes"`                 // growth of one replica's segment files
	CPUSeconds        float64 `json:"cpuSeconds"`
	CPUSecondsPerGB   float64 `json:"cpuSecondsPerGB"`
	RSSBytes          int64   `json:"rssBytes"` // resident memory at the end
}

// measured runs f, and adds to the report how long f took and what the brokers used meanwhile. With --cpuprofile, it
// also profiles this process while f runs.
func measured(a *cli.App, o *benchOptions, report *BenchReport, f func() error) error {
	pids := o.pids
	stopProfile, err := startProfile(o.cpuProfile)
	if err != nil {
		return err
	}
	before, err := procUsage("/proc", pids)
	if err != nil {
		return errors.Join(err, stopProfile())
	}
	started := time.Now()
	err = f()
	elapsed := time.Since(started)
	if profileErr := stopProfile(); err == nil {
		err = profileErr
	}
	if err != nil {
		return err
	}
	report.Seconds = elapsed.Seconds()
	report.RecordsPerSecond = cli.PerSecond(float64(report.Records), elapsed)
	report.BytesPerSecond = cli.PerSecond(float64(report.Bytes), elapsed)
	if len(pids) == 0 {
		return nil
	}
	after, err := procUsage("/proc", pids)
	if err != nil {
		return err
	}
	used := after.minus(before)
	report.Brokers = &BrokerCost{PIDs: pids, WrittenBytes: used.WriteBytes, CPUSeconds: used.CPUSeconds,
		RSSBytes: used.RSSBytes}
	return nil
}

// FinishCost relates the brokers' cost to the bytes of the load.
func (r *BenchReport) FinishCost(replicationFactor int32, logBytes int64) {
	c := r.Brokers
	if c == nil || r.Bytes == 0 {
		return
	}
	c.ReplicationFactor, c.LogBytes = replicationFactor, logBytes
	c.WrittenPerByte = float64(c.WrittenBytes) / float64(r.Bytes)
	c.WrittenPerReplica = c.WrittenPerByte / float64(max(1, replicationFactor))
	c.CPUSecondsPerGB = c.CPUSeconds / (float64(r.Bytes) / 1e9)
}

func parsePIDs(list []string) ([]int, error) {
	if len(list) == 1 && list[0] == "auto" {
		pids, err := findBrokers("/proc")
		if err != nil {
			return nil, fmt.Errorf("--broker-pids auto needs Linux: %w", err)
		}
		if len(pids) == 0 {
			return nil, cli.WithCode(cli.ExitNotFound,
				errors.New("--broker-pids auto: no 'flotilla broker' or 'flotilla dev' runs on this machine"))
		}
		return pids, nil
	}
	var pids []int
	for _, s := range list {
		pid, err := strconv.Atoi(s)
		if err != nil || pid <= 0 {
			return nil, cli.UsageErrorf("--broker-pids: %q is not a process ID; use numbers or auto", s)
		}
		pids = append(pids, pid)
	}
	return pids, nil
}

// startProfile begins a CPU profile in the file at path, and returns the function that ends it. An empty path means no
// profile.
func startProfile(path string) (stop func() error, err error) {
	if path == "" {
		return func() error { return nil }, nil
	}
	f, err := os.Create(path)
	if err != nil {
		return nil, cli.WithCode(cli.ExitUsage, err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return f.Close()
	}, nil
}

// withBenchTopic runs f on a topic, which is created before and deleted afterwards if it does not exist.
func withBenchTopic(ctx context.Context, c *client.Client, topic string, o *benchOptions, f func() error) error {
	settings, err := cli.ParseSettings("--set", o.settings)
	if err != nil {
		return err
	}
	_, err = c.Admin().CreateTopic(ctx,
		client.TopicSpec{Name: topic, Partitions: o.partitions, ReplicationFactor: o.replication, Settings: settings})
	if errors.Is(err, client.CodeTopicAlreadyExists) {
		if err := o.checkExisting(ctx, c, topic, settings); err != nil {
			return err
		}
		return f()
	}
	if err != nil {
		return err
	}
	err = f()
	if o.keep {
		return err
	}
	// The topic goes even if ctx has ended.
	return errors.Join(err, c.Admin().DeleteTopic(context.WithoutCancel(ctx), topic))
}

// logSize returns the topic's replication factor and the size of one replica of all its partitions.
func logSize(ctx context.Context, c *client.Client, topic string) (replicationFactor int32, bytes int64, err error) {
	t, err := c.Admin().DescribeTopic(ctx, topic)
	if err != nil {
		return 0, 0, err
	}
	for _, p := range t.Partitions {
		bytes += max(0, p.SizeBytes)
	}
	return t.ReplicationFactor, bytes, nil
}

func WriteBenchReport(w io.Writer, r *BenchReport) {
	fmt.Fprintf(w, "%s %s by %s: %s (%s) in %.1f s: %s records/s, %s/s\n", r.Benchmark, r.Topic, r.Protocol,
		cli.Count64(r.Records, "record"),
		humanize.Bytes(uint64(r.Bytes)), r.Seconds, humanize.Comma(int64(r.RecordsPerSecond)),
		humanize.Bytes(uint64(r.BytesPerSecond)))
	if r.TargetRate > 0 {
		fmt.Fprintf(w, "target: %s records/s\n", humanize.Comma(int64(r.TargetRate)))
	}
	if r.Failed > 0 {
		fmt.Fprintf(w, "FAILED: %s\n", cli.Count64(r.Failed, "record"))
	}
	writeLatencies(w, r)
	if c := r.Brokers; c != nil {
		writeCost(w, c)
	}
}

func writeLatencies(w io.Writer, r *BenchReport) {
	if r.Ack == nil && r.EndToEnd == nil {
		return
	}
	t := cli.NewTable("LATENCY (ms)", "p50", "p90", "p99", "p99.9", "max", "mean")
	for _, l := range []struct {
		name string
		s    *LatencySummary
	}{{"acknowledged", r.Ack}, {"end to end", r.EndToEnd}} {
		if l.s != nil {
			t.Row(l.name, ms(l.s.P50Ms), ms(l.s.P90Ms), ms(l.s.P99Ms), ms(l.s.P999Ms), ms(l.s.MaxMs), ms(l.s.MeanMs))
		}
	}
	t.Write(w)
}

func ms(v float64) string { return strconv.FormatFloat(v, 'f', 2, 64) }

func writeCost(w io.Writer, c *BrokerCost) {
	var pids []string
	for _, pid := range c.PIDs {
		pids = append(pids, strconv.Itoa(pid))
	}
	fmt.Fprintf(w, "brokers (processes %s):\n", strings.Join(pids, ", "))
	if c.WrittenPerByte > 0 {
		fmt.Fprintf(w, "  written to disk: %s, %.2f bytes per byte, %.2f per replica\n",
			humanize.Bytes(uint64(c.WrittenBytes)), c.WrittenPerByte, c.WrittenPerReplica)
	} else {
		fmt.Fprintf(w, "  written to disk: %s\n", humanize.Bytes(uint64(max(0, c.WrittenBytes))))
	}
	if c.LogBytes > 0 {
		fmt.Fprintf(w, "  segment files grew by %s per replica\n", humanize.Bytes(uint64(c.LogBytes)))
	}
	fmt.Fprintf(w, "  CPU: %.2f s, %.2f s per GB\n", c.CPUSeconds, c.CPUSecondsPerGB)
	fmt.Fprintf(w, "  resident memory: %s\n", humanize.IBytes(uint64(c.RSSBytes)))
}
