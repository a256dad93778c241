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

// idlePause and idlePauseMax bound the time between two passes over the subscriptions.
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
	ctx, leadsSince := q.route.Context, time.Time{}
	for ctx.Err() == nil {
		changed, next := q.route.Metadata.Changed(), idlePauseMax
		_ = q.route.Contain("subscription expiry", func() {
			if !q.recordActivity(ctx) {
				next = 0
				return
			}
			if !q.route.Metadata.IsLeader() || q.route.Metadata.Level() < feature.SubscriptionLifetime {
				leadsSince = time.Time{}
				return
			}
			if leadsSince.IsZero() {
				leadsSince = time.Now()
			}
			next = q.expireIdle(ctx, time.Since(leadsSince))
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

// expireIdle advances the deletion of expired subscriptions, and returns when to look again.
func (q *Queues) expireIdle(ctx context.Context, availableFor time.Duration) time.Duration {
	next := idlePauseMax
	for name := range q.route.Metadata.Latest().AllGroups() {
		s := q.route.Metadata.Latest() // an earlier deletion may have taken seconds
		t := s.Catalog.Traits(catalog.Group(name))
		if t.IdleTTL == 0 || s.Group(name)[api.SubscriptionTopic] == "" {
			continue
		}
		if t.LastActive.IsZero() { // the TTL was set as a plain group setting, and counts from now
			q.touch(name)
			continue
		}
		if topic := s.Topic(s.SubscribedTopic(s.Group(name)[api.SubscriptionTopic])); topic != nil &&
			topic.ReadOnly() { // nobody can use the subscription before the mirror is promoted
			q.touch(name)
			next = min(next, activityStep(t.IdleTTL))
			continue
		}
		left := untilExpiry(t, q.cfg.Believed(), availableFor)
		if _, used := q.activity.pending.Load(name); left <= 0 && !used {
			q.expire(ctx, s, name, t)
		}
		next = min(next, left)
	}
	return next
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
