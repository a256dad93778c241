package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest/sim/stall"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/checker"
	"github.com/flotilla-log/flotilla/scripts/chaos/copying"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
	"github.com/flotilla-log/flotilla/scripts/chaos/working"
)

// How long things may take, in virtual time.
const (
	readyWithin   = time.Minute
	servedWithin  = 30 * time.Second
	healthyWithin = 3 * time.Minute
	groupWithin   = 2 * time.Minute
	readWithin    = time.Minute
	stopWithin    = 30 * time.Second
	warmUp        = 500 * time.Millisecond
	scrubEvery    = 2 * time.Second
	endWithin     = 20 * time.Second // after a kill, or after the time given to stop; disks never stall for so long
	neverWithin   = 10 * time.Minute
	startWithin   = 5 * time.Second // with peers that have no power; slow disks are added
	decodeLimit   = 16 << 20
	// What makes a run count.
	minAcks, minDuring, minCommitted, minSettled = 200, 20, 5, 20
)

// Result is what came of a run.
type Result struct {
	Name      string
	Seed      uint64
	Verdict   string // ok, FAIL or INVALID
	Problems  []string
	Counts    checker.Counts
	Faults    int
	Trouble   map[string]int // how often clients got which error, by client and code
	Timeline  []string
	Stalls    []string // where goroutines stood still; only in the build that package stall describes
	VirtualMs int64    // how long it took by the virtual clock
	Echoes    int      // connections that came twice
	// Checked counts what the workloads with a model of their own have verified, by kind.
	Checked map[string]int
	// Waits are the longest waits of clients in a plan with Sick, by fault and kind of client.
	Waits map[string]time.Duration
	// Outcome is nil without Plan.Pair.
	Outcome *Outcome
}

// run is one run of a plan.
type run struct {
	plan Plan
	c    *Cluster
	rec  *history.Recorder
	work *workload
	kept []*kept // the topics with retention

	backups    *backups // nil without Plan.Backups
	mirrors    *mirrors // nil without Plan.Mirrors or Plan.Promotions
	publishing publishing

	backlogs  *feed // nil without Plan.Backlogs
	unsettled *feed // nil without Plan.Unsettled

	shaped    []*shaped
	feed      *feed // nil: the plan has no subscriptions
	tenants   *tenantWork
	retries   retries
	fanOut    *feed
	routing   routing
	schemas   schemaWork
	mqtt      mqttWork
	pulsar    pulsarWork
	relay     relayWork
	newcomers newcomers
	streams   streamWork
	growth    growthWork
	resuming  resumingWork
	keys      keyWork
	iceberg   icebergWork

	application streamsGroupWork

	tiers tiers

	outcome *Outcome // Result.Outcome

	rackReader *client.Consumer
	skew       skew

	consumers consumerWork
	commits   commitWork
	offsets   offsetsWork

	faulting context.Context // ends when the healing begins
	heal     context.CancelFunc

	clockWasBehind atomic.Bool // a fault has set some broker's clock to before the true time
	// complete has the directories of each partition at the time when all its replicas agreed.
	complete map[history.Partition][]string

	mu       sync.Mutex
	timeline []string
	problems []string
	checks   map[string]int           // Result.Checked
	waits    map[string]time.Duration // Result.Waits
	harmed   map[api.BrokerID]bool    // brokers whose stored data a fault may have damaged
}

// Run carries out a plan. It must be called in a bubble of synctest, whose goroutines have all ended when it returns,
// but for those that wait for an answer that hashicorp/raft never gives (partition's README says which).
func Run(p Plan, log hclog.Logger) Result {
	stall.Begin(p.Seed)
	rng := rand.New(rand.NewPCG(p.Seed, 1))
	r := &run{plan: p, c: NewCluster(fork(rng), p.Founders, p.Founders+1, log), rec: history.NewRecorder(),
		harmed: map[api.BrokerID]bool{}, checks: map[string]int{}, waits: map[string]time.Duration{}}
	r.c.Late, r.c.StartWithin = r.problem, p.startWithin()
	r.faulting, r.heal = context.WithCancel(context.Background())
	defer r.heal()
	if p.Loss != nil {
		return r.runLoss(fork(rng))
	}
	if p.OrdinaryDay {
		return r.runOrdinaryDay(fork(rng))
	}
	r.work = newWorkload(r.c, r.rec, p.Pace)
	r.work.replicas = p.Replicas
	r.work.flush, r.work.absent, r.work.operated = p.Flush, p.Absent, p.Operated
	r.work.copies, r.work.careless, r.work.jobs, r.work.queue = p.Copies, p.Careless, p.Jobs, p.Queue
	r.work.extra, r.backups = p.Extra, newBackups(p)
	if p.Table {
		r.work.table = &table{possible: map[string][]string{}}
	}
	if p.Tiering || p.Iceberg {
		r.tiers.store = objectstore.NewMemory(p.Seed)
	}
	r.c.Tune = r.tune
	r.inOrder([]namedStep{
		{"starting", func() error { return r.boot(fork(rng)) }},
		{"workload", func() error { return r.work.start(fork(rng)) }},
		{"retention", r.startRetention},
		{"backups", r.startBackups},
		{"mirrors", r.startMirrors},
		{"shapes", r.startShapes},
		{"subscriptions", r.startFeed},
		{"tenants", r.startTenants},
		{"backlogs", r.startBacklogs},
		{"unsettled messages", r.startUnsettled},
		{"retries", r.startRetries},
		{"fan-out", r.startFanOut},
		{"routing", r.startRouting},
		{"Pulsar", r.startPulsar},
		{"Pulsar transactions", r.startRelay},
		{"MQTT", r.startMQTT},
		{"schemas", r.startSchemas},
		{"publishing", r.startPublishing},
		{"registered consumers", r.startConsumers},
		{"transacted sessions", r.startCommits},
		{"offsets topic", r.startOffsetsTopic},
		{"streams", r.startStreams},
		{"growth", r.startGrowth},
		{"resuming producers", r.startResuming},
		{"keys", r.startKeys},
		{"streams group", r.startStreamsGroup},
		{"Iceberg table", r.startIceberg},
		{"new clients", r.startNewcomers},
		{"reader in a rack", r.startRackReader},
		{"skewed traffic", r.startBalance},
		{"memory pressure", r.startPressure},
		{"tiering", r.startTiering},
		{"faults", func() error { return r.strike(fork(rng)) }},
		{"healing", r.healAll},
		{"serving", r.served},
		{"even load", r.endBalance},
		{"health", r.healthy},
		{"throttled leaders", r.throttled},
		{"end of backups", r.awaitBackups},
		{"end of promotions", r.awaitPromotions},
		{"scrub", r.scrubbed},
		{"removal", r.retained},
		{"group", r.caughtUp},
		{"emptied queue", r.emptied},
		{"end of shapes", r.endShapes},
		{"drained subscriptions", r.endFeed},
		{"deleted tenants", r.endTenants},
		{"end of retries", r.endRetries},
		{"end of routing", r.endRouting},
		{"end of Pulsar", r.endPulsar},
		{"end of Pulsar transactions", r.endRelay},
		{"end of MQTT", r.endMQTT},
		{"end of schemas", r.endSchemas},
		{"end of publishing", r.endPublishing},
		{"end of registered consumers", r.endConsumers},
		{"end of transacted sessions", r.endCommits},
		{"end of the offsets topic", r.endOffsetsTopic},
		{"end of streams", r.endStreams},
		{"end of growth", r.endGrowth},
		{"end of resuming producers", r.endResuming},
		{"end of keys", r.endKeys},
		{"end of the streams group", r.endStreamsGroup},
		{"end of the Iceberg table", r.endIceberg},
		{"end of new clients", r.awaitNewcomers},
		{"end of the reader in a rack", r.rackReaderCaughtUp},
		{"replicas", r.same},
		{"complete replicas", r.noteComplete},
		{"compaction", r.compacted},
		{"end of mirrors", r.checkMirrors},
		{"promoted logs", r.checkPromotions},
		{"restores", r.checkBackups},
		{"unused objects", r.swept},
	})
	r.finish()
	return r.result()
}

// tune adapts a broker's configuration to the plan.
func (r *run) tune(cfg *broker.Config) {
	if r.backups != nil {
		cfg.Seams.ObjectStore = r.backups.store
	}
	if r.plan.Mirrors || r.plan.Promotions || r.plan.Resuming {
		r.connectMirrors(r.node(cfg.ID), cfg)
	}
	if r.plan.Growth || r.plan.Balance {
		cfg.Seams.LoadInterval = 200 * milli
	}
	if r.plan.Table || r.plan.Keys == "compact" {
		compactOften(cfg)
	}
	if r.plan.FanOut || r.plan.Retention || r.plan.Unsettled || r.plan.Shapes != "" {
		retainOften(cfg)
	}
	if r.plan.Tiering {
		cfg.Seams.ObjectStore, cfg.Seams.RetentionEvery = r.tiers.store, 200*time.Millisecond
	}
	if r.plan.Iceberg {
		cfg.Seams.ObjectStore = r.tiers.store
		cfg.Seams.TableOrphanAge, cfg.Seams.TableMaintainEvery = r.plan.OrphanAge, second
	}
	if r.plan.Sick {
		r.serveProtocols(r.node(cfg.ID), cfg)
	}
	if r.plan.Pressure {
		limitMemory(cfg)
	}
	if r.plan.Routing {
		r.watchTopology(cfg)
	}
	if r.plan.Consumers || r.plan.Commits || r.plan.Publishing {
		cfg.Seams.Messaging = r.consumers.started
	}
	if r.plan.Newcomers { // as in production, the last snapshot is much older than the log
		cfg.Seams.MetadataSnapshotEvery = 0
	}
}

// checked adds to Result.Checked.
func (r *run) checked(what string, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checks[what] += n
}

func (r *run) logf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timeline = append(r.timeline, fmt.Sprintf("%8.3f ", r.rec.Now().Seconds())+fmt.Sprintf(format, args...))
}

func (r *run) problem(format string, args ...any) {
	r.logf("PROBLEM "+format, args...)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.problems) == 0 { // the failed run's file is to show who waits for whom
		buf := make([]byte, 16<<20)
		fmt.Fprintf(os.Stderr, "\nSTACKS\n%s\n", buf[:runtime.Stack(buf, true)])
	}
	r.problems = append(r.problems, fmt.Sprintf(format, args...))
}

func (r *run) boot(rng *rand.Rand) error {
	nodes := r.c.Nodes[:r.plan.Founders]
	for _, n := range nodes {
		r.slow(n, 0)
	}
	if r.plan.RoughStart {
		var wg sync.WaitGroup
		for _, n := range nodes {
			rng := fork(rng)
			wg.Go(func() { r.startAndKill(n, rng.IntN(3), 150*time.Millisecond, rng) })
		}
		wg.Wait()
	}
	r.startAll(nodes...)
	for _, n := range nodes {
		if err := n.Await(readyWithin); err != nil {
			return err
		}
	}
	return nil
}

// startAll starts those of the brokers that are down, at the same time.
func (r *run) startAll(nodes ...*Node) {
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() {
			err := n.Start()
			if err != nil {
				r.logf("broker %d did not start: %v", n.ID, err)
			}
			if refused(err) {
				r.replaceDisk(n)
			}
		})
	}
	wg.Wait()
}

// replaceDisk is what an operator does whose broker refuses to start with what is on its disk.
func (r *run) replaceDisk(n *Node) {
	if !n.Disk().isRotten() {
		r.problem("broker %d refuses to start, and nothing has damaged its votes and metadata", n.ID)
		return
	}
	if !n.Wipe(rand.New(rand.NewPCG(r.plan.Seed, uint64(n.ID)))) {
		return // somebody else did
	}
	r.slow(n, 0)
	r.logf("broker %d gets an empty disk", n.ID)
	if err := n.Start(); err != nil {
		r.logf("broker %d did not start: %v", n.ID, err)
	}
}

// join starts the machine that is not yet part of the cluster; nil if it is.
func (r *run) join() *Node {
	n := r.c.Nodes[len(r.c.Nodes)-1]
	if n.used.Load() {
		return nil
	}
	r.startAll(n)
	return n
}

// strike brings the plan's steps about, each at its time. Those that overlap go on at the same time.
func (r *run) strike(rng *rand.Rand) error {
	if err := sleep(context.Background(), warmUp); err != nil {
		return err
	}
	if r.plan.Operated {
		return r.operate(rng)
	}
	if r.plan.Sick {
		return r.sicken(rng)
	}
	began := time.Now()
	var wg sync.WaitGroup
	for _, s := range r.plan.Steps {
		mine := fork(rng)
		r.pause(time.Until(began.Add(s.At)))
		r.reap()
		f := faults[s.Fault]
		if f == nil {
			return fmt.Errorf("there is no fault %q", s.Fault)
		}
		n := r.victim(s)
		if n == nil && s.Victim != "" {
			r.logf("nobody to strike: %s", s)
			continue
		}
		wg.Go(func() { r.record(s, n, func() { f(r, s, n, mine) }) })
	}
	r.pause(time.Until(began.Add(r.plan.Window)))
	r.pause(200 * time.Millisecond)
	r.heal()
	wg.Wait()
	return nil
}

// reap ends brokers that say that they cannot go on, as their supervisor would.
func (r *run) reap() {
	for _, n := range r.c.Members() {
		b := n.Broker()
		if b == nil {
			continue
		}
		select {
		case err := <-b.Failed():
			r.logf("broker %d ends itself: %v", n.ID, err)
			n.Kill(false)
		default:
		}
	}
}

func (r *run) healAll() error {
	r.work.calm.Store(true)
	r.c.Net.Heal()
	for _, n := range r.c.Members() {
		n.Disk().Heal()
	}
	for end := time.Now().Add(readyWithin); ; {
		r.reap()
		r.startAll(r.c.Members()...)
		err := r.ready()
		if err == nil || time.Now().After(end) {
			return err
		}
	}
}

func (r *run) ready() error {
	for _, n := range r.c.Members() {
		if err := n.Await(10 * time.Second); err != nil {
			return err
		}
	}
	return nil
}

// eventually asks again and again until f has no error.
func (r *run) eventually(within time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	var previous error
	for {
		err := f(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil && previous != nil { // the deadline has interrupted this attempt, so its error says little
			err = fmt.Errorf("%w; the last attempt: %w", previous, err)
		}
		previous = err
		r.reap()
		r.startAll(r.c.Members()...)
		if sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("not within %s: %w", within, err)
		}
	}
}

// served waits until every partition has acknowledged something.
func (r *run) served() error {
	since := r.rec.Now()
	return r.eventually(servedWithin, func(context.Context) error {
		r.work.mu.Lock()
		defer r.work.mu.Unlock()
		for _, p := range r.work.known() {
			if r.work.acked[p] <= since && (p.Topic != condTopic || r.plan.Absent&appendWork == 0) {
				return fmt.Errorf("%s was not written to since %s", p, r.work.acked[p])
			}
		}
		return nil
	})
}

// healthy waits until the cluster says that it is.
func (r *run) healthy() error {
	return r.eventually(healthyWithin, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		s, err := r.work.client.Admin().Status(ctx)
		if err != nil {
			return err
		}
		for _, p := range s.Problems {
			return fmt.Errorf("%s: %s", p.TopicPartition, p.Problem)
		}
		for _, b := range s.Brokers {
			if b.State == client.BrokerDraining || b.State == client.BrokerDrained {
				_ = r.work.client.Admin().Recommission(ctx, b.ID)
			}
			if b.State != client.BrokerAlive {
				return fmt.Errorf("broker %d is %s", b.ID, b.State)
			}
		}
		for _, n := range r.c.Members() {
			if b := n.Up(); b != nil {
				if err := b.CaughtUp(); err != nil {
					return fmt.Errorf("broker %d is not ready in a healthy cluster: %w", b.ID(), err)
				}
			}
		}
		return nil
	})
}

// scrubbed gives background scrubs the time to find what was damaged while nobody read it.
func (r *run) scrubbed() error {
	if !slices.ContainsFunc(r.plan.Steps, func(s Step) bool { return s.Victim != "" && damages[s.Fault] }) {
		return nil
	}
	_ = sleep(context.Background(), 3*scrubEvery)
	return r.healthy()
}

func (r *run) ends(ctx context.Context) (map[client.TopicPartition]int64, error) {
	positions := map[client.TopicPartition]client.Position{}
	for _, tp := range partitions() {
		positions[tp] = client.Latest()
	}
	ends := map[client.TopicPartition]int64{}
	for tp, at := range r.work.client.Admin().ListOffsets(ctx, positions) {
		if at.Err != nil {
			return nil, fmt.Errorf("end of %s: %w", tp, at.Err)
		}
		ends[tp] = at.Offset
	}
	return ends, nil
}

// caughtUp waits until the group has committed what is there now, all inputs are copied, and no message is left in the
// queue.
func (r *run) caughtUp() error {
	var ends map[client.TopicPartition]int64
	err := r.eventually(servedWithin, func(ctx context.Context) (err error) { ends, err = r.ends(ctx); return err })
	if err == nil && r.plan.Copies {
		err = r.eventually(groupWithin, r.work.copying.Done)
	}
	if err == nil && r.plan.Jobs {
		err = r.eventually(groupWithin, r.work.working.Done)
	}
	if err != nil || r.plan.Absent&groupWork != 0 {
		return err
	}
	return r.eventually(groupWithin, func(ctx context.Context) error { return r.work.behind(ctx, ends) })
}

// same ends the workload, and waits until all replicas of each partition have the same records.
func (r *run) same() error {
	if err := r.work.stop(); err != nil {
		return err
	}
	all := partitions()
	if r.plan.Copies {
		all = append(all, copying.Partitions()...)
	}
	if r.plan.Jobs {
		all = append(all, working.Partitions()...)
	}
	for _, k := range r.kept {
		all = append(all, client.TopicPartition{Topic: k.topic})
	}
	for _, s := range r.shaped {
		all = append(all, client.TopicPartition{Topic: s.topic})
	}
	all = append(all, r.publishedPartitions()...)
	if r.plan.FanOut {
		all = append(all, client.TopicPartition{Topic: fanTopic})
	}
	if r.plan.Retries {
		all = append(all, client.TopicPartition{Topic: retriedTopic})
	}
	if r.feed != nil {
		for p := range int32(feedPartitions) {
			all = append(all, client.TopicPartition{Topic: feedTopic, Partition: p})
		}
	}
	return r.eventually(healthyWithin, func(context.Context) error {
		for _, tp := range all {
			if err := r.sameReplicas(api.TopicPartition{Topic: tp.Topic, Partition: tp.Partition}); err != nil {
				return err
			}
		}
		return nil
	})
}

func (r *run) sameReplicas(tp api.TopicPartition) error {
	leader := r.node(r.leader(tp.Topic, tp.Partition))
	if leader == nil || leader.Up() == nil {
		return fmt.Errorf("%v has no leader", tp)
	}
	want, ok := leader.Up().LocalReplica(tp)
	if !ok || !want.Ready {
		return fmt.Errorf("%v: broker %d does not lead it yet", tp, leader.ID)
	}
	replicas := leader.Up().Metadata([]string{tp.Topic}).Topics[0].Partitions[tp.Partition].Replicas
	for _, id := range replicas {
		b := r.node(id).Up()
		if b == nil {
			return fmt.Errorf("broker %d is down", id)
		}
		got, ok := b.LocalReplica(tp)
		if !ok || got.HighWatermark != want.HighWatermark || got.LogStart != want.LogStart {
			return fmt.Errorf("%v on broker %d: %d to %d, where the leader has %d to %d", tp, id, got.LogStart,
				got.HighWatermark, want.LogStart, want.HighWatermark)
		}
		if got.Digest != want.Digest {
			return fmt.Errorf("%v on broker %d: it has digest %x at %d, and the leader %x", tp, id, got.Digest,
				got.HighWatermark, want.Digest)
		}
	}
	return nil
}

// finish reads everything back, stops all brokers and reads their files.
func (r *run) finish() {
	r.logf("-- reading back")
	_ = r.work.stop()
	r.mirrors.stop()
	if len(r.problems) == 0 {
		if err := r.readBack(); err != nil {
			r.problem("reading back: %v", err)
		}
	}
	r.work.close()
	var wg sync.WaitGroup
	for _, n := range r.c.Members() {
		wg.Go(func() {
			if err := n.Stop(stopWithin); err != nil {
				r.problem("stopping broker %d: %v", n.ID, err)
			}
		})
	}
	wg.Wait()
	r.awaitEndings()
	if len(r.problems) > 0 {
		return
	}
	if err := errors.Join(r.explained(), r.checkObjects()); err != nil {
		r.problem("%v", err)
	}
	for _, n := range r.c.Members() {
		if err := r.files(n); err != nil {
			r.problem("files of broker %d: %v", n.ID, err)
		}
	}
}

// explained returns an error if a replica was given up as damaged on a broker whose disk no fault has struck.
func (r *run) explained() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.c.Members() {
		for serverID, reason := range n.Disk().quarantined() {
			if broker, _, _, _ := metadata.ParseServerID(serverID); !r.harmed[broker] {
				return fmt.Errorf("the replica %s was given up, and nothing has damaged it: %s", serverID, reason)
			}
		}
	}
	return nil
}

// awaitEndings waits until the brokers that were killed have ended, too.
func (r *run) awaitEndings() {
	done := make(chan struct{})
	go func() {
		r.c.endings.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(neverWithin):
		r.problem("a broker that was killed has not ended in %s", neverWithin)
	}
}

func (r *run) readBack() error {
	ctx, cancel := context.WithTimeout(context.Background(), readWithin)
	defer cancel()
	c, err := r.work.newClient()
	if err != nil {
		return err
	}
	for _, p := range r.work.known() {
		final, err := r.readNow(ctx, c, p)
		if err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		r.rec.Final(final)
	}
	if r.plan.Jobs {
		if err := r.readJobs(ctx, c); err != nil {
			return fmt.Errorf("%s: %w", working.Jobs, err)
		}
	}
	if r.plan.Table {
		if err := r.readTable(ctx, c); err != nil {
			return fmt.Errorf("%s: %w", tableTopic, err)
		}
	}
	for _, k := range r.kept {
		if err := r.readKept(ctx, c, k); err != nil {
			return fmt.Errorf("%s: %w", k.topic, err)
		}
	}
	for _, s := range r.shaped {
		if err := r.readShaped(ctx, c, s); err != nil {
			return fmt.Errorf("%s: %w", s.topic, err)
		}
	}
	if r.plan.Copies {
		return r.readCopies(c)
	}
	return nil
}

// readNow reads a partition from its beginning to what is its end at the moment.
func (r *run) readNow(ctx context.Context, c *client.Client, p history.Partition) (final history.Final, err error) {
	tp := client.TopicPartition{Topic: p.Topic, Partition: p.ID}
	k, err := c.NewConsumer()
	if err != nil {
		return final, err
	}
	defer func() { _ = k.Close() }()
	listed := func(at client.Position) (int64, error) {
		o := c.Admin().ListOffsets(ctx, map[client.TopicPartition]client.Position{tp: at})[tp]
		return o.Offset, o.Err
	}
	end, err := listed(client.Latest())
	if err != nil {
		return final, err
	}
	start, err := listed(client.Earliest())
	if err != nil {
		return final, err
	}
	if err := k.Assign(client.Assignment{Topic: tp.Topic, Partition: tp.Partition,
		Start: client.AtOffset(start)}); err != nil {
		return final, err
	}
	final = history.Final{Partition: p, LogStart: start}
	for next := start; next < end; {
		records, err := k.Poll(ctx)
		if err != nil {
			return final, err
		}
		for _, rec := range records {
			final.Records = append(final.Records, history.Read{Offset: rec.Offset, Value: string(rec.Value)})
			next = rec.Offset + 1
		}
	}
	return final, nil
}

func (r *run) result() Result {
	h := r.rec.History()
	out := Result{
		Name: r.plan.Name, Seed: r.plan.Seed, Faults: len(h.Faults), Trouble: maps.Clone(r.work.trouble),
		Timeline: slices.Clone(r.timeline), Stalls: stall.Report(), Checked: maps.Clone(r.checks), Waits: maps.Clone(r.waits),
		VirtualMs: r.rec.Now().Milliseconds(), Problems: slices.Clone(r.problems), Echoes: r.c.Net.echoes,
		Outcome: r.outcome,
	}
	if len(out.Problems) > 0 {
		// After a problem nothing was read back, so the checker would report losses that are none. The problem alone is
		// a failure.
		out.Verdict = "FAIL"
		return out
	}
	opts := checker.Options{MinAcks: minAcks, MinDuring: minDuring, StableWithin: stableWithin}
	if r.plan.Sick { // the load is light, and stands still during a fault that leaves no majority
		opts.MinAcks, opts.MinDuring = minAcks/10, 1
	}
	if r.plan.Copies {
		opts.MinCommitted = minCommitted
	}
	if r.plan.Jobs {
		opts.MinSettled = minSettled
	}
	judged := checker.Check(h, opts)
	out.Counts, out.Verdict = judged.Counts, judged.Verdict()
	for _, a := range judged.Anomalies {
		out.Problems = append(out.Problems, a.String())
	}
	if judged.Invalid != "" {
		out.Problems = append(out.Problems, judged.Invalid)
	}
	for _, what := range r.plan.MustCheck {
		if out.Verdict == "ok" && out.Checked[what] == 0 {
			out.Verdict, out.Problems = "INVALID", append(out.Problems, "the run has checked no "+what)
		}
	}
	return out
}
