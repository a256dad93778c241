package queue

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// openMax bounds the messages of a group that are given out and not settled, in each partition. Beyond it, no
	// message is given out that nobody has had before.
	openMax = 100_000

	proposeTimeout = 30 * time.Second
	eventBytes     = 1 << 20
	queueBytes     = 16 << 20
)

// term is what a Service keeps for one period of leadership. Nothing in it has to survive.
//
// Most partitions are no queues, so a term begins without goroutines. They start when somebody comes.
type term struct {
	*service.Term
	s       *Service
	account *Account // for what only the leader keeps; it is closed with the term

	mu        sync.Mutex // after a desk's, and before the machine's
	over      bool       // nothing may start any more
	commands  service.Proposer[Result]
	settles   service.Proposer[Result] // of Settle, so that workers do not wait for one another's settlements
	desks     map[string]*desk         // by group
	meters    map[string]*rate.Meter   // by group
	expecting []*desk                  // those whose workers wait: see stock.go
	tending   bool                     // the goroutine of tend runs
	news      chan struct{}            // wakes it

	burying chan struct{}        // a lock, before mu: whoever has it writes dead letters, and may use the maps
	refused map[string]time.Time // by group: when the dead-letter topic refused messages
	unfit   map[letter]time.Time // when it refused single ones
	began   atomic.Int64         // when burying was locked, Unix ns; 0: it is not
	synced  atomic.Int64         // when the settings were up to date, Unix ns
	stalls  stalls

	changing  map[string]chan struct{} // the groups with an Attempt under way; closed at its end. mu guards it
	done      []uint64                 // the last calls that have succeeded, the oldest first. mu guards it
	replacing chan struct{}            // a lock, before all others: whoever has it may replace or remove groups
	matcher   matcher
	positions *delayedPositions

	own   *groupTerm
	named sync.Map // *groupTerm by group; mu guards changes

	measuring chan struct{} // a lock, before a desk's: whoever has it may use gauge
	gauge     gauge
	trimAfter atomic.Int64 // Unix ms, or 0; see SettleForRedelivery
	tickets   sync.Map     // *ticket by producer ID
	ttl       ttlTracker
	moves     atomic.Uint64 // of messages to the back of the queue
	dealt     atomic.Uint64 // the last message.dealt
	searches  atomic.Uint64 // calls of Select

	pageHashes sync.Map // pageHash by place, while a mirror copies the partition

	watching sync.Mutex                   // after the machine's
	watchers map[string][]chan<- struct{} // by group
	agenda   agenda
}

func (s *Service) begin(st *service.Term) (_ *term, end func()) {
	t := &term{Term: st, s: s, news: make(chan struct{}, 1), burying: make(chan struct{}, 1),
		replacing: make(chan struct{}, 1), measuring: make(chan struct{}, 1)}
	t.own = newGroupTerm(t, "")
	t.matcher.t = t
	t.account = s.cfg.Account.another()
	t.positions = newDelayedPositions(t.account)
	s.cfg.Machine.leader.Store(t)
	t.trackTTL(false)
	if len(t.pinnedMessages("", (*message).discarded, 1)) > 0 {
		t.own.forwardSoon()
	}
	return t, t.end
}

func (t *term) end() {
	t.s.cfg.Machine.leader.Store(nil)
	t.account.Close()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.over = true
}

// propose replicates an event and waits for its result.
func (t *term) propose(ctx context.Context, ev Event) (Result, error) {
	q := t.queueFor(ev)
	if q == nil {
		return Result{}, t.Ended()
	}
	if err := t.s.checkWritable(ev); err != nil {
		return Result{}, err
	}
	res, err := q.Propose(ctx, encodeEvent(ev))
	if err != nil {
		return res, err
	}
	return res, t.s.checkWritable(ev)
}

// queueFor returns the queue that proposes an event, or nil if the term is over.
func (t *term) queueFor(ev Event) service.Proposer[Result] {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.over {
		return nil
	}
	if t.commands == nil {
		limits := service.QueueLimits{EventBytes: eventBytes, QueueBytes: queueBytes, ProposeTimeout: proposeTimeout}
		t.commands = service.NewQueue[Result](t.Term, limits, encodeCommand)
		t.settles = service.NewQueue[Result](t.Term, limits, encodeCommand)
	}
	q := t.commands
	switch ev.(type) {
	case *Settle, *Prepare, *namedPrepare, *Resolve:
		q = t.settles
	}
	return q
}

// settingsAge is how old the settings may be by which messages end.
const settingsAge = 10 * time.Second

// confirmed says that the settings are not older than settingsAge.
func (t *term) confirmed() bool {
	age := time.Duration(time.Now().UnixNano() - t.synced.Load())
	return age >= 0 && age < settingsAge // below 0: the clock has gone back
}

// confirm makes sure that the settings are not older than settingsAge. A broker that has just started, or was cut off,
// may know others, by which messages would end that are kept now.
func (t *term) confirm(ctx context.Context) error {
	if t.confirmed() {
		return nil
	}
	return t.syncSettings(ctx)
}

func (t *term) syncSettings(ctx context.Context) error {
	now := time.Now()
	if !t.s.cfg.Sync(ctx) {
		return api.Errorf(api.CodeCoordinatorNotAvailable,
			"%s: cannot confirm that the queue settings are current: try again shortly",
			t.s.cfg.Partition.Name())
	}
	t.trackTTL(true)
	t.synced.Store(now.UnixNano())
	return nil
}

// settle writes the dead letters of rejected messages first. So a crash in between leaves such a message in both
// places, and never in none. A dead letter that cannot be written leaves only its own message unsettled.
func (t *term) settle(ctx context.Context, name string, list []Settlement) ([]Outcome, error) {
	if !slices.ContainsFunc(list, func(s Settlement) bool { return s.Reject }) {
		return t.proposeSettle(ctx, name, list)
	}
	if withheld(t.s.cfg.Records()) {
		return nil, t.s.errWithheld()
	}
	if err := t.confirmRoute(ctx, name); err != nil {
		return nil, err
	}
	settings := t.s.cfg.Settings(name)
	end, err := t.beginReject(ctx, &settings)
	if err != nil {
		return nil, err
	}
	defer end()
	errs := t.bury(ctx, name, settings, list, 0, moves.Move{})
	var rest []Settlement
	for i, err := range errs {
		if err == nil {
			rest = append(rest, list[i])
		}
	}
	settled, err := t.proposeSettle(ctx, name, rest)
	if err = cmp.Or(failure(errs), err); err != nil {
		return nil, err
	}
	return fillIn(settled, len(list), Unfit, func(i int) bool { return errs[i] != nil }), nil
}

func (t *term) proposeSettle(ctx context.Context, name string, list []Settlement) ([]Outcome, error) {
	settings := t.s.cfg.Settings(name)
	ev := &Settle{Group: name, Items: make([]Item, 0, len(list)), runs: settings.Runs}
	t.moveToBack(name, settings.policy, list)
	var early map[record.Offset]bool
	refused := func(i int) bool { return list[i].Verb == Finish && early[list[i].Offset] }
	t.s.cfg.Machine.viewFree(name, func(g *group, now int64) {
		early = g.early(list, now)
		for i, s := range list {
			if s.Reject {
				s.Verb = Accept
			}
			if s.Backoff || s.Verb == Release {
				settings.afterFailure(&s, g.peek(s.Offset))
			}
			if !refused(i) {
				ev.Items = append(ev.Items, s.Item)
			}
		}
	})
	if len(ev.Items) == 0 {
		return fillIn(nil, len(list), Early, refused), nil
	}
	res, err := t.propose(ctx, ev)
	if err != nil || len(early) == 0 {
		return res.Outcomes, err
	}
	return fillIn(res.Outcomes, len(list), Early, refused), nil
}

// afterFailure applies the backoff and the delivery limit to the release of a message, which may be nil.
func (s *Settings) afterFailure(release *Settlement, m *message) {
	if release.Backoff && m != nil {
		release.Ms = s.backoff(m.deliveries()).Milliseconds()
	}
	if s.policy.limitsDeliveries() && release.releases(m) && s.exhausted(m) {
		release.Verb, release.Ms = Extend, 0
	}
}

// fillIn returns the outcomes of n settlements, of which some were refused, and the others proposed.
func fillIn(proposed []Outcome, n int, refusal Outcome, refused func(i int) bool) []Outcome {
	outcomes := make([]Outcome, n)
	for i := range outcomes {
		outcomes[i] = refusal
		if !refused(i) {
			outcomes[i], proposed = proposed[0], proposed[1:]
		}
	}
	return outcomes
}
