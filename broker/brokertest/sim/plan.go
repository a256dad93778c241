package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/scripts/chaos/working"
)

// Plan is what happens in a run: what the cluster is like, and the schedule of its faults. A seed decides all of it.
type Plan struct {
	Name     string
	Seed     uint64
	Founders int
	// Replicas is the replication factor of the topics that every run has; 0 means 3.
	Replicas int32
	// Pace is the pause of a producer between two records.
	Pace time.Duration
	// SyncMs are the shortest and the longest time that a sync takes on every disk, in ms; 0, 0: less than 1 ms.
	SyncMs [2]int
	Steps  []Step
	// Window is how long faults are brought about.
	Window time.Duration
	// Operated: the steps are an operator's, and faults between them. They come one after the other, without a time of
	// their own and without a window.
	Operated bool
	// Sick: the steps are lasting faults, one after the other, during which clients must make progress. See sick.go.
	Sick bool
	// Pair, unless it is nil, has the first of those faults observed for a comparison. See pair.go.
	Pair *Pair
	// FewProbers leaves only the probers of AMQP and MQTT. It saves CPU time where waits have no limit.
	FewProbers bool
	// ClientIDs adds STOMP probers that reconnect under their client IDs.
	ClientIDs bool
	// Owners adds clients that compete for what is exclusive. See owners.go. OwnedWithin, unless it is 0, is the time
	// from the beginning of the fault in which all of it must have a new owner.
	Owners      bool
	OwnedWithin time.Duration
	// Absent are the clients that do nothing in this run. Fewer clients cost less. They also uncover bugs that the work
	// of the absent ones would hide.
	Absent Work
	// Copies: transactions copy a topic. Careless: those who read the copies do not ask for committed records, and the
	// checker has to notice.
	Copies, Careless bool
	// Jobs: workers receive the messages of a queue.
	Jobs  bool
	Queue working.Kind
	Extra working.Extra
	// Table: transactions overwrite the keys of a compacted topic.
	Table bool
	// Retention: topics lose their oldest segments by age and by size, and so does the queue, if there is one.
	Retention bool
	// Tiering: all topics are tiered, and the object store fails. It needs topics without compaction.
	Tiering bool
	// Shapes adds topics with unusual records and settings.
	Shapes Shapes
	// Subscriptions adds a queue whose subscriptions are purged, moved and dropped.
	Subscriptions bool
	// Tenants creates, fills and deletes a tenant again and again.
	Tenants bool
	// Backlogs adds topics that are deleted and then drained.
	Backlogs bool
	// Unsettled adds a queue that loses its settled records behind unsettled ones.
	Unsettled bool
	// Consumers adds connections that publish with confirms, and registered consumers.
	Consumers bool
	// Commits adds transacted sessions that move messages between queues.
	Commits bool
	// OffsetsTopic adds a reader that follows __consumer_offsets.
	OffsetsTopic bool
	// Retries adds a queue with the retry rules of SQS and Pub/Sub.
	Retries bool
	// FanOut adds a queue with filtered subscriptions.
	FanOut bool
	// Balance adds skewed traffic, and balances by load within seconds.
	Balance bool
	// Routing adds bindings and exclusive queues.
	Routing bool
	// Pulsar adds Shared, Failover and Key_Shared subscriptions.
	Pulsar bool
	// Relay adds Pulsar transactions that acknowledge and send.
	Relay bool
	// MQTT adds devices with sessions, wills, retained messages and a shared subscription.
	MQTT bool
	// Schemas adds registrations and deletions of schemas.
	Schemas bool
	// Streams adds a stream whose shards are split and merged.
	Streams bool
	// StreamsGroup adds the members of a streams group (KIP-1071).
	StreamsGroup bool
	// Iceberg adds a topic with an Iceberg table, and an object store that fails. OrphanAge is Seams.TableOrphanAge.
	// Upserts makes that table hold one row per key.
	Iceberg, Upserts bool
	OrphanAge        time.Duration
	// Growth adds a topic that gains partitions automatically.
	Growth bool
	// Resuming adds Kafka producers that their partition does not know.
	Resuming bool
	// Keys, if set, is the cleanup.policy of a topic with reads and conditional appends by key.
	Keys string
	// Publishing adds ordered publishes through an exchange, length limits and dead-letter cycles.
	Publishing bool
	// Backups takes backups during the faults, and restores them afterwards. It needs Copies.
	Backups bool
	// Mirrors has a second cluster mirror some topics. It needs Copies and Table.
	Mirrors bool
	// Promotions has an operator promote the mirrors of a second cluster, and switch over to it and back.
	Promotions bool
	// Pressure leaves one broker short of memory for queues and producers, so that it throttles the other leaders.
	Pressure bool
	// Newcomers connects a new client to each broker while it starts.
	Newcomers bool
	// Loss, unless it is nil, replaces the workload and the faults by the loss of a quorum and its recovery.
	Loss *Loss
	// OrdinaryDay replaces the workload and the faults by an operator's routine work, during which no broker may warn.
	OrdinaryDay bool
	// MustCheck are the keys of Result.Checked without which the run is invalid.
	MustCheck []string
	// RoughStart: the founders are killed while they start for the first time.
	RoughStart bool
	// Flush is the topics' setting of that name; empty: its default. With "os" acknowledged records may be lost, and
	// the checker has to notice.
	Flush string
}

// Work is kinds of clients, as bits. Steady producers and the reader of all partitions always work.
type Work uint

const (
	keyedWork Work = 1 << iota
	appendWork
	trimWork
	probeWork
	groupWork
	allWork = 1<<iota - 1
)

func (w Work) String() string {
	var names []string
	for i, name := range []string{"keyed", "append", "trim", "probe", "group"} {
		if w&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// Step is one fault, or one demand of an operator.
type Step struct {
	At     time.Duration // since the faults began
	For    time.Duration // how long it lasts
	Fault  string
	Victim string // "1" to "9": a broker; "leader:0": the leader of events/0 at that time; "controller"; "coordinator"
	Amount int    // what it means depends on the fault
	What   string // what an operator asks for, where that needs words: operator.go
	Beside bool   // the operator goes on while the step lasts
	Then   *Step  // with Plan.Sick: a second fault, which begins at its At and ends with this one
}

func (s Step) String() string {
	text := fmt.Sprintf("%7.3f s %s", s.At.Seconds(), s.Fault)
	for _, about := range []string{s.Victim, s.What} {
		if about != "" {
			text += " " + about
		}
	}
	if s.Amount != 0 {
		text += fmt.Sprintf(" (%d)", s.Amount)
	}
	if s.For > 0 {
		text += fmt.Sprintf(" for %.3f s", s.For.Seconds())
	}
	if s.Then != nil {
		text += ", and from " + strings.TrimSpace(s.Then.String())
	}
	if s.Beside {
		text += ", and meanwhile"
	}
	return text
}

// startWithin is how long a broker may take to start: the constant of that name, which allows for peers that do not
// answer, and the time for which disks are slow or do not write.
func (p Plan) startWithin() time.Duration {
	within := startWithin
	for _, s := range p.Steps {
		switch s.Fault {
		case "stall-disk", "slow-disk", "slow-power", "majority-power", "freeze":
			within += s.For
		}
	}
	return within
}

// clockJumps reports whether a fault sets a broker's wall clock.
func (p Plan) clockJumps() bool {
	return slices.ContainsFunc(p.Steps, func(s Step) bool { return s.Fault == "clock" })
}

func (p Plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d, %d brokers, a record every %s, syncs of %d to %d ms\n", p.Seed, p.Founders, p.Pace,
		p.SyncMs[0], p.SyncMs[1])
	if p.Absent != 0 {
		fmt.Fprintf(&b, "clients that are absent: %s\n", p.Absent)
	}
	if p.Copies {
		fmt.Fprintln(&b, "with transactions")
	}
	if p.Jobs {
		fmt.Fprintln(&b, "with a queue")
	}
	if p.Extra != "" {
		fmt.Fprintln(&b, "with", p.Extra)
	}
	if p.Table {
		fmt.Fprintln(&b, "with a compacted topic")
	}
	if p.Retention {
		fmt.Fprintln(&b, "with retention")
	}
	if p.Shapes != "" {
		fmt.Fprintln(&b, "with", p.Shapes, "record shapes")
	}
	if p.OffsetsTopic {
		fmt.Fprintln(&b, "with a reader of the offsets topic")
	}
	if p.Commits {
		fmt.Fprintln(&b, "with transacted sessions")
	}
	if p.Consumers {
		fmt.Fprintln(&b, "with registered consumers")
	}
	if p.Publishing {
		fmt.Fprintln(&b, "with publishing")
	}
	if p.FanOut {
		fmt.Fprintln(&b, "with filtered subscriptions")
	}
	if p.Retries {
		fmt.Fprintln(&b, "with retry rules")
	}
	if p.Tiering {
		fmt.Fprintln(&b, "with tiered topics")
	}
	if p.Relay {
		fmt.Fprintln(&b, "with Pulsar transactions")
	}
	if p.Pulsar {
		fmt.Fprintln(&b, "with Pulsar")
	}
	if p.MQTT {
		fmt.Fprintln(&b, "with MQTT")
	}
	if p.Schemas {
		fmt.Fprintln(&b, "with schemas")
	}
	if p.StreamsGroup {
		fmt.Fprintln(&b, "with a streams group")
	}
	if p.Iceberg {
		fmt.Fprintln(&b, "with an Iceberg table")
	}
	if p.Upserts {
		fmt.Fprintln(&b, "with upserts")
	}
	if p.Resuming {
		fmt.Fprintln(&b, "with resuming producers")
	}
	if p.Growth {
		fmt.Fprintln(&b, "with partition growth")
	}
	if p.Keys != "" {
		fmt.Fprintln(&b, "with a key index and cleanup.policy", p.Keys)
	}
	if p.Streams {
		fmt.Fprintln(&b, "with a stream")
	}
	if p.Balance {
		fmt.Fprintln(&b, "with skewed traffic")
	}
	if p.Routing {
		fmt.Fprintln(&b, "with routing")
	}
	if p.Tenants {
		fmt.Fprintln(&b, "with tenants")
	}
	if p.Subscriptions {
		fmt.Fprintln(&b, "with subscriptions")
	}
	if p.Newcomers {
		fmt.Fprintln(&b, "with new clients")
	}
	if p.RoughStart {
		fmt.Fprintln(&b, "killed during the first start")
	}
	if p.Operated || p.Sick {
		fmt.Fprintln(&b, "one step after the other:")
	}
	for _, s := range p.Steps {
		fmt.Fprintln(&b, s)
	}
	return b.String()
}

// kind is a fault that a random plan may have.
type kind struct {
	name   string
	weight int
	// least and most it lasts.
	least, most time.Duration
	// victims are what its victim may be; "any": one of the brokers; empty: it strikes none in particular.
	victims []string
	amount  int // the largest
}

const second, milli = time.Second, time.Millisecond

var somebody = []string{"any", "leader", "leader", "controller", "coordinator"}

// kinds are the faults of random plans. All damage to what is stored strikes the same broker in a run: no system can
// keep records if every copy is damaged.
var kinds = []kind{
	{"power", 16, 50 * milli, 3 * second, somebody, 0},
	{"kill", 10, 50 * milli, 3 * second, somebody, 0},
	{"slow-power", 14, 300 * milli, 2 * second, []string{"leader", "leader", "any"}, 40},
	{"power-all", 8, 50 * milli, 2 * second, nil, 0},
	{"power-two", 6, 50 * milli, 2 * second, []string{"leader"}, 0},
	{"kill-all", 3, 50 * milli, 2 * second, nil, 0},
	{"restart", 8, 50 * milli, 1 * second, somebody, 0},
	{"rolling", 2, 100 * milli, 300 * milli, nil, 0},
	{"isolate", 10, 500 * milli, 6 * second, somebody, 0},
	{"isolate-peers", 8, 500 * milli, 6 * second, somebody, 0},
	{"mute", 5, 500 * milli, 5 * second, somebody, 0},
	{"deafen", 5, 500 * milli, 5 * second, somebody, 0},
	{"cut-link", 5, 500 * milli, 5 * second, somebody, 0},
	{"cut-one-way", 5, 500 * milli, 5 * second, somebody, 0},
	{"flap", 4, 1 * second, 4 * second, somebody, 0},
	{"lossy", 5, 1 * second, 5 * second, nil, 30},
	{"delay", 5, 1 * second, 5 * second, somebody, 300},
	{"reset", 6, 0, 0, somebody, 0},
	{"echo", 4, 1 * second, 6 * second, nil, 60},
	{"slow-disk", 6, 500 * milli, 4 * second, somebody, 60},
	{"stall-disk", 6, 200 * milli, 4 * second, somebody, 0},
	{"freeze", 6, 200 * milli, 5 * second, somebody, 0},
	{"fail-sync", 4, 500 * milli, 2 * second, somebody, 0},
	{"full-disk", 5, 500 * milli, 4 * second, somebody, 0},
	{"read-error", 2, 500 * milli, 2 * second, []string{"damaged"}, 0},
	{"flip", 5, 0, 0, []string{"damaged"}, 3},
	{"flip-down", 4, 100 * milli, 1 * second, []string{"damaged"}, 3},
	{"delete-down", 2, 100 * milli, 1 * second, []string{"damaged"}, 3},
	{"truncate-down", 2, 100 * milli, 1 * second, []string{"damaged"}, 3},
	{"wipe", 3, 100 * milli, 2 * second, []string{"damaged"}, 0},
	{"rot-votes", 3, 50 * milli, 1 * second, []string{"damaged"}, 0},
	{"rot-metadata", 2, 50 * milli, 1 * second, []string{"damaged"}, 0},
	{"kill-start", 8, 50 * milli, 1 * second, somebody, 120},
	{"clock", 4, 0, 0, somebody, 7200},
	{"create-topic", 3, 0, 0, nil, 3},
	{"grow-topic", 2, 0, 0, nil, 3},
	{"elect", 3, 0, 0, nil, 0},
	{"decommission", 2, 3 * second, 6 * second, []string{"any"}, 0},
}

// Random makes a plan out of a seed. Every fourth seed is an operator's. Of the others, three in four are small: they
// have a few faults close together, and only some of the clients. Every third seed has transactions, the one after it
// a queue, and the next one a compacted topic. Seeds that end in 75 to 99 have retention, unless a clock jumps: the
// checks of retention tell a record's age by one clock. A third of the queues gets duplicates, and another third is
// purged. One seed in five has drawn record shapes, one has subscriptions, and one has new clients.
// One in ten has routing, one in eleven has schemas, one in 13 has MQTT, and one in seven has publishing.
// One in 17 has Pulsar subscriptions, and one in 17 has a stream. One in 17 has partition growth.
// One in 17 has Pulsar transactions. One in 43 has an Iceberg table, half of them with upserts.
// One in eight ends with a power failure that only a majority of disks can survive.
// One in 47 has lasting faults instead of all that, and takes several times as long as the others.
func Random(seed uint64) Plan {
	if seed%47 == 46 {
		return randomSickPlan(seed)
	}
	p := random(seed)
	p.Copies, p.Jobs, p.Table = seed%3 == 0, seed%3 == 1, seed%3 == 2
	p.Extra = map[uint64]working.Extra{4: working.Duplicates, 7: working.Purges}[seed%9]
	if seed%100 >= 75 && !p.clockJumps() {
		p.Retention = true
		moved := strings.NewReplacer("events/0", "aged/0", "events/1", "sized/0", "trimmed/0", "aged-table/0")
		for i, s := range p.Steps {
			p.Steps[i].What = moved.Replace(s.What)
		}
	}
	p.Routing = seed%10 == 4
	p.FanOut = seed%19 == 18
	p.Pulsar = seed%17 == 15
	p.Relay = seed%17 == 14
	p.MQTT = seed%13 == 12
	p.Schemas = seed%11 == 10
	p.Consumers = seed%20 == 9 || seed%40 == 20
	p.Commits = seed%20 == 19 || seed%40 == 20
	p.Streams = seed%17 == 16
	p.Growth = seed%17 == 13
	p.Resuming = seed%17 == 12
	p.Keys = map[uint64]string{17: "delete", 18: "compact"}[seed%19]
	p.Publishing = seed%7 == 5
	p.Iceberg, p.Upserts = seed%43 == 42, seed%86 == 85
	if seed%8 == 3 {
		p.addMajorityPower(rand.New(rand.NewPCG(seed, 6)))
	}
	switch seed % 5 {
	case 1:
		p.Shapes = DrawnShapes
	case 2:
		p.Subscriptions = true
	case 3:
		p.addNewcomers(rand.New(rand.NewPCG(seed, 5)))
	}
	return p
}

// addNewcomers adds new clients, a change of the metadata, and a later start of one broker without the others.
func (p *Plan) addNewcomers(rng *rand.Rand) {
	p.Newcomers = true
	grow := Step{Fault: "grow-keys", Amount: 1 + rng.IntN(3)}
	lone := Step{Fault: "lone-start", Victim: fmt.Sprint(1 + rng.IntN(p.Founders)), For: 300 * milli}
	if p.Operated {
		p.Steps = append([]Step{grow, lone, {Fault: "check"}}, p.Steps...)
		return
	}
	grow.At = time.Duration(rng.Int64N(int64(p.Window / 2)))
	lone.At = grow.At + time.Duration(rng.Int64N(int64(p.Window/2)))
	p.Steps = append(p.Steps, grow, lone)
	slices.SortStableFunc(p.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
}

func random(seed uint64) Plan {
	rng := rand.New(rand.NewPCG(seed, 0x5eed))
	if seed%4 == 0 {
		return operated(seed, rng)
	}
	p := Plan{Seed: seed, Founders: 3, RoughStart: rng.IntN(5) == 0}
	steps, longest := 2+rng.IntN(4), 2*second
	if rng.IntN(4) > 0 {
		p.Window = 1500*milli + time.Duration(rng.IntN(1500))*milli
		p.Pace = []time.Duration{12 * milli, 18 * milli, 25 * milli}[rng.IntN(3)]
		p.Absent = Work(rng.IntN(allWork + 1))
	} else {
		steps, longest = 3+rng.IntN(7), 6*second
		p.Window = 3*second + time.Duration(rng.IntN(5))*second
		p.Pace = []time.Duration{8 * milli, 20 * milli, 40 * milli}[rng.IntN(3)]
		if rng.IntN(2) == 0 {
			p.Founders = 4 + rng.IntN(2)
		}
	}
	if rng.IntN(2) == 0 {
		p.SyncMs = [2]int{1, 3 + rng.IntN(12)}
	}
	damaged := fmt.Sprint(1 + rng.IntN(p.Founders))
	for len(p.Steps) < steps {
		s := randomStep(rng, p, damaged, longest)
		if len(p.Steps) == 0 { // enough writes have to fall into a fault
			if s.For == 0 {
				continue
			}
			s.For = max(s.For, 300*milli)
			s.At = min(s.At, p.Window-s.For)
		}
		p.Steps = append(p.Steps, s)
	}
	slices.SortStableFunc(p.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	return p
}

func randomStep(rng *rand.Rand, p Plan, damaged string, longest time.Duration) Step {
	k := choose(rng, kinds)
	at := time.Duration(rng.Int64N(int64(p.Window)))
	s := k.step(rng, p.Founders, damaged, longest)
	s.At = at
	return s
}

// choose takes one of some kinds, by their weights.
func choose(rng *rand.Rand, kinds []kind) (k kind) {
	total := 0
	for _, k := range kinds {
		total += k.weight
	}
	at := rng.IntN(total)
	for _, k = range kinds {
		if at -= k.weight; at < 0 {
			break
		}
	}
	return k
}

// step draws all of a step but its time.
func (k kind) step(rng *rand.Rand, brokers int, damaged string, longest time.Duration) Step {
	s := Step{Fault: k.name, For: k.least}
	if most := min(k.most, longest); most > k.least {
		// The product of two random numbers makes short faults more frequent than long ones.
		s.For += time.Duration(float64(most-k.least) * rng.Float64() * rng.Float64())
	}
	if k.amount > 0 {
		s.Amount = 1 + rng.IntN(k.amount)
	}
	if len(k.victims) > 0 {
		s.Victim = k.victims[rng.IntN(len(k.victims))]
	}
	switch s.Victim {
	case "any":
		s.Victim = fmt.Sprint(1 + rng.IntN(brokers))
	case "leader":
		s.Victim = fmt.Sprintf("leader:%d", rng.IntN(eventsPartitions))
	case "damaged":
		s.Victim = damaged
	}
	return s
}
