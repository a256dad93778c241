// Command benchpeers measures Flotilla beside NATS JetStream and Apache Kafka, and its queues beside those of RabbitMQ
// and JetStream: the same record sizes, three servers each with three replicas, as processes on this machine, in turn,
// several times over; and what the machine allows by itself. docs/reference/performance.md says how and shows a result.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/internal/volume"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

type config struct {
	binary, nats  string
	before        string
	kafka         string
	rabbitMQ      string
	queues        bool
	waiting       int
	rows          string
	only          string
	without       string
	reps          int
	load          time.Duration
	warm          time.Duration
	table         time.Duration
	tableReplicas int
	idleShards    int
	idleOwn       int
	settle        time.Duration
	idleFor       time.Duration
	quick         bool
	synced        bool
	stored        int           // bytes that are stored before all servers are killed
	gapWatch      time.Duration // how long writes go on after a leader was killed
	out           string
	chart         string
	brokerFlags   string
	profiles      string
	parts         string
	pgo           string
	limit         time.Duration
	tableSegment  int // segment.bytes in the row about compaction

	dir    string // for temporary files
	tools  toolHost
	setup  setup // of the clusters of the current part
	topics int   // how many names newName has returned
}

const (
	// quickLimit leaves half a minute of sixteen for cleaning up.
	quickLimit = 15*time.Minute + 30*time.Second
	// quickWarm is the default of -warm with -parts.
	quickWarm = 10 * time.Minute
	// volumesExtra is added to the limit for the parts with volumes.
	volumesExtra = 40 * time.Minute
	// quickWaiting is how many messages wait in a quick run.
	quickWaiting = 200_000
)

func main() {
	execIfGated()
	volume.ServeIfChild()
	c := config{tableSegment: tableSegment}
	flag.StringVar(&c.binary, "flotilla", "../../../bin/flotilla", "the flotilla binary")
	flag.StringVar(&c.before, "before", "",
		"an earlier flotilla binary: one more column in the quick form, and otherwise the only system to compare with")
	flag.StringVar(&c.nats, "nats", "../../../bin/nats-server", "the nats-server binary")
	flag.StringVar(&c.kafka, "kafka", "../../../bin/kafka", "directory for Apache Kafka's jars, which Maven puts there")
	flag.BoolVar(&c.queues, "queues", false, "measure queues: Flotilla, RabbitMQ, JetStream")
	flag.StringVar(&c.rabbitMQ, "rabbitmq", "/usr/lib/rabbitmq/bin", "where RabbitMQ's scripts are")
	flag.IntVar(&c.waiting, "waiting", 1_000_000, "how many messages wait in the row about that")
	flag.StringVar(&c.rows, "rows", "", "only these rows, separated by commas: first, idle, floor, or "+rowNames()+
		"; with -parts, the rows whose names contain one of these texts, such as keyed, backlog, retention or 100 B")
	flag.StringVar(&c.only, "only", "", "only the systems whose names contain this")
	flag.StringVar(&c.without, "without", "", "not the systems whose names contain this")
	flag.IntVar(&c.reps, "reps", 3, "repetitions, in each of which every system has its turn")
	flag.DurationVar(&c.load, "load", 5*time.Second, "how long each load lasts")
	flag.DurationVar(&c.gapWatch, "watch", gapWatch, "how long writes go on after a leader was killed")
	flag.DurationVar(&c.warm, "warm", time.Minute,
		"how long Kafka's clients send small requests before the first row; with -parts, the limit of Kafka's warm-up")
	flag.IntVar(&c.tableReplicas, "table-replicas", servers,
		"replicas of the compacted topic; with 1, this machine has the load of one broker of three on their own machines")
	flag.DurationVar(&c.table, "table", time.Minute,
		"how long keys are overwritten in the row about compaction; each second takes 200 MB of disk at the most")
	flag.IntVar(&c.idleShards, "idle", 500, "partitions or streams of the idle row")
	flag.IntVar(&c.idleOwn, "idle-own", 1000,
		"partitions of the second idle row, which is Flotilla's alone; 0: there is none")
	flag.DurationVar(&c.settle, "settle", time.Minute, "how long idle servers settle before they are measured")
	flag.DurationVar(&c.idleFor, "idle-time", 30*time.Second, "how long they are measured")
	flag.BoolVar(&c.quick, "quick", false, "short loads; unless rows or systems are selected, -parts "+quickParts)
	flag.StringVar(&c.parts, "parts", "",
		"these parts of the quick form, separated by commas: "+quickParts+","+otherParts)
	flag.BoolVar(&c.synced, "synced", false, "in the quick form, also measure Kafka with "+syncSetting+"=1")
	flag.DurationVar(&c.limit, "limit", quickLimit, "time limit of the quick form; by default, volumes and tail add 40m")
	flag.IntVar(&c.stored, "stored", storedForRestart, "bytes stored for the rows that consume or restart")
	flag.StringVar(&c.pgo, "pgo", "", "only write a CPU profile of a mixed workload to this file")
	flag.StringVar(&c.out, "out", "", "also write the table to this file")
	flag.StringVar(&c.chart, "chart", "",
		"draw the main rows to this SVG file: those of -parts, or else those in the files of -out that follow the flags")
	flag.StringVar(&c.brokerFlags, "broker-flags", "",
		"more flags for our brokers, separated by spaces; a result with any is not one of the defaults")
	flag.StringVar(&c.profiles, "profiles", "",
		"directory for CPU profiles of our brokers and of this program, in the rows with jobs, volumes or 1,000 partitions")
	holdTo := flag.String("hold", "", "for the program itself: be the process that one of the machine's rows kills")
	flag.Parse()
	if *holdTo != "" {
		_ = hold(*holdTo)
		return
	}
	if c.quick || c.parts != "" {
		c.quickDefaults()
		flag.Parse() // flags override those defaults
	}
	procs.Main("benchpeers", func(ctx context.Context) error { return procs.GuardDisk(ctx, procs.DiskReserve, c.run) })
}

func (c *config) quickDefaults() {
	c.quick = true
	c.reps, c.load, c.stored, c.gapWatch = 1, 1500*time.Millisecond, storedForRestart/4, gapWatch/2
	c.idleShards, c.idleOwn, c.settle, c.idleFor = 100, 0, 5*time.Second, 5*time.Second
	c.waiting, c.warm = quickWaiting, 0
	if c.usesVolumes() {
		c.limit += volumesExtra
	}
	if c.parts != "" || !c.queues && c.only+c.without+c.rows == "" {
		c.parts, c.reps, c.stored, c.warm = quickParts, 3, storedForRestart/2, quickWarm
		c.table, c.tableSegment = 24*time.Second, tableSegment/8 // compaction starts within seconds
	}
}

func (c *config) run(ctx context.Context) (err error) {
	if c.chart != "" && c.parts == "" {
		return chartOfFiles(c.chart, flag.Args())
	}
	if c.usesVolumes() {
		if err := volume.Enter(); err != nil {
			return err
		}
	}
	if c.quick {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.limit)
		defer cancel()
	}
	if c.dir, err = os.MkdirTemp("", "benchpeers-"); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(c.dir) }()
	c.tools = toolHost{jars: c.kafka, dir: c.dir}
	defer c.tools.stop()
	switch {
	case c.pgo != "":
		return c.recordProfile(ctx)
	case c.parts != "":
		return c.runParts(ctx)
	}
	return compare(ctx, c)
}

func rowNames() string {
	var names []string
	for _, r := range rows() {
		names = append(names, r.name)
	}
	return strings.Join(names, ", ")
}

// comparison is a table: systems that are measured in the same way, and what was found.
type comparison struct {
	title      string
	candidates []candidate
	results    *report
	// needs gets what the comparison cannot do without; nil: nothing. leftOut is why there is none.
	needs   func(context.Context) error
	leftOut error
}

// comparisons are those that have anybody in them whose name contains c.only.
func (c *config) comparisons() []*comparison {
	jet := func(sync string, fast bool) func(string, io.Writer) (system, error) {
		return func(dir string, log io.Writer) (system, error) { return newJetStream(c.nats, dir, sync, fast, log) }
	}
	kafka := func(synced bool) func(string, io.Writer) (system, error) {
		return func(dir string, log io.Writer) (system, error) {
			return newApache(c.kafka, dir, apacheOptions{synced: synced}, log)
		}
	}
	const onQuorum = "fsync on a quorum before the acknowledgement (default)"
	const twoMinutes = "not synced before the acknowledgement (default: every 2 minutes)"
	flags := strings.Fields(c.brokerFlags)
	ours := func(binary string) func(string, io.Writer) (system, error) {
		return func(string, io.Writer) (system, error) { return newFlotilla(binary, flags, c.profiles != "") }
	}
	all := []*comparison{{title: "Each with its own client", candidates: []candidate{
		{name: "Flotilla", durability: onQuorum, own: true, make: ours(c.binary)},
		{name: "JetStream", durability: twoMinutes, make: jet("", false)},
		{name: "JetStream, fast ingest", durability: twoMinutes, fast: true, make: jet("", true)},
		{name: "JetStream, sync always", durability: "synced before the acknowledgement (sync_interval: always)",
			make: jet("always", false)},
	}}, {title: "Kafka's clients", needs: c.fetchKafka, candidates: []candidate{
		{name: "Flotilla, Kafka's clients", durability: onQuorum, kafka: true, make: func(string, io.Writer) (system, error) {
			return newFlotillaByKafka(c.binary, flags, setup{}, false)
		}},
		{name: "Kafka", durability: "not synced before the acknowledgement (default)", kafka: true, make: kafka(false)},
		{name: "Kafka, synced", durability: "fsync on all replicas that are in sync before the acknowledgement " +
			"(log.flush.interval.messages=1)", kafka: true, make: kafka(true)},
	}}}
	if c.before != "" {
		all = []*comparison{{title: "Beside an earlier build", candidates: []candidate{all[0].candidates[0],
			{name: "earlier build", durability: onQuorum, own: true, make: ours(c.before)}}}}
	}
	if c.queues {
		ours := func(name, binary string) candidate {
			return candidate{name: name, durability: onQuorum, jobs: true, make: func(string, io.Writer) (system, error) {
				f, err := newFlotilla(binary, flags, c.profiles != "")
				return flotillaQueues{f}, err
			}}
		}
		all = []*comparison{{title: "Queues", candidates: []candidate{
			ours("Flotilla", c.binary),
			{name: "Flotilla AMQP", durability: onQuorum, jobs: true, amqp: true,
				make: func(string, io.Writer) (system, error) { return newFlotillaByAMQP(c.binary, flags, c.profiles != "") }},
			{name: "RabbitMQ", durability: "fsync on a quorum before the acknowledgement (quorum queues)", jobs: true,
				amqp: true, make: func(dir string, log io.Writer) (system, error) { return newRabbitMQ(c.rabbitMQ, dir, log) }},
			{name: "JetStream", durability: twoMinutes, jobs: true, make: func(dir string, log io.Writer) (system, error) {
				n, err := newJetStream(c.nats, dir, "", false, log)
				return jetStreamQueues{n}, err
			}},
		}}}
		if c.before != "" {
			all[0].candidates = []candidate{ours("Flotilla", c.binary), ours("earlier build", c.before)}
		}
	}
	var kept []*comparison
	for _, t := range all {
		t.results = newLiveReport()
		t.candidates = slices.DeleteFunc(t.candidates, c.omits)
		if len(t.candidates) > 0 {
			kept = append(kept, t)
		}
	}
	return kept
}

// omits says whether -only or -without leaves a candidate out.
func (c *config) omits(k candidate) bool {
	return !k.named(c.only) || c.without != "" && k.named(c.without)
}

// named says whether a candidate's name contains a text, in whatever case.
func (k candidate) named(text string) bool {
	return strings.Contains(strings.ToLower(k.name), strings.ToLower(text))
}

func compare(ctx context.Context, c *config) error {
	chosen, err := selected(rows(), c.rows)
	if err != nil {
		return err
	}
	tables := c.comparisons()
	if len(tables) == 0 {
		return fmt.Errorf("no system's name contains %q", c.only)
	}
	dir, machine := c.dir, newLiveReport()
	var errs []error
	for _, t := range tables {
		if t.needs != nil {
			t.leftOut = t.needs(ctx)
		}
	}
	for rep := range c.reps {
		switch {
		case !c.wants("floor") || c.quick || ctx.Err() != nil:
		case c.queues:
			errs = append(errs, c.newRun(floorName, nil, machine).scheduledFloor(jobLabel(100), e2eRate))
		default:
			errs = append(errs, floor(machine, dir))
		}
		for _, t := range tables {
			for _, k := range t.candidates {
				if ctx.Err() == nil && t.leftOut == nil {
					errs = append(errs, c.turn(ctx, k, chosen, rep, dir, t.results))
				}
			}
		}
	}
	if c.queues { // once, since RabbitMQ takes a quarter of an hour to fill a queue with ten million
		for _, k := range tables[0].candidates {
			errs = append(errs, c.rowsAlone(ctx, k, chosen, c.reps-1, dir, tables[0].results))
		}
	}
	return errors.Join(append(errs, c.print(tables, machine))...)
}

func (c *config) wants(name string) bool {
	return c.rows == "" || strings.Contains(","+c.rows+",", ","+name+",")
}

// turn measures all rows of a candidate. A row that fails does not end the turn.
func (c *config) turn(ctx context.Context, k candidate, chosen []row, rep int, dir string, results *report) error {
	err := c.withSystem(k, dir, results, func(r *run) error {
		boot := r.first
		if k.jobs {
			boot = r.sys.boot
		}
		if err := boot(ctx); err != nil {
			return fmt.Errorf("start: %w", err)
		}
		if k.kafka {
			if err := r.warmUp(ctx); err != nil {
				return fmt.Errorf("warming up: %w", err)
			}
		}
		var errs []error
		for _, row := range chosen {
			if !row.alone && c.isFor(row, k) && ctx.Err() == nil {
				err := c.measure(ctx, row, r, rep)
				clear(r.stored)
				errs = append(errs, err, r.deleteTopics(ctx))
			}
		}
		return errors.Join(errs...)
	})
	if c.quick && k.kafka || k.jobs {
		return err
	}
	if !k.fast {
		err = errors.Join(err, c.rowsAlone(ctx, k, chosen, rep, dir, results))
	}
	if ctx.Err() != nil || !c.wants("idle") || k.fast || rep > 0 {
		return err
	}
	for _, shards := range c.idleSizes(k) {
		fmt.Fprintf(os.Stderr, "%s: idle, %d\n", k.name, shards)
		err = errors.Join(err, c.withSystem(k, dir, results, func(r *run) error { return r.idle(ctx, shards) }))
	}
	return err
}

// rowsAlone measures the rows that have a cluster of their own.
func (c *config) rowsAlone(ctx context.Context, k candidate, chosen []row, rep int, dir string, results *report) error {
	var errs []error
	for _, row := range chosen {
		if row.alone && row.jobs == k.jobs && (k.amqp || !row.amqp) && ctx.Err() == nil {
			errs = append(errs, c.withSystem(k, dir, results, func(r *run) error {
				if err := r.sys.boot(ctx); err != nil {
					return fmt.Errorf("start: %w", err)
				}
				return c.measure(ctx, row, r, rep)
			}))
		}
	}
	return errors.Join(errs...)
}

// isFor says whether a row is measured for a candidate.
func (c *config) isFor(r row, k candidate) bool {
	return r.jobs == k.jobs && (r.throughput || !k.fast) && (k.kafka || !r.tool) && (k.amqp || !r.amqp) &&
		!(r.long && c.quick && k.kafka)
}

func (c *config) measure(ctx context.Context, row row, r *run, rep int) error {
	fmt.Fprintf(os.Stderr, "%s: repetition %d of %d: %s\n", r.name, rep+1, c.reps, row.name)
	if err := r.observed(ctx, func(r *run, ctx context.Context) error { return row.measure(ctx, r) }); err != nil {
		return fmt.Errorf("%s: %w", row.name, err)
	}
	return nil
}

// idleSizes are how many partitions or streams a candidate is idle with: as many for all, and ours with more besides.
func (c *config) idleSizes(k candidate) []int {
	if k.own && c.idleOwn > 0 {
		return []int{c.idleShards, c.idleOwn}
	}
	return []int{c.idleShards}
}

// withSystem gives f a system that has not been started, and ends it.
func (c *config) withSystem(k candidate, dir string, results *report, f func(*run) error) error {
	own, err := os.MkdirTemp(dir, "turn-")
	if err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(dir, "servers.log"))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	sys, err := k.make(own, log)
	if err != nil {
		return fmt.Errorf("%s: %w", k.name, err)
	}
	r := c.newRun(k.name, sys, results)
	if k.jobs {
		r.queues = sys.(queueSystem)
	} else {
		r.log = sys.(logSystem)
	}
	err = f(r)
	if err != nil {
		err = fmt.Errorf("%s: %w", k.name, err)
	}
	return errors.Join(err, sys.close(), os.RemoveAll(own))
}

func (c *config) print(tables []*comparison, machine *report) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%d repetitions, %s of each load, three servers and the client on one machine\n", c.reps, c.load)
	for _, t := range tables {
		fmt.Fprintf(&b, "\n### %s\n\n", t.title)
		if t.leftOut != nil {
			fmt.Fprintf(&b, "Left out: %v\n", t.leftOut)
			continue
		}
		var names []string
		for _, k := range t.candidates {
			names = append(names, k.name)
			fmt.Fprintf(&b, "- %s: %s\n", k.name, k.durability)
		}
		b.WriteString("\n")
		t.results.short(&b, names)
		b.WriteString("\nAll of it:\n\n")
		t.results.write(&b, names)
	}
	if len(machine.order) > 0 {
		b.WriteString("\n### The machine alone\n\n")
		machine.write(&b, []string{floorName})
	}
	fmt.Print(b.String())
	if c.out == "" {
		return nil
	}
	return os.WriteFile(c.out, []byte(b.String()), 0o644)
}
