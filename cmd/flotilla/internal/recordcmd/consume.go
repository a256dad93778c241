package recordcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/record"
)

type ConsumeOptions struct {
	Group          string
	instanceID     string
	strategy       string
	partitions     []int32
	from           string
	until          string
	count          int64
	format         string
	CommitInterval time.Duration
	committed      bool
	rack           string
	decode         bool
	readable       bool
	filters        []string

	decodeSet bool
	Start     StartAt
	UntilEnd  bool
	stop      StartAt    // the offset or time of --until, which implies UntilEnd
	short     *shortfall // nil: no warnings
}

const consumeLong = `Consume all partitions of a topic, the partitions in --partitions, or those assigned to this member
of --group.

--from sets the start position. With --group it must be earliest or latest, and applies only to
partitions without a committed offset. Partitions added later are always read from the beginning.
--until sets when to stop: at the end offsets as of the start of the command, after a number of
records, or never (Ctrl-C then exits normally). While records cannot be read, the command retries,
and prints the reason to standard error every 10 s.

--until excludes its offset or time, and stops at the end offsets at the latest. With a time, it reads
up to them and selects records by timestamp, but a group stops at the first record that is not earlier.
A position such as 2@5 selects partition 2. A time without a zone is UTC.

` + filterHelp + `

Group offsets are committed only for printed records, every --commit-interval and on exit. Delivery
is at least once: records may be printed again after a crash.

-o text prints one value per line, -o raw prints only the value bytes, and -o json prints one object
per record, with non-UTF-8 data in keyBase64 and valueBase64. 'flotilla produce --json' reads these
objects back. --format accepts these placeholders:

` + formatHelp

const consumeExample = `  flotilla consume orders --from latest
  flotilla consume orders --until end --format '%p %o %T %k %s\n'
  flotilla consume orders --from 3@1000 --until 3@1050
  flotilla consume orders --from time:2026-01-31T12:00:00Z --until end -o json
  flotilla consume orders --from last:10 --until end
  flotilla consume orders --filter .customer.name=ada --filter header:region=eu --until end
  flotilla consume orders --group billing`

// PollInterval is how long a consumer that is to stop at an end waits for records, before it looks whether it has
// reached the end.
const PollInterval = 250 * time.Millisecond

func ConsumeCommand(a *cli.App) *cobra.Command {
	var o ConsumeOptions
	cmd := &cobra.Command{
		Use:         "consume TOPIC",
		Short:       "Print records of a topic",
		Long:        consumeLong,
		Example:     consumeExample,
		Args:        cli.ExactArgs("TOPIC"),
		Annotations: map[string]string{cli.AnnotationFormats: cli.OutputRaw},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.RefuseEmpty(cmd, "filter"); err != nil {
				return err
			}
			o.decodeSet = cmd.Flags().Changed("decode")
			return a.DeferBrokenPipe(func() error { return runConsume(cmd.Context(), a, args[0], o) })
		},
	}
	fs := cmd.Flags()
	fs.StringVarP(&o.Group, "group", "g", "", "consume as a member of this group")
	fs.StringVar(&o.instanceID, "instance-id", "",
		"with --group: instance ID for static membership, which keeps partitions across restarts")
	fs.StringVar(&o.strategy, "strategy", "",
		"with --group: range, roundrobin, sticky or cooperative-sticky; with the last or with none, "+
			"the brokers assign the partitions, and the group reports the strategy uniform")
	fs.Int32SliceVarP(&o.partitions, "partitions", "p", nil, "only these partitions; not with --group")
	fs.StringVar(&o.from, "from", "earliest", fromHelp)
	fs.StringVar(&o.until, "until", "forever",
		"when to stop: end, offset:N, PARTITION@OFFSET, time:T, count:N or forever")
	fs.Int64VarP(&o.count, "count", "n", 0, "stop after this many records; the same as --until count:N")
	fs.StringVarP(&o.format, "format", "f", "", "format string for each record; see above")
	fs.BoolVar(&o.decode, "decode", false,
		"print keys and values that have a schema ID as JSON; the default for plain output to a terminal")
	fs.BoolVar(&o.readable, "readable", false,
		"like --decode, with Avro's decimals, dates, times, durations and UUIDs as text")
	fs.StringArrayVar(&o.filters, "filter", nil, "print only records that match; may be repeated; see above")
	cli.CLIOnly(cmd, "filter") // a forgotten filter would make a group skip records
	fs.BoolVar(&o.committed, "read-committed", false,
		"read only committed records: wait for open transactions and skip aborted ones")
	fs.StringVar(&o.rack, "rack", "", "rack or zone of this consumer: read from replicas in it where possible")
	fs.DurationVar(&o.CommitInterval, "commit-interval", 5*time.Second, "with --group: interval between offset commits")
	return cmd
}

// parse checks the options against one another.
func (o *ConsumeOptions) parse() error {
	count, err := o.parseRange()
	if err != nil {
		return err
	}
	switch {
	case o.count < 0:
		return cli.UsageErrorf("--count is %d: it must not be negative", o.count)
	case o.count > 0 && count > 0:
		return cli.UsageErrorf("--count and --until count:N are mutually exclusive")
	case o.Group != "" && len(o.partitions) > 0:
		return cli.UsageErrorf("--group and --partitions are mutually exclusive: a group divides the partitions itself")
	case o.Group != "" && o.Start.Kind != StartEarliest && o.Start.Kind != startLatest:
		return cli.UsageErrorf(
			"--from %s cannot be used with --group: use earliest or latest, or 'flotilla group reset-offsets'",
			o.from)
	case o.Group == "" && (o.instanceID != "" || o.strategy != ""):
		return cli.UsageErrorf("--instance-id and --strategy need --group")
	case o.CommitInterval <= 0:
		return cli.UsageErrorf("--commit-interval is %s: it must be more than 0", o.CommitInterval)
	}
	if count > 0 {
		o.count = count
	}
	return nil
}

// reading returns the options that consumers take with a group and without.
func (o *ConsumeOptions) reading() (opts []client.ConsumerOption) {
	if o.committed {
		opts = append(opts, client.WithReadCommitted())
	}
	if o.short != nil {
		opts = append(opts, client.WithOnReset(o.short.groupMoved))
	}
	return append(opts, client.WithRack(o.rack))
}

func (s StartAt) Position() client.Position {
	switch s.Kind {
	case startLatest:
		return client.Latest()
	case startOffset:
		return client.AtOffset(s.value)
	case startTime:
		return client.AtTime(time.UnixMilli(s.value))
	case StartLast:
		return client.FromEnd(s.value)
	}
	return client.Earliest()
}

func runConsume(ctx context.Context, a *cli.App, topic string, o ConsumeOptions) error {
	if err := o.parse(); err != nil {
		return err
	}
	filters, err := parseFilters(o.filters)
	if err != nil {
		return err
	}
	WarnAboutTime(a, "--from", o.from)
	WarnAboutTime(a, "--until", o.until)
	out, err := NewRecordWriter(a, o.format)
	if err != nil {
		return err
	}
	o.short = &shortfall{stderr: a.Stderr}
	var closing error // the last commit, for instance
	err = a.WithClient(func(c *client.Client) error {
		n, err := cli.RequireTopic(ctx, c, topic)
		if err != nil {
			return err
		}
		o.checkTimes(ctx, a, c, topic, n)
		source, err := OpenSource(ctx, c, topic, n, o)
		if err != nil {
			return err
		}
		decodeWith(ctx, a, c.Admin(), out, o)
		endSearch := filterWith(ctx, c.Admin(), out, filters, o)
		defer endSearch()
		o.selectByTime(out)
		err = Pump(ctx, source, out, o.count)
		if group, ok := source.(*GroupSource); ok && cli.IsBrokenPipe(err) {
			clear(group.dirty) // the reader may have left these records in the pipe
		}
		closing = source.Close()
		return err
	}, a.ExplainWaits())
	if o.count == 0 || out.written < o.count {
		o.short.print(o.short.atEnd)
	}
	if errors.Is(err, context.Canceled) && o.count == 0 && !o.UntilEnd {
		err = nil // Ctrl-C is the usual end
	}
	return errors.Join(err, closing)
}

func OpenSource(
	ctx context.Context, c *client.Client, topic string, partitions int32, o ConsumeOptions,
) (RecordSource, error) {
	wanted, err := ChoosePartitions(topic, partitions, o.partitions)
	if err != nil {
		return nil, err
	}
	ends, err := o.checkedEnds(ctx, c, wanted)
	if err != nil {
		return nil, err
	}
	if o.Group != "" {
		return newGroupSource(c, topic, ends, o)
	}
	if ends == nil && len(o.partitions) == 0 {
		return newTopicSource(ctx, c, topic, o)
	}
	return NewPartitionSource(c, wanted, ends, o)
}

func ChoosePartitions(topic string, n int32, chosen []int32) ([]client.TopicPartition, error) {
	if len(chosen) == 0 {
		for p := range n {
			chosen = append(chosen, p)
		}
	}
	var tps []client.TopicPartition
	for _, p := range chosen {
		tp := client.TopicPartition{Topic: topic, Partition: p}
		if p < 0 || p >= n {
			return nil, cli.WithCode(cli.ExitNotFound,
				fmt.Errorf("topic %s has no partition %d: it has %s", topic, p, cli.Count(int(n), "partition")))
		}
		if !slices.Contains(tps, tp) {
			tps = append(tps, tp)
		}
	}
	return tps, nil
}

// EndOffsets asks where the partitions end now.
func EndOffsets(
	ctx context.Context, c *client.Client, tps []client.TopicPartition,
) (map[client.TopicPartition]int64, error) {
	return OffsetsAt(ctx, c, tps, client.Latest())
}

// OffsetsAt asks which offsets a position is at in the partitions.
func OffsetsAt(
	ctx context.Context, c *client.Client, tps []client.TopicPartition, position client.Position,
) (map[client.TopicPartition]int64, error) {
	ask := map[client.TopicPartition]client.Position{}
	for _, tp := range tps {
		ask[tp] = position
	}
	offsets := map[client.TopicPartition]int64{}
	for tp, listed := range c.Admin().ListOffsets(ctx, ask) {
		if listed.Err != nil {
			return nil, listed.Err
		}
		offsets[tp] = listed.Offset
	}
	return offsets, nil
}

// RecordSource is where consume gets records from.
type RecordSource interface {
	// Poll returns the next records. A source with an end may return none, so that its caller asks Finished.
	Poll(ctx context.Context) ([]*client.Record, error)
	// Finished tells whether everything up to the end was polled. A source without an end is never finished.
	Finished(ctx context.Context) (bool, error)
	// Printed is called after what was polled has been written out; its last call comes before close.
	Printed(ctx context.Context, records []*client.Record) error
	Close() error
}

// Pump moves records from the source to out until the source is finished, or until it has printed limit records
// (0: no limit). The source is also told of the records that a filter skips, up to the last one that is printed.
func Pump(ctx context.Context, source RecordSource, out *RecordWriter, limit int64) error {
	var printed int64
	for {
		done, err := source.Finished(ctx)
		if err != nil || done {
			return err
		}
		records, err := source.Poll(ctx)
		if err != nil {
			return err
		}
		matches, read, err := out.selected(records, max(limit-printed, 0))
		if err != nil {
			return err
		}
		if err := out.Write(matches); err != nil {
			return err
		}
		printed += int64(len(matches))
		if err := source.Printed(ctx, read); err != nil {
			return err
		}
		if limit > 0 && printed == limit {
			return nil
		}
	}
}

// PollFor calls poll. If limited, it returns after limit at the latest, with or without records.
func PollFor(
	ctx context.Context, limited bool, limit time.Duration, poll func(context.Context) ([]*client.Record, error),
) ([]*client.Record, error) {
	if !limited {
		return poll(ctx)
	}
	short, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	records, err := poll(short)
	if err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		return records, nil
	}
	return records, err
}

// partitionSource reads partitions without a group.
type partitionSource struct {
	consumer *client.Consumer
	finished bool
}

// newTopicSource reads all partitions of a topic, also those that are added meanwhile.
func newTopicSource(ctx context.Context, c *client.Client, topic string, o ConsumeOptions) (*partitionSource, error) {
	consumer, err := c.NewConsumer(o.reading()...)
	if err != nil {
		return nil, err
	}
	if err := consumer.AssignTopic(ctx, topic, o.Start.Position()); err != nil {
		return nil, errors.Join(err, consumer.Close())
	}
	return &partitionSource{consumer: consumer}, nil
}

func NewPartitionSource(
	c *client.Client, tps []client.TopicPartition, ends map[client.TopicPartition]int64, o ConsumeOptions,
) (*partitionSource, error) {
	var assignments []client.Assignment
	for _, tp := range tps {
		if end, ok := ends[tp]; ok && o.Start.Kind == startOffset && o.Start.value > end {
			return nil, cli.WithCode(cli.ExitRefused,
				fmt.Errorf("offset %d is past the end of %s, which is at %d", o.Start.value, tp, end))
		}
		assignments = append(assignments,
			client.Assignment{Topic: tp.Topic, Partition: tp.Partition, Start: o.Start.Position()})
	}
	consumer, err := c.NewConsumer(o.reading()...)
	if err != nil {
		return nil, err
	}
	if err := consumer.Assign(assignments...); err != nil {
		return nil, errors.Join(err, consumer.Close())
	}
	for tp, end := range ends {
		// An offset needs no lookup, so the call does not wait.
		if err := consumer.StopAt(context.Background(), client.AtOffset(end), tp); err != nil {
			return nil, errors.Join(err, consumer.Close())
		}
	}
	return &partitionSource{consumer: consumer}, nil
}

func (s *partitionSource) Poll(ctx context.Context) ([]*client.Record, error) {
	records, err := s.consumer.Poll(ctx)
	if err == io.EOF {
		s.finished = true
		return nil, nil
	}
	return records, err
}

func (s *partitionSource) Finished(context.Context) (bool, error) { return s.finished, nil }

func (s *partitionSource) Printed(context.Context, []*client.Record) error { return nil }

func (s *partitionSource) Close() error { return s.consumer.Close() }

// beforeEnds leaves out records from the ends on: they were appended after the ends were looked up. A partition that is
// not in ends has been read to its end already. If ends is nil, all records stay.
func beforeEnds(records []*client.Record, ends map[client.TopicPartition]int64) []*client.Record {
	if ends == nil {
		return records
	}
	return slices.DeleteFunc(records, func(r *client.Record) bool { return r.Offset >= ends[r.TopicPartition()] })
}

// RecordWriter prints records.
type RecordWriter struct {
	w       *bufio.Writer
	append  func(dst []byte, r *Consumed) ([]byte, error)
	buf     []byte
	written int64 // records
	// matches selects the records that Pump prints. nil selects all.
	matches func(*client.Record) (bool, error)
}

func NewRecordWriter(a *cli.App, format string) (*RecordWriter, error) {
	out := &RecordWriter{w: bufio.NewWriterSize(a.Stdout, 64<<10)}
	switch {
	case format != "" && a.Output != cli.OutputText:
		return nil, cli.UsageErrorf("--format and -o %s are mutually exclusive", a.Output)
	case a.Output == cli.OutputJSON:
		out.append = appendJSON
		return out, nil
	case a.Output == cli.OutputRaw:
		format = "%s"
	case format == "":
		format = `%s\n`
	}
	f, err := compileFormatFor(format, a.Output == cli.OutputText && cli.IsTerminal(a.Stdout))
	if err != nil {
		return nil, cli.UsageErrorf("--format: %w", err)
	}
	out.append = func(dst []byte, r *Consumed) ([]byte, error) { return f.append(dst, r), nil }
	return out, nil
}

func appendJSON(dst []byte, r *Consumed) ([]byte, error) {
	w := sliceWriter(dst)
	err := cli.WriteJSON(&w, r.ToJSON())
	return w, err
}

type sliceWriter []byte

func (s *sliceWriter) Write(p []byte) (int, error) {
	*s = append(*s, p...)
	return len(p), nil
}

var _ io.Writer = (*sliceWriter)(nil)

// Write prints records and flushes, so that nothing counts as printed that has not left the process.
func (o *RecordWriter) Write(records []*client.Record) error {
	for _, r := range records {
		var err error
		if o.buf, err = o.append(o.buf[:0], FromClient(r)); err != nil {
			return err
		}
		if _, err := o.w.Write(o.buf); err != nil {
			return err
		}
	}
	o.written += int64(len(records))
	return o.w.Flush()
}

func FromClient(r *client.Record) *Consumed {
	c := &Consumed{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, TimestampMs: r.Timestamp.UnixMilli(), Key: r.Key,
		Value: r.Value,
	}
	c.Headers = properties.Complete(&record.Record{Timestamp: c.TimestampMs, Headers: r.Headers})
	return c
}
