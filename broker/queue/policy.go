package queue

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Policy holds rules that do not come from a topic's settings, for the queue's own group or one with Settings.AsQueue.
// Only the own group can have length limits. A Policy is immutable. A negative limit is not set; zero is a valid limit.
type Policy struct {
	// TTL counts from when a message is due. In the own group a change applies to later messages only: see ttl.go.
	TTL time.Duration
	// EarlierTTL is the longest TTL that the queue may have had before. It is negative if the queue may have had none.
	EarlierTTL time.Duration
	// Adopted says that the topic is older than its first policy, whose TTL therefore spares the backlog.
	Adopted bool
	// MaxLength and MaxBytes limit the ready messages and the sum of their values.
	MaxLength, MaxBytes int64
	// Refuse leaves those limits to Admit. Otherwise the first messages are discarded.
	Refuse bool
	// CountDead has Admit also count the messages that wait for their dead letters.
	CountDead bool
	// Redeliveries is checked when a delivery fails, so a lower limit discards no message that is ready.
	Redeliveries int64
	// BackAfter, unless it is 0, is the number of deliveries from which a released message moves to the back of the
	// queue. With NackToBack, any Settlement.Nack moves it there.
	BackAfter  uint32
	NackToBack bool
	Priorities bool
	// OldestEvery, unless it is 0, lets the oldest message go first at every n-th delivery of a queue with priorities.
	OldestEvery int64
	// RefuseUnfit has Admit refuse a message that exceeds the limits by itself, even if a consumer is waiting for it.
	RefuseUnfit bool
	// Scheduler says that messages only wait here to be dead-lettered. Each expires when it is due, whatever its own
	// expiry, so that none blocks those behind it. Consumers get none.
	Scheduler bool
	// DeadLetter, unless it is nil, takes the place of the dead-letter topic. It returns an error or nil for each
	// message. It may block for long, which delays only other dead letters.
	DeadLetter func(context.Context, []Dead) []error
	// MoveDead is a DeadLetter that reports its progress and can be interrupted. It takes precedence.
	MoveDead func(context.Context, []Dead, moves.Move) []error
}

// With returns the settings under a policy, which may be nil.
func (s Settings) With(p *Policy) Settings {
	if s.policy = p; p == nil {
		return s
	}
	s.Priorities = s.Priorities || p.Priorities && !s.Order && s.Dedup == 0 && s.Delay == 0
	s.Paused = s.Paused || p.Scheduler
	if p.Redeliveries >= 0 {
		s.Deliveries = int(min(p.Redeliveries, 1<<30)) + 1
	}
	return s
}

func (p *Policy) expires() bool     { return p != nil && p.TTL >= 0 }
func (p *Policy) limited() bool     { return p != nil && (p.MaxLength >= 0 || p.MaxBytes >= 0) }
func (p *Policy) dropsHead() bool   { return p.limited() && !p.Refuse }
func (p *Policy) deadLetters() bool { return p != nil && (p.DeadLetter != nil || p.MoveDead != nil) }
func (p *Policy) schedules() bool   { return p != nil && p.Scheduler }

func (p *Policy) limitsDeliveries() bool { return p != nil && p.Redeliveries >= 0 }

// buries says whether dead messages go anywhere.
func (s *Settings) buries() bool { return s.DeadLetter != "" || s.policy.deadLetters() }

// enforceEvery is the shortest pause between two rounds of enforce in a queue whose policy routes dead letters.
const enforceEvery = 20 * time.Millisecond

// addPolicyState completes the settings of a group that has a policy. t is nil unless this broker leads.
func (t *term) addPolicyState(name string, settings *Settings) {
	if t == nil {
		return
	}
	if g := t.knownGroupTerm(name); g != nil {
		settings.demandSince, settings.demandFrom, _, settings.demandSelective = g.demand.current()
	}
	if name == "" {
		settings.ttls = t.ttl.current.Load()
	}
}

// enforceSoon starts the goroutine of enforce, if the group has a policy.
func (g *groupTerm) enforceSoon() {
	if g.settings().policy != nil {
		g.enforcing.Do(func() { _ = g.t.start(g.enforce) }) // it fails only if the term is over
	}
}

// enforce applies the policy, whether or not clients use the queue.
func (g *groupTerm) enforce() {
	for {
		began := time.Now()
		g.enforceAndWait()
		if !wake.Pause(g.ctx, g.enforcePause()-time.Since(began)) {
			return
		}
	}
}

// enforcePause is the shortest time from the start of the last round to that of the next. Each append wakes all
// subscriptions of a partition, so a subscription has the short pause only while it discards messages.
func (g *groupTerm) enforcePause() time.Duration {
	discarding := g.discarding.Swap(false)
	if g.settings().policy.deadLetters() && (g.name == "" || discarding) {
		return enforceEvery
	}
	return tendEvery
}

// enforceAndWait discards what the policy says, and returns when there may be more.
func (g *groupTerm) enforceAndWait() {
	log, err := g.t.s.records()
	if err != nil || withheld(log) || g.t.confirm(g.ctx) != nil {
		wake.Pause(g.ctx, tendEvery/4)
		return
	}
	defer g.t.subscribe(g.name, g.policyNews)()
	defer log.Watch(log.Offsets().Stable, record.ReadCommitted, g.policyNews)()
	var timeout <-chan time.Time
	if next := g.enforceOnce(log); next > 0 {
		timeout = time.After(time.Duration(min(next-time.Now().UnixMilli(), tendEvery.Milliseconds())) * time.Millisecond)
	}
	select {
	case <-timeout:
	case <-g.policyNews:
	case <-g.ctx.Done():
	}
}

// enforceOnce returns when to look again, in Unix ms; 0: after the next command or record.
func (g *groupTerm) enforceOnce(log Records) (next int64) {
	t, settings, head := g.t, g.settings(), int64(0)
	if settings.policy == nil {
		return 0
	}
	if !settings.awaitsAny() { // else the consumer is about to take what is new
		head = t.passExpired(g.name, log.Offsets())
	}
	if g.discardDead(&settings) != nil || g.name == "" && t.trimmed(t.Context(), func() {}) != nil {
		return never
	}
	end := log.Offsets().Stable
	t.s.cfg.Machine.view(g.name, func(g *group, now int64) {
		consider := func(at int64) {
			if at > 0 && !pinned(at) && (next == 0 || at < next) {
				next = at
			}
		}
		if unread := g.next < end || g.waiting() > 0; unread && settings.demandSince > 0 {
			consider(now)
		} else if unread {
			consider(head)
		}
		if len(g.pages) > 0 {
			consider(never)
		}
		if settings.policy.dropsHead() {
			consider(t.trimAfter.Load())
		}
		consider(g.free(now, func(m *message) bool {
			consider(m.expires)
			return true
		}))
	})
	return next
}
