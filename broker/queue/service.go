// Package queue gives out the messages of a partition one by one, each to one worker at a time.
//
// Its state is part of the state machine of the partition that holds the messages (Machine), so it is on a quorum's
// disks, and there is nothing to hand over when another broker leads. A Service is what runs on the leader.
// docs/internals/queues.md says how a message passes through, and desk.go begins with the design of the dispatcher:
// its problem, invariants and goroutines.
package queue

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/wallclock"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/filter"
	"github.com/flotilla-log/flotilla/raftlog"
)

// Service gives out the messages of one partition while this broker leads it. It is the partition's service.Service.
// Its methods may be called from many goroutines. Nobody has to use it: until then it costs next to nothing.
type Service struct {
	*service.Leadership[term]
	cfg    Config
	joined *joined // nil without a companion
	gate   moves.Gate

	received atomic.Int64 // when a receive last released dead letters, Unix ms; see received.go
}

// Config is what a Service is made with. All is required, except Changes, Account, Inflow and PolicyCurrent.
type Config struct {
	Partition service.Partition
	Machine   *Machine
	// Records reads the partition; nil while it is not open.
	Records func() Records
	// Settings are those of a group as they are now.
	Settings func(group string) Settings
	// Changes returns the groups whose settings may have changed since its last call, or all. It is called by one
	// goroutine at a time. Without it, the leader visits all groups each second, and Settings.FanOut has no effect.
	Changes func() (groups []string, all bool)
	// Sync brings the settings up to date with the cluster; false: that was not possible.
	Sync func(context.Context) bool
	// Bury appends to a topic what workers could not do. It returns an error or nil for each message: see ErrUnfit.
	Bury func(ctx context.Context, topic string, dead []Dead) []error
	// GiveBack returns messages that no worker got, whichever broker leads by now. It does not wait for that. If it
	// fails, their locks end by themselves.
	GiveBack func(group string, messages []Message)
	// Guard watches time.Now, for the whole broker.
	Guard  *wallclock.Guard
	Logger hclog.Logger
	// Account is charged for the state of the partition. Whoever has opened it closes it. nil: there is no memory limit.
	Account *Account
	// Inflow tells Rates what producers have added to the partition.
	Inflow func() rate.Readings
	// PolicyCurrent returns false if a group may have a Policy that Settings lacks so far. It must not block.
	PolicyCurrent func(group string) bool
}

// Records is what a Service needs of the partition's log. *partition.Replica implements it.
type Records interface {
	Read(ctx context.Context, req partition.ReadRequest) (partition.ReadResult, error)
	Offsets() record.Offsets
	Watch(from record.Offset, i record.Isolation, ch chan<- struct{}) (cancel func())
	Command(raftlog.Index) ([]byte, error)
}

var _ Records = (*partition.Replica)(nil)

// Settings are a queue's settings.
type Settings struct {
	Queue      bool          // the topic is a queue: its own group is there before the first worker comes
	Only       []string      // groups that take the place of the queue's own, which then needs no messages
	Lock       time.Duration // of a message that is given out, if the worker does not say
	Delay      time.Duration // before the first delivery, of messages that do not say when they are due
	Order      bool          // messages with the same key are given out in order
	FIFO       bool          // with Order: keys take turns as the groups of a FIFO queue of SQS do
	Fair       bool          // without Order and Priorities: keys share the workers, as in the fair queues of SQS
	Dedup      time.Duration // within so long, only one message with the same ID is given out; 0: all are
	Priorities bool          // messages with a higher priority go first; not with Order, Dedup or Delay
	Expire     time.Duration // after so long nobody needs a message; 0: unless it says so itself, it does not expire
	Drop       bool          // messages that are older than Expire end without a dead letter
	Deliveries int           // after so many, a message ends as if it were rejected; 0: any number
	Backoff    time.Duration // before the second delivery of a message that failed; it doubles with each
	BackoffMax time.Duration
	KeysOnly   bool          // not all brokers know of expiry, priorities and pages yet: there are none
	NoRules    bool          // not all brokers know of Take.Rule yet
	NoStock    bool          // not all brokers apply a Take that travels with a batch yet
	NoKeyPages bool          // not all brokers know of PageOut.Key yet
	DeadLetter string        // a topic for messages that are rejected; empty: they stay in the log only
	Saved      time.Time     // the group is a saved position, and ends then: nobody receives from it; zero: it is none
	OpenMax    int           // how many messages may be open; 0: openMax, or orderedMax
	HoldMore   bool          // more may be open under pinned locks: see held.go
	Filter     filter.Filter // only messages that match are given out; the others end when the group passes them

	AsQueue       bool // the group is a subscription that clients use as a queue: it may have pinned locks and a policy
	DeadOnReceive bool // after its last delivery a message stays until the next receive; only for the queue's own group
	LapseBackoff  bool // Backoff also follows an expired lock
	SentDelay     bool // a message's api.DelayHeader overrides Delay
	FanOut        bool // the cluster has feature.FanOut
	TTLHistory    bool // the cluster has feature.QueuePolicies
	SkippedPages  bool // the cluster has feature.SelectorBacklogs
	Runs          bool // the cluster has feature.QueueRuns
	Paused        bool // no message is delivered: see paused.go

	// ExpiryStopsAt is the time of the backup, Unix ms, while expiry is paused after a restore. Otherwise it is 0.
	ExpiryStopsAt int64

	policy      *Policy       // see With
	ttls        *ttlHistory   // the leader's, if there is a policy
	demandSince int64         // demand.since, if there is a policy
	demandFrom  record.Offset // demand.from

	demandSelective bool // demand.selective

	received int64     // see Service.received
	pressure Pressure  // of the tenant
	believed time.Time // when the Service asked for these settings, by a clock that does not jump ahead
}

// skewMax is how far the log's time may be ahead of the leader's before messages do not expire by it.
const skewMax = time.Minute

// expiryTime is the time by which messages expire, Unix ms. Usually that is now, as Machine.view tells it. But now is
// far ahead if this broker's clock has jumped, or an earlier leader's: then even new messages would expire.
func (s *Settings) expiryTime(now int64) int64 {
	if s.ExpiryStopsAt > 0 {
		now = min(now, s.ExpiryStopsAt)
	}
	return s.believedTime(now)
}

func (s *Settings) believedTime(now int64) int64 {
	if believed := s.believed.UnixMilli(); !s.believed.IsZero() && now-believed > skewMax.Milliseconds() {
		return believed
	}
	return now
}

// backoff is how long a message waits that was given out count times and failed.
func (s *Settings) backoff(count uint32) time.Duration {
	d := s.Backoff
	for ; count > 1 && d < s.BackoffMax; count-- {
		d *= 2
	}
	return min(d, s.BackoffMax)
}

// after is the time of a record, which may be any number, and so long. It is never negative.
func after(r *record.Record, d time.Duration) int64 {
	return later(max(r.Timestamp, 0), d.Milliseconds())
}

// due is when a message may be given out for the first time, Unix ms.
func (s *Settings) due(r *record.Record) int64 {
	delay := s.delay(r)
	if at, ok := r.DueAt(); ok || delay == 0 {
		return at
	}
	return after(r, delay)
}

// ends says that messages may end by settings that were altered since.
func (s *Settings) ends() bool {
	return !s.Filter.All() || s.Dedup > 0 || s.Expire > 0 || s.policy.expires()
}

// facts are what to remember of a message.
func (s *Settings) facts(r *record.Record) (f facts) {
	if s.Order {
		f.key = keyOf(r)
	}
	if s.KeysOnly {
		return f
	}
	if s.Priorities {
		f.priority = r.PriorityOf()
	}
	f.expires, _ = r.ExpiresAt()
	if at := after(r, s.Expire); s.Expire > 0 && (f.expires == 0 || at < f.expires) {
		f.expires = at
	}
	if ttl := s.ttl(r.Offset); ttl != noTTL {
		at := later(max(r.Timestamp, s.due(r), 1), ttl)
		f.expires = min(cmp.Or(f.expires, at), at)
	}
	if s.policy.schedules() {
		f.expires = max(s.due(r), 1)
	}
	if s.policy != nil && f.expires > 0 && f.expires == s.due(r) {
		f.expires = later(f.expires, 1) // so that awaitsOpen can tell a TTL of 0 from an expiry before the due time
	}
	return f
}

// drops says that a message that has expired gets no dead letter.
func (s *Settings) drops(r *record.Record, now int64) bool {
	return !s.buries() || s.Drop && after(r, s.Expire) <= s.expiryTime(now)
}

// dead says that a message is not given out again: it was given out too often, or has expired.
func (s *Settings) dead(m *message, now int64) bool { return s.exhausted(m) || s.expired(m, now) }

func (s *Settings) expired(m *message, now int64) bool {
	return !s.awaitsOpen(m) && m.expired(s.expiryTime(now))
}

// exhausted says that a message has had its last delivery. Under a policy's limit, that delivery leaves an expired
// lock (see proposeSettle). A message without a lock was released under a higher limit, and is delivered once more.
func (s *Settings) exhausted(m *message) bool {
	if s.policy.limitsDeliveries() && !m.locked {
		return false
	}
	return s.Deliveries > 0 && m.deliveries() >= uint32(s.Deliveries)
}

// Dead is a message that goes to the dead-letter topic, and why.
type Dead struct {
	Record record.Record
	Group  string // whose workers could not do it
	Reason string
	Count  uint32 // how often it was given out
	First  time.Time
}

// Message is a message that a worker has, or may have.
type Message struct {
	record.Record
	Given
	Locked bool
	Worker string // who has it, if this leader has given it out
}

// New returns a service that does not lead yet: all calls fail with CodeNotCoordinator.
func New(cfg Config) *Service {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	s := &Service{cfg: cfg}
	s.cfg.Settings = func(group string) Settings {
		settings := cfg.Settings(group)
		settings.believed, _ = cfg.Guard.Believe(time.Now(), time.Now())
		settings.FanOut = settings.FanOut && cfg.Changes != nil
		settings.received = s.received.Load()
		settings.pressure = cfg.Account.Pressure()
		if settings.policy != nil {
			cfg.Machine.leader.Load().addPolicyState(group, &settings)
		}
		return settings
	}
	cfg.Machine.only = func() []string { return cfg.Settings("").Only }
	cfg.Machine.account = cfg.Account
	cfg.Machine.recharge()
	s.Leadership = service.NewLeadership(cfg.Partition, s.begin)
	return s
}

// Machine implements service.Service.
func (s *Service) Machine() service.Machine {
	if s.joined != nil {
		return s.joined
	}
	return s.cfg.Machine
}

// DefaultLock is how long a worker of a group has a message if it does not say for how long it needs it.
func (s *Service) DefaultLock(name string) time.Duration { return s.cfg.Settings(name).Lock }

// TopicsChanged implements service.Service. The topic may be a queue now, or its messages may expire.
func (s *Service) TopicsChanged() {
	if t := s.cfg.Machine.leader.Load(); t != nil { // also while the term is beginning
		t.trackTTL(false)
	}
	if t, err := s.lead(); err == nil {
		t.tend()
		wake.Up(t.news)
		wake.Up(t.own.policyNews)
	}
}

// lead returns the running term.
func (s *Service) lead() (*term, error) {
	t, err := s.Current()
	if err != nil {
		return nil, err
	}
	if err := s.cfg.Machine.err(); err != nil {
		return nil, api.Errorf(api.CodeCoordinatorNotAvailable, "%s: %w", s.cfg.Partition.Name(), err)
	}
	return t, nil
}

// TakeRequest asks for messages.
type TakeRequest struct {
	Group    string
	Max      int
	MaxBytes int // of keys, values and headers
	Bound    Bound
	Lock     time.Duration // 0: as the queue's settings say
	Worker   string        // who gets the messages, for Browse
	OneOfKey bool          // not several with the same key together, in a queue with an order
	Purge    bool          // the caller discards the messages, so Settings.Paused does not apply
	// LastAlone asks for a message by itself if it has only one delivery left.
	LastAlone bool

	picker Picker // see Select
	search uint64 // identifies the call of Select
}

// Bound says how strictly TakeRequest.MaxBytes holds.
type Bound uint8

const (
	// Loose gives messages until there are MaxBytes. The last one may go beyond that.
	Loose Bound = iota
	// FitAfterFirst is like Fit, but gives the first message whatever its size.
	FitAfterFirst
	// Fit stops before a message that does not fit. Messages count with their FramedSize.
	Fit
)

// FramedSize is the most bytes that a record takes in an answer to a Kafka client. At worst the record has a batch, a
// partition and a topic to itself.
func FramedSize(r *record.Record) int {
	const frameBytes, headerFrameBytes = 192, 10
	return sizeOf(r) + frameBytes + headerFrameBytes*len(r.Headers)
}

// Take gives out what there is, without waiting for more. When it returns, the locks are on a quorum's disks. If ctx
// ends before that, the messages that were locked for the caller are given back to the queue.
func (s *Service) Take(ctx context.Context, req TakeRequest) ([]Message, error) {
	t, err := s.lead()
	if err != nil || withheld(s.cfg.Records()) || s.holdsBack(&req) {
		return nil, err
	}
	if req.Max > 0 {
		s.deadOnReceive(ctx, req.Group)
	}
	if req.Group != "" {
		if req.Lock == UntilSettled && !s.Begun(req.Group) {
			return nil, s.errNotBegun(req.Group)
		}
		return t.take(ctx, req)
	}
	var got []Message
	failed := t.trimmed(ctx, func() {
		got, err = t.take(ctx, req)
		if req.Max > 0 { // a count delivers nothing
			t.trimAfter.Store(0)
		}
	})
	if failed != nil {
		return nil, failed
	}
	return got, err
}

// Counts say how much there is in a partition.
type Counts struct {
	Ready   int // to be taken now. Markers of transactions count, too, until the queue has passed them
	Locked  int // workers have them
	Waiting int // for another try
	Later   int // not due yet
	Dead    int // on their way to the dead-letter topic
	// Oldest is the first message that is not settled.
	Oldest record.Offset
}

// Count counts the messages of a group.
func (s *Service) Count(ctx context.Context, name string) (c Counts, err error) {
	log, err := s.records()
	if err != nil {
		return c, err
	}
	if matches := s.matchesOf(ctx, log, name, log.Offsets().Stable); matches.idle() {
		return s.count(name, log.Offsets().LogStart, matches, new(tally)), nil
	}
	// Messages that nobody has looked at count as ready. So have a look whether the next ones are due. For a subscription
	// that there is not, that would make one.
	if name == "" || s.Begun(name) {
		if _, err := s.Take(ctx, TakeRequest{Group: name, MaxBytes: 1}); err != nil {
			return c, err
		}
	}
	matches := s.matchesOf(ctx, log, name, log.Offsets().Stable)
	err = s.withTally(ctx, log, name, matches, func(t *tally) { c = s.count(name, log.Offsets().LogStart, matches, t) })
	return c, err
}

func (s *Service) count(name string, start record.Offset, matches matchList, t *tally) (c Counts) {
	settings, gaps := s.cfg.Settings(name), s.gaps()
	s.cfg.Machine.view(name, func(g *group, now int64) {
		next := max(g.next, start)
		t.correct(&c, g, next, matches.end, now)
		for _, m := range g.due {
			switch {
			case m.offset < start: // it was removed, which the next Take that comes to it finds out
			case m.discarded():
				c.Dead++
			case m.free > now && m.locked:
				c.Locked++
			case settings.dead(m, now) && !settings.awaitsReceive(m, now):
				c.Dead++
			case m.free > now && m.turn == 0:
				c.Later++
			case m.free > now:
				c.Waiting++
			default:
				c.Ready++
			}
		}
		for _, p := range g.pages {
			if p.last <= now {
				c.Ready += p.left
			} else {
				c.Later += p.left
			}
		}
		c.Ready += int(matches.possible(next, gaps) + g.waiting())
		if c.Oldest = max(g.oldest(), start); c.Oldest == next {
			c.Oldest = matches.first(next)
		}
	})
	return c
}

// readyMax is the most messages that Ready counts. The count says how many waiting calls to wake.
const readyMax = 1000

// Ready is how many messages could be taken now, up to readyMax. If there are none, more may be ready at next (zero:
// none wait), or when Watch says so. For a filtered subscription it may wait up to a second for the log to be read.
func (s *Service) Ready(name string) (n int, next time.Time, err error) {
	log, err := s.records()
	if err != nil || withheld(log) {
		return 0, next, err
	}
	offsets, settings := log.Offsets(), s.cfg.Settings(name)
	if settings.Paused {
		return 0, time.Now().Add(withheldPoll), nil
	}
	matches := s.matchesOf(context.Background(), log, name, offsets.Stable)
	var passed record.Offset
	s.cfg.Machine.viewFree(name, func(g *group, now int64) {
		passed = g.next
		awaiting := false
		inTurn := 0
		if settings.Order {
			inTurn = g.countInTurn(now, &settings, readyMax)
		}
		soonest := g.free(now, func(m *message) bool {
			awaiting = awaiting || settings.awaitsReceive(m, now)
			if !settings.dead(m, now) {
				n++
			}
			return n < readyMax || settings.Order && inTurn == 0
		})
		if settings.Order { // some of them have to wait for others, for the end of whose locks next must be right
			n = inTurn
		}
		if awaiting {
			n++ // one receive moves them all
		}
		for _, p := range g.pages {
			if p.due <= now && g.pageRoom(now, &settings) > 0 { // the next Take has them back
				n = min(n+p.left, readyMax)
			} else if p.due > now && (soonest == 0 || p.due < soonest) {
				soonest = p.due
			}
		}
		n += g.skippedReady(now, &settings)
		_, turning := g.runningOut(now, &settings)
		if n += turning; soonest > 0 && soonest != never {
			next = time.UnixMilli(soonest)
		}
		if g.room(&settings) > 0 {
			fresh := matches.readable(max(g.next, offsets.LogStart)) + g.waiting()
			n = int(min(int64(n)+fresh, readyMax))
		} else if settings.pressure > WithinShare {
			n += int(min(g.waiting(), int64(g.laneReserve(now, &settings))))
			poll := time.Now().Add(pressurePoll)
			if next.IsZero() || poll.Before(next) {
				next = poll
			}
		}
	})
	return min(n+s.inStock(name, passed), readyMax), next, nil
}

// Watch sends on ch, without blocking, when a message may have become ready. It may send for nothing. Give ch a buffer
// of one.
func (s *Service) Watch(name string, ch chan<- struct{}) (cancel func()) {
	t, err := s.lead()
	log := s.cfg.Records()
	if err != nil || log == nil {
		wake.Up(ch) // the next look says so
		return func() {}
	}
	settings := s.cfg.Settings(name)
	if withheld(log) || settings.Paused {
		timer := time.AfterFunc(withheldPoll, func() { wake.Up(ch) })
		return func() { timer.Stop() }
	}
	commands, next, full := t.subscribe(name, ch), log.Offsets().LogStart, false
	s.cfg.Machine.viewFree(name, func(g *group, _ int64) {
		next, full = max(g.next, next), g.room(&settings) <= 0
	})
	ended, records := context.AfterFunc(t.Context(), func() { wake.Up(ch) }), func() {}
	if s.matchesOf(t.Context(), log, name, 0).live {
		records = t.matcher.watch()
	} else if !full { // else nobody gets new messages before a command has ended others
		records = log.Watch(next, record.ReadCommitted, ch)
	}
	return func() {
		ended()
		records()
		commands()
	}
}

// WatchCommands is Watch for a worker that can take nothing before a lock ends. It ignores new and unread records.
func (s *Service) WatchCommands(name string, ch chan<- struct{}) (cancel func()) {
	t, err := s.lead()
	if err != nil {
		wake.Up(ch) // the next look says so
		return func() {}
	}
	commands, ended := t.subscribe(name, ch), context.AfterFunc(t.Context(), func() { wake.Up(ch) })
	return func() {
		ended()
		commands()
	}
}

// records is the partition's log, if this broker leads.
func (s *Service) records() (Records, error) {
	if _, err := s.lead(); err != nil {
		return nil, err
	}
	if log := s.cfg.Records(); log != nil {
		return log, nil
	}
	return nil, api.Errorf(api.CodeNotCoordinator, "%s is not open", s.cfg.Partition.Name())
}

// Settlement is what a worker says about a message.
type Settlement struct {
	Item
	// Reject ends the message like Accept. It goes to the dead-letter topic, if there is one, with the reason.
	Reject bool
	Reason string
	// Backoff has Release wait as the queue's settings say, instead of Ms.
	Backoff bool
	// Nack says that the consumer has asked for a Release, and was not just closed. See Policy.NackToBack.
	Nack bool
}

// Settle ends deliveries, or extends their locks. The outcomes are in the order of the settlements. After an error the
// outcomes are unknown, and the call may be repeated.
func (s *Service) Settle(ctx context.Context, name string, list []Settlement) ([]Outcome, error) {
	t, err := s.lead()
	if err != nil {
		return nil, err
	}
	return t.settle(ctx, name, list)
}

// Browse shows messages that are not settled, from an offset on, without taking them.
func (s *Service) Browse(ctx context.Context, name string, from record.Offset, most, bytesMax int) ([]Message, error) {
	log, err := s.records()
	if err != nil {
		return nil, err
	}
	matches := s.matchesOf(ctx, log, name, log.Offsets().Stable)
	matches.live = matches.to >= matches.end // what the cursor has not reached is read here
	open, next, passed, pages := map[record.Offset]Message{}, record.Offset(0), group{}, []page(nil)
	s.cfg.Machine.view(name, func(g *group, now int64) {
		passed, pages = group{next: g.next, lanes: maps.Clone(g.lanes)}, slices.Clone(g.pages)
		next = max(passed.oldest(), from)
		for offset, m := range g.open {
			if offset >= from {
				open[offset] = Message{Given: m.given(), Locked: m.locked && m.free > now, Worker: m.worker}
			}
		}
	})
	offsets, err := withPages(log, pages, slices.Sorted(maps.Keys(open)), from, most)
	if err != nil {
		return nil, err
	}
	var old finder
	records, _, err := old.collect(ctx, log, offsets, most, bytesMax)
	for i := range records {
		bytesMax -= sizeOf(&records[i])
	}
	if settings := s.cfg.Settings(name); err == nil && len(records) < most && bytesMax > 0 {
		_, err = matches.under(&settings).walk(ctx, log, new(shelf), next, readBytes, func(r *record.Record) bool {
			if (r.Offset >= passed.next || passed.inLane(r)) && settings.Filter.Match(r) {
				records = append(records, *r)
				bytesMax -= sizeOf(r)
			}
			return len(records) < most && bytesMax > 0 && ctx.Err() == nil
		})
	}
	if err != nil {
		return nil, err
	}
	out := make([]Message, len(records))
	for i, r := range records {
		out[i] = open[r.Offset]
		out[i].Record = r
	}
	return out, nil
}

// Begun says whether somebody has used a group.
func (s *Service) Begun(name string) bool { return s.cfg.Machine.has(name) }

// Subscribers are the groups with a name that somebody has used, in no order.
func (s *Service) Subscribers() []string {
	return slices.DeleteFunc(s.cfg.Machine.names(), func(name string) bool { return name == "" })
}

// SubscriberCount is the number of Subscribers.
func (s *Service) SubscriberCount() int {
	m := s.cfg.Machine
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.groups[""] != nil {
		return len(m.groups) - 1
	}
	return len(m.groups)
}

// Position is the first message that a group has not settled; false: nobody has used the group yet.
func (s *Service) Position(name string) (record.Offset, bool) {
	if !s.Begun(name) {
		return 0, false
	}
	var at record.Offset
	s.cfg.Machine.view(name, func(g *group, _ int64) { at = g.oldest() })
	return at, true
}

// Seek has a group go on at an offset, and forget what it knew of messages. If begin is set, it does nothing to a group
// that somebody has used.
func (s *Service) Seek(ctx context.Context, a Attempt, name string, to record.Offset, begin bool) error {
	return s.once(ctx, a, name, func(t *term) error {
		ev := &Seek{Group: name, To: to, Begin: begin, Anew: !s.cfg.Settings(name).KeysOnly}
		if !begin {
			return t.replace(ctx, ev)
		}
		_, err := t.propose(ctx, ev)
		return err
	})
}

// Like has a group go on where another one is.
func (s *Service) Like(ctx context.Context, a Attempt, name, other string) error {
	return s.once(ctx, a, name, func(t *term) error {
		return t.replace(ctx, &Copy{Group: name, From: other})
	})
}

// Forget removes a group.
func (s *Service) Forget(ctx context.Context, a Attempt, name string) error {
	return s.ForgetIf(ctx, a, name, func() (bool, error) { return true, nil })
}

// ForgetIf is Forget if a condition holds. No Seek of the group runs between the check and the removal.
func (s *Service) ForgetIf(ctx context.Context, a Attempt, name string, condition func() (bool, error)) error {
	return s.once(ctx, a, name, func(t *term) error {
		if holds, err := condition(); err != nil || !holds {
			return err
		}
		if d := s.knownDesk(name); d != nil { // given back later, its stock could be taken for that of a new group
			if err := d.expectNobody(ctx); err != nil {
				return err
			}
		}
		err := t.replace(ctx, &Forget{Group: name})
		if err == nil {
			t.dropDesk(name)
			t.endGroupTerm(name)
		}
		return err
	})
}
