package dispatch

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// nonPersistentAge is how long a non-persistent topic keeps a message for the consumers that are connected.
	nonPersistentAge = 5 * time.Second
	// evictedTo is the part of a size quota that an eviction leaves, as in Pulsar.
	evictedTo = 0.9
	// openLedgerAge is how long Pulsar writes to one ledger at most.
	openLedgerAge = 4 * time.Hour
)

// policyState is what a leader remembers between two checks of its policies.
type policyState struct {
	// lock guards the fields up to idle, and comes before leader.control. It is a channel for the same reason.
	lock                 chan struct{}
	backlog, uncompacted meter
	loggedAt             time.Time // of the last warning about a quota
	idle                 map[*subscription]idleness

	archived   atomic.Pointer[appendTime] // the last that was read from the object store
	compaction compactionState
	loadedAt   record.Offset // the end of the log when the term began, or at the last unload; under leader.control
}

type appendTime struct {
	offset record.Offset
	at     time.Time
}

// idleness says since when a subscription has had no consumer. A consumer or a seek changes its activity.
type idleness struct {
	activity
	since time.Time
}

type activity struct {
	sequence  uint64
	keepUntil time.Time
}

func (l *leader) withPolicyState(ctx context.Context, f func() error) error {
	select {
	case l.policy.lock <- struct{}{}:
	case <-ctx.Done():
		return service.TimedOut(ctx)
	}
	defer func() { <-l.policy.lock }()
	return f()
}

// expiryPaused is true after a restore or a recovery, in a mirror, and during a switchover.
func (l *leader) expiryPaused() bool {
	return l.log.ReadOnly() || l.service.route.Metadata.Latest().ExpiryPaused(l.tp.Topic) ||
		l.service.clocks.Believed().UnixMilli() <= 0
}

// enforce applies the policies once. A failure of one does not keep the others from being applied.
func (l *leader) enforce(ctx context.Context, p pulsar.Policies) error {
	return l.withPolicyState(ctx, func() error {
		if l.expiryPaused() {
			l.policy.idle = nil
			return l.blockProducers(ctx, p)
		}
		if p.NonPersistent {
			return l.deleteOld(ctx)
		}
		return errors.Join(l.expireSubscriptions(p.SubscriptionExpiry), l.expireByAge(ctx, p), l.evictBySize(ctx, p),
			l.blockProducers(ctx, p), l.compactIfDue(ctx, p.CompactionBytes))
	})
}

// subjectToPolicies excludes readers, which keep no backlog, and the state of compaction.
func (s *subscription) subjectToPolicies() bool {
	return s.durable && s.name != pulsar.CompactionSubscription
}

// backlogRange returns the offsets from the oldest unacknowledged message on.
func (l *leader) backlogRange() (from, to record.Offset, err error) {
	offsets := l.log.Offsets()
	from = offsets.Stable
	err = l.controlled(func() error {
		for _, s := range l.subscriptions {
			if s.subjectToPolicies() {
				s.locked(func() { from = min(from, s.firstUnacknowledged()) })
			}
		}
		return nil
	})
	return max(from, offsets.LogStart), offsets.Stable, err
}

// olderThan goes by the time of the append, so that a producer's clock can neither hasten nor prevent an expiry.
func (l *leader) olderThan(o record.Offset, limit time.Duration) (bool, error) {
	clocks := l.service.clocks
	believed := clocks.Believed()
	age, err := l.age(o)
	return age-max(clocks.Now().Sub(believed), 0) > limit, l.coded(err)
}

// age keeps a backlog that begins in the object store from costing a request in each round.
func (l *leader) age(o record.Offset) (time.Duration, error) {
	now := l.service.clocks.Now
	if known := l.policy.archived.Load(); known != nil && known.offset == o {
		return now().Round(0).Sub(known.at), nil
	}
	age, err := l.log.Age(o)
	if err == nil && age > 0 && o < l.log.LocalStart() {
		l.policy.archived.Store(&appendTime{o, now().Round(0).Add(-age)})
	}
	return age, err
}

// firstYoung returns the first offset from one up to another that is not older than limit.
func (l *leader) firstYoung(from, to record.Offset, limit time.Duration) (record.Offset, error) {
	for probe := from; from < to; probe = from + (to-from)/2 { // usually the first probe ends the search
		old, err := l.olderThan(probe, limit)
		switch {
		case err != nil:
			return 0, err
		case old:
			from = probe + 1
		default:
			to = probe
		}
	}
	return from, nil
}

// expireByAge applies the TTL, and an age quota that evicts.
func (l *leader) expireByAge(ctx context.Context, p pulsar.Policies) error {
	limit := p.TTL
	if q := p.BacklogAge; q.Action == pulsar.EvictBacklog {
		limit = min(cmp.Or(limit, q.Limit), q.Limit)
	}
	if limit == 0 {
		return nil
	}
	from, to, err := l.backlogRange()
	if err != nil {
		return err
	}
	young, err := l.firstYoung(from, to, limit)
	if err != nil || young == from {
		return err
	}
	if limit != p.TTL {
		l.warnOfQuota(pulsar.EvictBacklog)
	}
	return l.expireBefore(ctx, young)
}

func (l *leader) evictBySize(ctx context.Context, p pulsar.Policies) error {
	q := p.BacklogBytes
	if q.Action != pulsar.EvictBacklog {
		return nil
	}
	exceeded, err := l.exceedsSize(ctx, q.Limit)
	if err != nil || !exceeded {
		return err
	}
	l.warnOfQuota(q.Action)
	end := l.policy.backlog.startOfLast(int64(evictedTo*float64(q.Limit)), l.log.Gaps())
	return l.expireBefore(ctx, min(end, l.log.Offsets().Stable))
}

func (l *leader) exceedsSize(ctx context.Context, limit int64) (bool, error) {
	from, to, err := l.backlogRange()
	if err != nil {
		return false, err
	}
	size, err := l.measure(ctx, &l.policy.backlog, from, limit)
	return from < to && size >= limit, err
}

func (l *leader) exceedsAge(limit time.Duration) (bool, error) {
	from, to, err := l.backlogRange()
	if err != nil || from >= to || l.expiryPaused() {
		return false, err
	}
	return l.olderThan(from, limit)
}

// expireBefore acknowledges the offsets before end for all subscriptions that are subject to policies.
func (l *leader) expireBefore(ctx context.Context, end record.Offset) error {
	return l.controlled(func() error {
		if l.expiryPaused() { // a switchover may have sealed the cursors meanwhile
			return nil
		}
		l.service.expired.messages.Add(l.backlogsBefore(end))
		for _, s := range l.subscriptions {
			if s.subjectToPolicies() {
				s.countExpired(end)
			}
		}
		return l.clearBacklogs(ctx, end)
	})
}

// backlogsBefore counts what clearBacklogs would acknowledge. It needs l.control.
func (l *leader) backlogsBefore(end record.Offset) (messages int64) {
	start := min(l.log.Offsets().LogStart, end)
	for _, s := range l.subscriptions {
		if s.subjectToPolicies() {
			s.locked(func() {
				paged := s.pages.From(start).Count() - s.pages.From(end).Count()
				messages += s.acked.CountMissing(cursor.Range{From: start, To: end}, l.log.Gaps()) + paged
			})
		}
	}
	return messages
}

// clearBacklogs needs l.control.
func (l *leader) clearBacklogs(ctx context.Context, end record.Offset) error {
	for _, s := range l.subscriptions {
		if !s.subjectToPolicies() {
			continue
		}
		if err := s.expire(ctx, end); err != nil {
			return err
		}
	}
	return l.flush()
}

// blockingAction returns the action of an exceeded quota that blocks producers, or nothing.
func (l *leader) blockingAction(ctx context.Context, p pulsar.Policies) (action pulsar.QuotaAction, err error) {
	var exceeded bool
	if q := p.BacklogBytes; q.Action.Blocks() {
		action = q.Action
		exceeded, err = l.exceedsSize(ctx, q.Limit)
	}
	if q := p.BacklogAge; q.Action.Blocks() && !exceeded && err == nil {
		action = q.Action
		exceeded, err = l.exceedsAge(q.Limit)
	}
	if err != nil || !exceeded {
		return "", err
	}
	// Markers and aborted records stay unacknowledged while a subscription has no consumer, but are no backlog.
	from, _, err := l.backlogRange()
	last, err2 := l.lastID(ctx)
	if err := cmp.Or(err, err2); err != nil || from > last.Entry+record.Offset(max(last.Index, 0)) {
		return "", err
	}
	return action, nil
}

// blockProducers closes the producers at a quota. They reconnect, and CheckBacklog refuses them.
func (l *leader) blockProducers(ctx context.Context, p pulsar.Policies) error {
	action, err := l.blockingAction(ctx, p)
	if action != "" {
		l.warnOfQuota(action)
		l.closeProducers()
	}
	return err
}

func (l *leader) CheckBacklog(ctx context.Context) error {
	p := l.service.updated(nil, l.service.route.Metadata.Latest(), l.tp.Topic).Policies
	if !p.BacklogBytes.Action.Blocks() && !p.BacklogAge.Action.Blocks() {
		return nil
	}
	return l.withPolicyState(ctx, func() error {
		action, err := l.blockingAction(ctx, p)
		switch action {
		case pulsar.HoldProducers:
			return pulsar.ErrProducerHeld
		case pulsar.RefuseProducers:
			return pulsar.ErrProducerRefused
		}
		return err
	})
}

func (l *leader) warnOfQuota(action pulsar.QuotaAction) {
	const pause = 5 * time.Minute
	if time.Since(l.policy.loggedAt) > pause {
		l.policy.loggedAt = time.Now()
		l.service.route.Logger.Warn("a Pulsar backlog quota is exceeded", "partition", l.tp, "policy", action)
	}
}

// expireSubscriptions deletes the subscriptions that this leader has seen without a consumer for longer than limit.
func (l *leader) expireSubscriptions(limit time.Duration) error {
	known := l.policy.idle
	l.policy.idle = nil
	if limit == 0 {
		return nil
	}
	l.policy.idle = make(map[*subscription]idleness, len(known))
	return l.controlled(func() error {
		for _, s := range l.subscriptions {
			idle, isIdle := s.idleness(known[s])
			if !isIdle || !s.subjectToPolicies() || l.expiryPaused() {
				continue
			}
			l.policy.idle[s] = idle
			if time.Since(idle.since) <= limit {
				continue
			}
			if err := l.delete(s, false, nil); err != nil {
				return err
			}
			l.service.expired.subscriptions.Add(1)
			l.service.route.Logger.Info("a Pulsar subscription has expired", "partition", l.tp, "subscription", s.name)
		}
		return nil
	})
}

// idleness continues an earlier observation if nothing has happened since. It takes the lock.
func (s *subscription) idleness(earlier idleness) (_ idleness, isIdle bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	current := activity{s.sequence, s.keepUntil}
	if earlier.since.IsZero() || earlier.activity != current {
		return idleness{current, time.Now()}, len(s.consumers) == 0
	}
	return earlier, len(s.consumers) == 0
}

// deleteOld keeps the messages of a non-persistent topic from accumulating.
func (l *leader) deleteOld(ctx context.Context) error {
	offsets := l.log.Offsets()
	young, err := l.firstYoung(offsets.LogStart, min(offsets.Stable, l.log.HeldForTable()), nonPersistentAge)
	if err == nil && young > offsets.LogStart {
		_, err = l.log.DeleteRecords(ctx, young)
	}
	return l.coded(err)
}

// alterPartition serves the actions that concern a whole partition.
func (l *leader) alterPartition(ctx context.Context, action pulsar.Action) error {
	switch level := l.service.route.Metadata.Level(); {
	case level < feature.PulsarPolicies:
		return api.Errorf(api.CodePolicyViolation, "this needs feature level %d, and the cluster has %d: upgrade all brokers",
			feature.PulsarPolicies, level)
	case l.log.ReadOnly():
		return api.Errorf(api.CodePolicyViolation, "the topic is read-only: it is a mirror or is being switched over")
	case action == pulsar.Compact:
		return l.startCompaction()
	}
	return l.truncate(ctx)
}

// truncate first deletes the records, and then clears the backlogs. After a failure between the two, repeating the
// request completes it. As in Pulsar, readers keep the compacted messages and those that would be in the open ledger.
func (l *leader) truncate(ctx context.Context) error {
	return l.controlled(func() error {
		end := l.log.Offsets().Stable
		kept, err := l.firstYoung(min(l.policy.loadedAt, end), end, openLedgerAge)
		if err != nil {
			return err
		}
		if s := l.subscriptions[compactionKey]; s != nil {
			s.locked(func() { kept = min(kept, s.firstUnacknowledged()) })
		}
		if _, err := l.log.DeleteRecords(ctx, kept); err != nil {
			return l.coded(err)
		}
		return l.clearBacklogs(ctx, end)
	})
}
