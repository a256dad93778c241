package recordcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/replay"
)

type ProduceOptions struct {
	file, encoding  string
	regular         *io.SectionReader // the input, if it is a regular file
	redirected      string            // its name, if it is standard input
	inputFormat     string
	isCSV           bool
	csv             csvOptions
	key             keyOptions
	emptyAsNull     bool
	Headers         []string
	Partition       int32
	partitioner     string // empty for queue send, which has no such flag
	Compression     string
	Linger          time.Duration
	Batch           cli.ByteSize
	MaxLine         cli.ByteSize
	FromLine        int
	OnError         string
	Idempotence     bool
	DeliveryTimeout time.Duration
	noProgress      bool
	ifLast          lastOffset
	appendID        string
	imports         importOptions

	keySchema, valueSchema encodeOptions
	readable               bool
}

const (
	OnErrorStop = "stop"
	onErrorSkip = "skip"
)

const (
	defaultBatchBytes      = 256 << 10
	defaultDeliveryTimeout = 2 * time.Minute
)

// rejectionsShown bounds how many rejected lines are told one by one.
const rejectionsShown = 20

// bufferBytes is the memory for records that are on their way.
const bufferBytes = 64 << 20

// flushTimeout bounds how long an interrupted produce waits for what it has already sent.
const flushTimeout = 5 * time.Second

const produceLong = `Produce one record per line of standard input or a file. gzip input is decompressed automatically.

If the whole input is JSON, an indented object is one record, and an indented array gives one per element.
An indented *.json file is checked first, and refused if it has a mistake. On Linux, < FILE is the same
as --file FILE. Other input is checked for 4MiB, and a pipe for at most one second. If it stops being
JSON later, the rest is read as lines, with a warning. A mistake after 1MiB of an array ends the command.
--input-format lines never looks for JSON; json requires it, and also splits arrays on one line.

Records have no key without --key, --key-json, --key-separator or --key-regex. The value is the
line without its line ending (LF or CRLF); with --key-separator, it is the text after the separator.
A leading byte-order mark is skipped, and UTF-16 with one is converted to UTF-8. Other bytes are stored
as they are, but --csv, --key-json and subjects reject a line that is not UTF-8. Workbooks are refused, and
so are lines that end in CR only, except with --csv. With a key option, blank lines that yield no key are
skipped and counted.

With --csv, each row of a CSV or TSV file becomes a JSON object whose fields the header names, and
--key-column chooses the key. Every cell is a string, unless the schema of --value-subject gives it a type.

` + importHelp + `

A record is acknowledged once a quorum has it on disk (topic setting flush=quorum). An invalid or
oversized line is rejected and its number reported. By default the command stops at that line;
--on-error skip continues. Both exit with code 6. If only the broker finds a record too large (the
topic's settings just changed, or it recompresses batches), later lines that are already in flight
are stored.

On exit, also after SIGINT, SIGTERM or SIGHUP, the command reports how many records were stored and, if
input remains, the --from-line value to resume with.

With --if-last-offset, all lines must have the same key, and the topic needs key.index=true. They are
stored together, within --timeout, if the key's latest record has that offset. The exit code is 5 only
for a conflict. After exit code 4 the lines may be stored; --append-id makes the command safe to repeat.`

const produceExample = `  echo 'hello' | flotilla produce greetings
  flotilla produce flights --file flights.ndjson.gz --key-json origin --compression zstd
  flotilla produce orders --csv --key-column city -f orders.csv
  printf 'ada:1\nbob:2\n' | flotilla produce scores --key-separator :
  flotilla produce access --file access.log --key-regex '^(\S+) '
  flotilla produce access --file access.log --from-line 120001
  flotilla produce orders --file orders.ndjson --value-subject orders-value
  echo 'opened' | flotilla produce accounts --key ada --if-last-offset none
  tail -F app.log | flotilla produce logs --linger 100ms`

const LingerHelp = "time to wait for a batch to fill; by default there is no wait while nothing is in flight"

func ProduceCommand(a *cli.App) *cobra.Command {
	var o ProduceOptions
	var ifLast *cli.PositionFlag
	cmd := &cobra.Command{
		Use:     "produce TOPIC",
		Short:   "Produce lines or CSV rows as records",
		Long:    produceLong,
		Example: produceExample,
		Args:    cli.ExactArgs("TOPIC"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := ifLast.Apply(&o.Partition); err != nil {
				return err
			}
			if err := o.prepareImport(cmd.Flags()); err != nil {
				return err
			}
			return RunProduce(cmd.Context(), a, args[0], o)
		},
	}
	o.Batch = defaultBatchBytes
	fs := cmd.Flags()
	fs.AddFlagSet(o.InputFlags())
	fs.StringVar(&o.key.fixed, "key", "", "the key of every record")
	fs.Var(&o.ifLast, "if-last-offset", "store the input only if this is its key's last offset; none: a new key")
	ifLast = cli.AcceptPosition(fs, "if-last-offset")
	o.imports.register(fs)
	fs.StringVar(&o.appendID, "append-id", "", "with --if-last-offset: a unique ID that identifies a repeated append")
	fs.StringVar(&o.key.jsonField, "key-json", "", "the key is this field of the line's JSON object; nested fields as a.b")
	fs.StringVar(&o.key.separator, "key-separator", "",
		"use the text before this separator as the key; \\t and \\xHH escapes are supported")
	fs.StringVar(&o.key.regex, "key-regex", "",
		"use the first capture group of this regular expression as the key, or the whole match if it has none")
	o.keySchema.register(fs, "key")
	fs.BoolVar(&o.emptyAsNull, "empty-as-null", false, "produce empty values as null (tombstones)")
	fs.StringArrayVarP(&o.Headers, "header", "H", nil, "add a header NAME=VALUE to every record; may be repeated")
	fs.Int32VarP(&o.Partition, "partition", "p", -1,
		"target partition; -1: hash the key, and spread records without a key")
	fs.StringVar(&o.partitioner, "partitioner", partitionerAuto,
		"hash for keys: murmur2 (Java), crc32 (librdkafka) or fnv1a (Sarama); auto: the key index's, or murmur2")
	fs.StringVarP(&o.Compression, "compression", "z", compressionAuto,
		"none, gzip, snappy, lz4 or zstd; auto: lz4 for batches that it makes smaller by a third")
	fs.DurationVar(&o.Linger, "linger", client.DefaultLinger, LingerHelp)
	fs.Var(&o.Batch, "batch-bytes", "size at which a batch is sent")
	fs.BoolVar(&o.Idempotence, "idempotence", true,
		"use an idempotent producer, so that retries do not create duplicates")
	fs.DurationVar(&o.DeliveryTimeout, "delivery-timeout", defaultDeliveryTimeout,
		"delivery timeout for a record, including retries")
	fs.BoolVar(&o.noProgress, "no-progress", false, "no progress bar, even on a terminal")
	return cmd
}

// ProduceSummary is what produce prints at its end.
type ProduceSummary struct {
	Topic            string  `json:"topic"`
	Records          int64   `json:"records"`
	Bytes            int64   `json:"bytes"`                  // of keys and values
	Rejected         int64   `json:"rejected"`               // lines that are no records, or that the topic refuses
	Blank            int64   `json:"blank,omitempty"`        // blank lines that were skipped
	Failed           int64   `json:"failed"`                 // records that are not stored for another reason
	Unknown          int64   `json:"unknown"`                // records that may be stored or not
	NextLine         int     `json:"nextLine,omitempty"`     // where to go on; absent if the whole input is dealt with
	StoredBeyond     int64   `json:"storedBeyond,omitempty"` // records from that line on that are stored nevertheless
	Seconds          float64 `json:"seconds"`
	RecordsPerSecond float64 `json:"recordsPerSecond"`
	BytesPerSecond   float64 `json:"bytesPerSecond"`
}

// writeRest tells people what is not stored, and where to go on.
func (s *ProduceSummary) writeRest(w io.Writer) {
	if s.Blank > 0 {
		fmt.Fprintf(w, "%s skipped\n", cli.Count64(s.Blank, "blank line"))
	}
	if s.Rejected > 0 {
		fmt.Fprintf(w, "%s rejected\n", cli.Count64(s.Rejected, "line"))
	}
	if s.Failed > 0 {
		fmt.Fprintf(w, "%s not stored\n", cli.Count64(s.Failed, "record"))
	}
	if s.Unknown > 0 {
		fmt.Fprintf(w, "%s with unknown outcome\n", cli.Count64(s.Unknown, "record"))
	}
	if s.NextLine > 0 {
		fmt.Fprintf(w, "to resume, repeat with --from-line %d\n", s.NextLine)
	}
	if s.StoredBeyond > 0 {
		fmt.Fprintf(w, "that stores %s a second time\n", cli.Count64(s.StoredBeyond, "record"))
	}
}

// errBlankLine is returned by a makeRecord for a blank line that yields no key.
var errBlankLine = errors.New("blank line")

// makeRecord turns a line, which it may keep, into a record.
type makeRecord func(line []byte) (*client.Record, error)

func (o *ProduceOptions) recordMaker(topic string) (makeRecord, error) {
	split, err := newSplitFunc(o.key)
	if err != nil {
		return nil, err
	}
	headers, err := ParseHeaders(o.Headers)
	if err != nil {
		return nil, err
	}
	return func(line []byte) (*client.Record, error) {
		key, value, err := split(line)
		if err != nil && len(bytes.TrimSpace(line)) == 0 {
			return nil, errBlankLine
		}
		if err != nil {
			return nil, err
		}
		if len(value) == 0 && o.emptyAsNull {
			value = nil
		} else if value == nil {
			value = []byte{}
		}
		return &client.Record{Topic: topic, Partition: o.Partition, Key: key, Value: value, Headers: headers}, nil
	}, nil
}

func ParseHeaders(pairs []string) ([]client.Header, error) {
	var headers []client.Header
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || name == "" {
			return nil, cli.UsageErrorf("--header %q is not NAME=VALUE", pair)
		}
		headers = append(headers, client.Header{Key: name, Value: []byte(value)})
	}
	return headers, nil
}

// compressionAuto leaves the compression to the producer.
const compressionAuto = "auto"

// parseCompression returns None for auto: only what fits without compression fits in any case.
func (o *ProduceOptions) parseCompression() (record.Compression, error) {
	if o.Compression == compressionAuto {
		return record.None, nil
	}
	c, err := record.ParseCompression(o.Compression)
	if err != nil {
		return c, cli.UsageErrorf("--compression: %w", err)
	}
	return c, nil
}

func (o *ProduceOptions) producerOptions(compression record.Compression) []client.ProducerOption {
	maxRecord := 2*int(o.MaxLine) + 64<<10 // the key may be the whole line once more
	opts := []client.ProducerOption{
		client.WithLinger(o.Linger), client.WithBatchBytes(int(o.Batch)),
		client.WithMaxRecordBytes(maxRecord), client.WithBufferBytes(int64(max(bufferBytes, maxRecord, int(o.Batch)))),
		client.WithIdempotence(o.Idempotence), client.WithDeliveryTimeout(o.DeliveryTimeout),
	}
	if o.Compression != compressionAuto {
		opts = append(opts, client.WithCompression(compression))
	}
	if o.Partition >= 0 || o.imports.keepPartitions {
		opts = append(opts, client.WithPartitioner(client.Manual()))
	}
	if o.namesHash() {
		opts = append(opts, client.WithPartitioner(byHash(o.partitioner)))
	}
	return opts
}

func (o *ProduceOptions) validate() error {
	switch {
	case o.OnError != OnErrorStop && o.OnError != onErrorSkip:
		return cli.UsageErrorf("--on-error %q: use stop or skip", o.OnError)
	case o.Partition < -1:
		return cli.UsageErrorf("--partition is %d: use 0 or more, or -1", o.Partition)
	case o.MaxLine < 1 || o.MaxLine > 32<<20:
		return cli.UsageErrorf("--max-line-bytes is %d: use 1 to 32MiB", o.MaxLine)
	case o.keySchema.subject != "" && o.key == keyOptions{}:
		return cli.UsageErrorf("--key-subject needs --key-column, --key-json, --key-separator or --key-regex")
	case o.FromLine < 1:
		return cli.UsageErrorf("--from-line is %d: the first line is 1", o.FromLine)
	}
	return cmp.Or(o.validateInput(), o.validateCondition(), o.validatePartitioner())
}

func RunProduce(ctx context.Context, a *cli.App, topic string, o ProduceOptions) error {
	if err := o.validate(); err != nil {
		return err
	}
	o.warnAboutUnused(a.Stderr)
	toRecord, err := o.recordMaker(topic)
	if err != nil {
		return err
	}
	compression, err := o.parseCompression()
	if err != nil {
		return err
	}
	in, size, err := a.OpenInput(o.file)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	o.regular = regularFile(in)
	if o.file == "" || o.file == "-" {
		o.regular = regularFile(a.Stdin)
		if o.regular != nil {
			o.redirected, size = redirectedName(a.Stdin), o.regular.Size()
		}
	}
	if !signal.Ignored(syscall.SIGHUP) { // under nohup, the command outlives its terminal
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	return a.WithClient(func(c *client.Client) error {
		n, err := cli.RequireTopic(ctx, c, topic)
		if err != nil {
			return err
		}
		if o.Partition >= n {
			return cli.WithCode(cli.ExitNotFound, fmt.Errorf("topic %s has no partition %d: it has %s", topic, o.Partition,
				cli.Count(int(n), "partition")))
		}
		description, err := c.Admin().DescribeTopic(ctx, topic)
		if err != nil {
			return err
		}
		settings := settingsOf(description)
		placement, err := o.placementIn(description, settings)
		if err != nil {
			return err
		}
		maxBytes, err := maxMessageBytes(settings)
		if err != nil {
			return err
		}
		open, err := o.opener(ctx, c.Admin(), warnAboutExport(a.Stderr, toRecord), settings)
		if err != nil {
			return err
		}
		if o.imports.enabled {
			open = (&importSource{options: &o, settings: settings, placement: placement,
				decode: newDecodeFunc(ctx, c.Admin())}).open
		}
		if o.ifLast.text != "" {
			return produceIf(ctx, a, keysOf(c, topic, o.Partition), o,
				func() ([]*client.Record, error) { return readAppend(in, open, a.Stderr, maxBytes) })
		}
		p, err := c.NewProducer(o.producerOptions(compression)...)
		if err != nil {
			return cli.WithCode(cli.ExitUsage, err)
		}
		bar := a.NewProgress()
		startCheck, finishCheck := placement.watch(ctx, c.Admin(), bar)
		run := &produceRun{
			producer: p, openSource: open, skip: o.OnError == onErrorSkip, stderr: bar, fromLine: o.FromLine,
			checkSize: func(r *client.Record) error { return checkSize(r, maxBytes, compression) },
			sawKey:    startCheck, oversized: o.newCompressingSender(c),
		}
		err = run.run(ctx, withProgress(a, o, bar, in, size))
		finishCheck()
		bar.Stop()
		return finishProduce(a, topic, run, err)
	})
}

// opener fetches the schemas, and chooses between lines and CSV.
func (o *ProduceOptions) opener(
	ctx context.Context, admin *client.Admin, toRecord makeRecord, settings map[string]string,
) (openSource, error) {
	if o.csv.timestampColumn != "" && settings["message.timestamp.type"] == "LogAppendTime" {
		return nil, cli.WithCode(cli.ExitRefused,
			errors.New("--timestamp-column would have no effect: the topic has message.timestamp.type=LogAppendTime"))
	}
	key, err := o.keySchema.encoder(ctx, admin, o.readable || o.isCSV)
	if err != nil {
		return nil, err
	}
	value, err := o.valueSchema.encoder(ctx, admin, o.readable || o.isCSV)
	if err != nil {
		return nil, err
	}
	toRecord = value.wrap(key.wrap(toRecord))
	if !o.isCSV {
		return o.lineOpener(toRecord), nil
	}
	rows := &csvSource{options: o, toRecord: toRecord, key: key, value: value, timestamps: newTimestampParser(settings)}
	return rows.open, nil
}

func settingsOf(t client.TopicDescription) map[string]string {
	settings := map[string]string{}
	for _, s := range t.Settings {
		settings[s.Key] = s.Value
	}
	return settings
}

// maxMessageBytes returns the largest batch that the topic takes.
func maxMessageBytes(settings map[string]string) (int, error) {
	if value, ok := settings["max.message.bytes"]; ok {
		return strconv.Atoi(value)
	}
	return math.MaxInt, nil
}

// checkSize refuses a record that is too large for the topic. So it is found before any line behind it is sent. What
// counts is the size of a batch with this record alone, compressed as it would be sent.
func checkSize(r *client.Record, maxBytes int, c record.Compression) error {
	encodable := record.Record{Key: r.Key, Value: r.Value, Headers: r.Headers}
	if record.HeaderSize+record.RecordSizeMax(encodable) <= maxBytes {
		return nil
	}
	b := record.NewBuilder(record.BuilderOptions{Compression: c})
	if err := b.Append(encodable); err != nil {
		return err
	}
	batch, err := b.Build()
	if err == nil && len(batch) > maxBytes {
		err = &oversizedError{size: len(batch), sizeMax: maxBytes, fitsWith: replay.CompressionToFit(encodable, maxBytes)}
	}
	return err
}

// finishProduce prints the summary, whatever happened.
func finishProduce(a *cli.App, topic string, run *produceRun, err error) error {
	s := run.summary(topic)
	printErr := a.Emit(s, func(w io.Writer) {
		fmt.Fprintf(w, "produced %s (%s) to %s in %.1f s: %s records/s, %s/s\n", cli.Count64(s.Records, "record"),
			humanize.Bytes(uint64(s.Bytes)),
			topic, s.Seconds, humanize.Comma(int64(s.RecordsPerSecond)), humanize.Bytes(uint64(s.BytesPerSecond)))
		s.writeRest(w)
	})
	if printErr != nil { // standard output may be a terminal that is gone
		s.writeRest(a.Stderr)
	}
	if err == nil && s.Rejected > 0 {
		err = cli.WithCode(cli.ExitBadData, fmt.Errorf("%s rejected", cli.Count64(s.Rejected, "line")))
	}
	return errors.Join(err, printErr)
}

// inputProgress counts the bytes of the input as they are read.
type inputProgress struct {
	bar  *cli.Progress
	step cli.Step
}

func (p *inputProgress) Write(read []byte) (int, error) {
	p.step.Done += int64(len(read))
	p.bar.Set(p.step)
	return len(read), nil
}

// withProgress shows a bar only on a terminal, since the input may be a stream without an end.
func withProgress(a *cli.App, o ProduceOptions, bar *cli.Progress, in io.Reader, size int64) io.Reader {
	if o.noProgress || !cli.IsTerminal(a.Stderr) {
		return in
	}
	return io.TeeReader(in, &inputProgress{bar: bar, step: cli.Step{Label: "producing", Total: size}})
}
