package queues

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A subscription with catalog.Traits.IdleTTL is deleted when it has not been used for that long. Any broker records use
// in the subscription's settings, and the controller deletes it only if those are unchanged.

// idlePause and idlePauseMax bound the time between two passes.
const idlePause, idlePauseMax = 250 * time.Millisecond, time.Minute

// activityStep is how often continued use is recorded.
func activityStep(ttl time.Duration) time.Duration { return min(ttl/24, time.Hour) }

// untilExpiry allows one step for use that is not recorded, and one for clock skew. Clients also get one step to
// reconnect after the cluster has become available.
func untilExpiry(t catalog.Traits, now time.Time, availableFor time.Duration) time.Duration {
	step := activityStep(t.IdleTTL)
	return max(t.LastActive.Add(t.IdleTTL+2*step).Sub(now), step-availableFor)
}

// activity is the use of subscriptions that this broker has yet to record.
type activity struct {
	pending sync.Map // the keys are names of subscriptions
	wake    chan struct{}
}

// touch notes that a client uses a subscription. It does not block.
func (q *Queues) touch(subscription string) {
	if subscription != "" && q.needsRecord(q.route.Metadata.Latest(), subscription) {
		q.activity.pending.Store(subscription, nil)
		wake.Up(q.activity.wake)
	}
}

// touchPulled is touch for a receive. Brokers poll push subscriptions all the time, so there only deliveries count.
func (q *Queues) touchPulled(subscription string) {
	if subscription != "" && q.route.Metadata.Latest().Group(subscription)[api.PushEndpoint] == "" {
		q.touch(subscription)
	}
}

func (q *Queues) needsRecord(s *metadata.State, subscription string) bool {
	t := s.Catalog.Traits(catalog.Group(subscription))
	return t.IdleTTL > 0 && !t.Deleting && q.cfg.Now().Sub(t.LastActive).Abs() >= activityStep(t.IdleTTL)
}

// watchIdle records use and deletes idle subscriptions until the broker stops.
func (q *Queues) watchIdle() {
	ctx := q.route.Context
	var e *expiry // nil unless this broker is the controller
	for ctx.Err() == nil {
		changed, next := q.route.Metadata.Changed(), idlePauseMax
		_ = q.route.Contain("subscription expiry", func() {
			if !q.recordActivity(ctx) {
				next = 0
				return
			}
			if !q.route.Metadata.IsLeader() || q.route.Metadata.Level() < feature.SubscriptionLifetime {
				e = nil
				return
			}
			if e == nil {
				e = &expiry{leadsSince: time.Now()}
			}
			next = q.expireIdle(ctx, e)
		})
		wake.Pause(ctx, idlePause)
		select {
		case <-changed:
		case <-q.activity.wake:
		case <-time.After(next):
		case <-ctx.Done():
		}
	}
}

// recordActivity reports whether it has recorded all pending use.
func (q *Queues) recordActivity(ctx context.Context) bool {
	for key := range q.activity.pending.Range {
		s, name := q.route.Metadata.Latest(), key.(string)
		now := map[string]string{catalog.LastActive: strconv.FormatInt(q.cfg.Now().UnixMilli(), 10)}
		if q.needsRecord(s, name) && !q.alterIfSame(ctx, s, &metadata.AlterGroup{Group: name, Set: now}) {
			return false
		}
		q.activity.pending.Delete(name)
	}
	return true
}

// alterIfSame applies a command if the group is still as it is in s, and reports whether it did.
func (q *Queues) alterIfSame(ctx context.Context, s *metadata.State, cmd *metadata.AlterGroup) bool {
	ctx, cancel := context.WithTimeout(ctx, q.route.CallTimeout)
	defer cancel()
	cmd.If = s.GroupFingerprint(cmd.Group)
	res, err := q.route.Metadata.Propose(ctx, cmd)
	return err == nil && res.Skipped == 0
}

// expiry is the controller's schedule of the subscriptions that have a TTL, or are queues that are being deleted.
type expiry struct {
	schedule                   // by Config.Believed
	state      *metadata.State // whose changes are in the schedule
	leadsSince time.Time
}

// expireIdle checks the subscriptions that have changed or are due, and returns when to look again.
func (q *Queues) expireIdle(ctx context.Context, e *expiry) time.Duration {
	s, now := q.route.Metadata.Latest(), q.cfg.Believed().Round(0)
	for name := range changedSubscriptions(e.state, s) {
		if e.remove(name); s.Catalog.Traits(catalog.Group(name)).IdleTTL > 0 {
			e.set(name, now)
		} else if isDeletingQueue(s, name) {
			e.set(name, now.Add(finishDropPause))
		}
	}
	e.state = s
	for c := e.first(); c != nil && ctx.Err() == nil; c = e.first() {
		if c.at.After(now) {
			return min(c.at.Sub(now), idlePauseMax)
		}
		if left, ok := q.checkIdle(ctx, c.name, time.Since(e.leadsSince)); ok {
			e.set(c.name, now.Add(max(left, time.Millisecond)))
		} else {
			e.remove(c.name)
		}
	}
	return idlePauseMax
}

// checkIdle advances the deletion of a subscription if it has expired. It returns when to check it again, if at all.
func (q *Queues) checkIdle(ctx context.Context, name string, availableFor time.Duration) (time.Duration, bool) {
	s := q.route.Metadata.Latest() // an earlier deletion may have taken seconds
	if isDeletingQueue(s, name) {
		q.finishDrop(ctx, s, name)
		return finishDropPause, true
	}
	t, id := s.Catalog.Traits(catalog.Group(name)), s.Group(name)[api.SubscriptionTopic]
	if t.IdleTTL == 0 || id == "" {
		return 0, false
	}
	// A TTL that was set as a plain group setting counts from now. Nobody can use a mirror before it is promoted,
	// nor a subscription while it is paused.
	topic := s.Topic(s.SubscribedTopic(id))
	unusable := topic != nil && (topic.ReadOnly() || s.Paused(topic, name) && !t.Deleting)
	if t.LastActive.IsZero() || unusable {
		q.touch(name)
		return activityStep(t.IdleTTL) / 2, true
	}
	left := untilExpiry(t, q.cfg.Believed(), availableFor)
	if _, used := q.activity.pending.Load(name); left <= 0 && !used {
		q.expire(ctx, s, name, t)
	}
	return left, true
}

// expire takes the next step of a deletion. The mark goes first and stops deliveries. Then the partitions drop the
// subscription. Its settings go last, so that the next controller can finish after a crash.
func (q *Queues) expire(ctx context.Context, s *metadata.State, name string, t catalog.Traits) {
	if !t.Deleting {
		mark := map[string]string{api.SubscriptionDetached: api.SubscriptionDeleting}
		if q.alterIfSame(ctx, s, &metadata.AlterGroup{Group: name, Set: mark}) {
			q.route.Logger.Info("deleting an expired subscription", "subscription", name, "last_active", t.LastActive)
		}
		return
	}
	d, _ := q.subscription(s, name)
	if d.Topic != "" {
		ctx, cancel := context.WithTimeout(ctx, q.route.CallTimeout)
		defer cancel()
		if err := q.DropSubscription(ctx, api.QueueRef{Queue: d.Topic, Subscription: name}); err != nil {
			q.route.Logger.Debug("dropping an expired subscription; will retry", "subscription", name, "error", err)
			return
		}
	}
	q.alterIfSame(ctx, s, &metadata.AlterGroup{Group: name, Unset: slices.Sorted(maps.Keys(d.Settings))})
}
