package queues

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Kafka's share groups (KIP-932). A share group is a subscription. Its members ask the leader of each partition, as all
// of Kafka's clients do.

// ReceiveShared implements api.ShareGroups.
func (q *Queues) ReceiveShared(ctx context.Context, req api.SharedRequest) (api.SharedMessages, error) {
	s := q.route.Metadata.Latest()
	out := api.SharedMessages{Lock: q.shareConfig(s, req.Group).For(s.Group(req.Group)).Lock}
	switch level, err := q.route.Level(feature.ShareGroups, api.CodeLeaderNotAvailable); {
	case err != nil:
		return out, err
	case level < feature.ShareGroups:
		return out, api.Errorf(api.CodePolicyViolation,
			"group %q: share groups are available once all brokers are upgraded",
			req.Group)
	case req.Group == "" || q.nameTooLong(req.Group):
		return out, api.Errorf(api.CodeInvalidRequest, "the name of a share group has 1 to %d bytes", subscriptionMax)
	case req.Max < 1 || req.Max > api.MaxReceive:
		return out, api.Errorf(api.CodeInvalidRequest, "from 1 to %d messages can be received at a time, not %d",
			api.MaxReceive, req.Max)
	}
	q.touch(req.Group)
	until, gate := time.Now().Add(req.Wait), memlimit.GateOf(ctx)
	for {
		news := make(chan struct{}, 1)
		if !gate.Enter(ctx, time.Until(until)) {
			return out, nil
		}
		attempt := req
		attempt.MaxBytes = memlimit.Shrink(gate, req.MaxBytes)
		got, next, unwatch := q.takeShared(ctx, attempt, out.Lock, news)
		var bytes int64
		for _, p := range got {
			bytes += deliveredBytes(p.Messages)
		}
		gate.Leave(bytes)
		if left := time.Until(until); len(got) == 0 && left > 0 {
			if !next.IsZero() {
				left = min(left, time.Until(next))
			}
			timer := time.NewTimer(left)
			select {
			case <-news:
			case <-timer.C:
			case <-ctx.Done():
			}
			timer.Stop()
		}
		unwatch()
		if len(got) > 0 || time.Until(until) <= 0 || ctx.Err() != nil {
			out.Partitions = got
			return out, nil
		}
	}
}

// takeShared takes what there is, beginning with any of the partitions. If there is nothing, there may be more at
// next (zero: not known), or when something is sent on news. The caller calls unwatch.
func (q *Queues) takeShared(
	ctx context.Context, req api.SharedRequest, lock time.Duration, news chan struct{},
) (got []api.SharedPartition, next time.Time, unwatch func()) {
	// The group begins in all partitions now, also in those that the fetch has no room for. If it began at their end
	// later, it would miss what is sent meanwhile.
	queues, errs := make([]partition, len(req.Partitions)), make([]error, len(req.Partitions))
	synced := sync.OnceValue(func() bool { return q.route.Sync(ctx) })
	for i, tp := range req.Partitions {
		queues[i], errs[i] = q.sharedQueue(ctx, req.Group, tp, synced)
	}
	var watches []func()
	bound := queue.FitAfterFirst
	first := q.spread.among(len(req.Partitions))
	for i := 0; i < len(req.Partitions) && req.Max > 0 && req.MaxBytes > 0; i++ {
		at := (first + i) % len(req.Partitions)
		tp, p, err := req.Partitions[at], queues[at], errs[at]
		var messages []queue.Message
		var free int
		if err == nil {
			var unwatch func()
			free, unwatch, err = q.watchShared(ctx, p, req.Group, news) // before the look, so that nothing is missed
			watches = append(watches, unwatch)
		}
		if err == nil {
			ready, soonest, e := p.Ready(req.Group)
			if !soonest.IsZero() && (next.IsZero() || soonest.Before(next)) {
				next = soonest
			}
			if err = e; err == nil && ready > 0 && free > 0 {
				messages, err = p.Take(ctx, queue.TakeRequest{Group: req.Group, Max: min(req.Max, free),
					MaxBytes: req.MaxBytes, Lock: lock, Worker: req.Worker, Bound: bound, LastAlone: true})
				q.countDeliveries(p, tp.Topic, req.Group, messages)
			}
		}
		if ctx.Err() == nil && err != nil || len(messages) > 0 {
			got = append(got, api.SharedPartition{TopicPartition: tp, Messages: appendDeliveries(nil, p, messages),
				Err: q.route.Error(err, &tp)})
		}
		if mayBeLastDelivery(messages) {
			break // a failing record of the next partition would fail this one too
		}
		req.Max -= len(messages)
		for i := range messages {
			req.MaxBytes -= queue.FramedSize(&messages[i].Record)
			bound = queue.Fit
		}
	}
	return got, next, func() {
		for _, cancel := range watches {
			cancel()
		}
	}
}

// mayBeLastDelivery reports whether a partition may have delivered a record by itself because of
// queue.TakeRequest.LastAlone, which applies from the third delivery on.
func mayBeLastDelivery(messages []queue.Message) bool {
	return len(messages) == 1 && messages[0].Count >= 3
}

// sharedQueue is a partition that this broker leads, with a share group that has begun in it. synced brings the
// metadata up to date, and says whether it could.
func (q *Queues) sharedQueue(
	ctx context.Context, group string, tp api.TopicPartition, synced func() bool,
) (partition, error) {
	h, err := q.route.LedHereNow(tp)
	if err != nil {
		return partition{}, err
	}
	s, err := queueIn(h.Service(), tp)
	if err != nil {
		return partition{}, err
	}
	r := h.Open()
	if r == nil {
		return partition{}, q.route.LeaderElsewhere(tp, api.NoBroker)
	}
	_, assigned := h.Assigned()
	p := partition{s, tp.Partition, api.PartitionID(assigned.Group)}
	if s.Begun(group) {
		return p, nil
	}
	if err := q.admitSubscription(p, api.QueueRef{Queue: tp.Topic, Subscription: group}); err != nil {
		return partition{}, err
	}
	offsets := r.Offsets()
	// A group begins only once. By old settings it could begin at the end, and would never get what is there.
	if !synced() {
		return partition{}, api.Errorf(api.CodeCoordinatorNotAvailable,
			"broker %d cannot determine the start offset of group %q right now: try again shortly", q.route.ID, group)
	}
	at, err := q.shareStart(r, group, offsets)
	if err != nil {
		return partition{}, err
	}
	// A subscription of Pub/Sub that has not begun here is in a partition that was added later, and gets all of it. One
	// that the queue names gets all that was kept for it.
	if q.subscribes(group, tp.Topic) || slices.Contains(q.named(tp.Topic), group) ||
		q.route.Metadata.Latest().Topic(tp.Topic).AwaitsSubscriptions(tp.Partition) {
		at = offsets.LogStart
	}
	return p, s.Seek(ctx, queue.Attempt{}, group, at, true)
}

// queueIn is the queue of a partition, by what this broker serves of it: nothing (nil) for a moment after an election.
func queueIn(s service.Service, tp api.TopicPartition) (*queue.Service, error) {
	switch s := s.(type) {
	case nil:
		return nil, api.Errorf(api.CodeCoordinatorNotAvailable, "the leader of %s/%d is starting: try again shortly",
			tp.Topic, tp.Partition)
	case *queue.Service:
		return s, nil
	}
	return nil, api.Errorf(api.CodeInvalidRequest, "%s/%d is internal: share groups cannot consume it", tp.Topic,
		tp.Partition)
}

// SharePositions implements api.ShareGroups.
func (q *Queues) SharePositions(ctx context.Context, group string) ([]api.SharePosition, error) {
	ctx, cancel := context.WithTimeout(ctx, q.route.CallTimeout)
	defer cancel()
	var mu sync.Mutex
	var out []api.SharePosition
	var wg panics.WaitGroup
	leaders := map[api.BrokerID]bool{}
	for name := range q.route.Metadata.Latest().AllTopics() {
		for _, id := range q.route.LeadersOf(name) {
			leaders[id] = true
		}
	}
	for id := range leaders {
		wg.Go(func() {
			list, err := methodPositions.Call(ctx, q.route.Peers, metadata.ServerAddress(id), group)
			if err != nil {
				q.route.Logger.Debug("requesting share group offsets from a broker", "group", group, "broker", id, "error", err)
			}
			mu.Lock()
			defer mu.Unlock()
			out = append(out, list...)
		})
	}
	wg.Wait()
	return out, nil
}

// onPositions serves SharePositions.
func (q *Queues) onPositions(ctx context.Context, group string) (out []api.SharePosition, err error) {
	for name := range q.route.Metadata.Latest().AllTopics() {
		list, _ := q.ledHere(name) // else this broker leads none of its partitions
		for _, p := range list {
			at, begun := p.Position(group)
			if !begun {
				continue
			}
			c, err := p.Count(ctx, group)
			if err != nil {
				continue // it has just lost its leader
			}
			out = append(out, api.SharePosition{
				TopicPartition: api.TopicPartition{Topic: name, Partition: p.number}, Offset: max(at, c.Oldest),
				Left: int64(c.Ready + c.Locked + c.Waiting + c.Dead),
			})
		}
	}
	return out, nil
}

// SeekShareGroup implements api.ShareGroups.
func (q *Queues) SeekShareGroup(ctx context.Context, group string, to api.SharePosition) error {
	if group == "" || to.Offset < 0 {
		return api.Errorf(api.CodeInvalidRequest, "a share group name and a non-negative offset are required")
	}
	if q.route.Metadata.Latest().Find(to.TopicPartition) == nil {
		return route.UnknownPartition(to.TopicPartition)
	}
	ref := api.QueueRef{Queue: to.Topic, Subscription: group}
	return q.changeAll(ctx, adminRequest{Op: opSeek,
		Browse: api.BrowseRequest{QueueRef: ref, Partition: to.Partition, From: to.Offset}})
}

// DropShareGroup has all partitions forget a share group. A subscription to one topic is still there afterwards. It
// keeps its place in that topic, or it would get all messages again.
func (q *Queues) DropShareGroup(ctx context.Context, group string) error {
	s, err := q.route.UpToDate(ctx)
	if err != nil {
		return err
	}
	topics, err := q.topicsOf(ctx, s, group)
	for _, topic := range topics {
		if err == nil && !q.subscribes(group, topic) {
			err = q.drop(ctx, api.QueueRef{Queue: topic, Subscription: group})
		}
	}
	return err
}

// topicsAtOnce is how many topics topicsOf asks about side by side.
const topicsAtOnce = 32

// topicsOf finds the topics in which a group has begun. Only the partitions know that, so topicsOf fails if a partition
// of any topic does not answer. The error does not name the topic, which the caller may not be allowed to know of.
func (q *Queues) topicsOf(ctx context.Context, s *metadata.State, group string) ([]string, error) {
	var mu sync.Mutex
	var out []string
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(topicsAtOnce)
	for name, t := range s.AllTopics() {
		if t.Kind != metadata.KindData {
			continue
		}
		g.Go(func() error {
			req := adminRequest{Op: opList, OnlyNamed: true}
			req.Browse.QueueRef = api.QueueRef{Queue: name, Subscription: group}
			replies, err := q.askLeaders(ctx, name, req)
			if err != nil && q.route.Metadata.Latest().Topic(name) != nil {
				return fmt.Errorf("topic %s: %w", name, err)
			}
			if err == nil && slices.ContainsFunc(replies, func(r adminReply) bool {
				return slices.Contains(r.Subscribers, group)
			}) {
				mu.Lock()
				defer mu.Unlock()
				out = append(out, name)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		q.route.Logger.Info("a share group cannot be deleted at the moment", "group", group, "error", err)
		return nil, api.Errorf(api.CodeCoordinatorNotAvailable,
			"group %q may have state in a partition that has no leader at the moment: try again when it has one", group)
	}
	return out, nil
}

// isShareGroup says whether a subscription to a topic has the habits of Kafka's share groups. It does, unless the topic
// is a queue, or the subscription is to this topic only (api.SubscriptionTopic).
func (q *Queues) isShareGroup(topic, subscription string) bool {
	s := q.route.Metadata.Latest()
	t := s.Topic(topic)
	return subscription != "" && t != nil && !s.TopicConfig(t, q.route.ID).Queue.Enabled &&
		settingsIn(s, topic, subscription)[api.SubscriptionTopic] == ""
}

// shareDeadLetter is what Kafka makes of a record that a share group could not process (KIP-1191). headers are those
// of deadLetter, with which a copy neither expires nor is a duplicate.
func (q *Queues) shareDeadLetter(from api.TopicPartition, d queue.Dead, headers []record.HeaderField) record.Record {
	r := record.Record{Timestamp: q.cfg.Now().UnixMilli()}
	if q.route.Metadata.Latest().GroupValue(d.Group, q.route.ID, metadata.ShareDeadCopy) == "true" {
		r.Key, r.Value, r.Headers = d.Record.Key, d.Record.Value, slices.DeleteFunc(headers, ofDeath)
	}
	for _, h := range [][2]string{
		{"topic", tenancy.Local(from.Topic)}, {"partition", fmt.Sprint(from.Partition)},
		{"offset", fmt.Sprint(d.Record.Offset)}, {"group", tenancy.Local(d.Group)},
		{"delivery.count", fmt.Sprint(d.Count)}, {"message", d.Reason},
	} {
		r.Headers = append(r.Headers, record.HeaderField{Key: api.ShareDeadHeaders + h[0], Value: []byte(h[1])})
	}
	return r
}

// shareConfig is what share groups have that do not set it by the settings of queues.
func (q *Queues) shareConfig(s *metadata.State, group string) metadata.QueueConfig {
	number := func(key string) int {
		n, _ := strconv.Atoi(s.GroupValue(group, q.route.ID, key)) // what is stored was checked
		return n
	}
	return metadata.QueueConfig{
		DeadLetter: s.GroupValue(group, q.route.ID, metadata.ShareDeadLetter),
		Deliveries: number(metadata.ShareDeliveries), Lock: time.Duration(number(metadata.ShareLock)) * time.Millisecond,
	}
}

// timeIndex finds records by their timestamps.
type timeIndex interface {
	OffsetForTimestamp(ms int64, i ...record.Isolation) (offset record.Offset, ts int64, found bool, err error)
}

// shareStart returns where a new share group begins in a partition, by share.auto.offset.reset. The offsets must have
// been read before the call, so that a record that arrives during the search is not skipped.
func (q *Queues) shareStart(log timeIndex, group string, offsets record.Offsets) (record.Offset, error) {
	reset := q.route.Metadata.Latest().GroupValue(group, q.route.ID, metadata.ShareReset)
	if reset == metadata.ShareEarliest {
		return offsets.LogStart, nil
	}
	if ageMs, ok := metadata.ShareResetAge(reset); ok {
		at, _, found, err := log.OffsetForTimestamp(max(q.cfg.Now().UnixMilli()-ageMs, 0), record.ReadCommitted)
		if found || err != nil {
			return at, err
		}
	}
	return offsets.End(record.ReadCommitted), nil
}

// watchShared returns how many more records a share group may lock in a partition, by share.partition.max.record.locks.
// It sends on news when the group may be able to take more. Without a free lock, a backlog is no news. The caller calls
// unwatch, also after an error.
func (q *Queues) watchShared(
	ctx context.Context, p partition, group string, news chan<- struct{},
) (free int, unwatch func(), _ error) {
	limit, _ := strconv.Atoi(q.route.Metadata.Latest().GroupValue(group, q.route.ID, metadata.ShareLocks))
	if limit == math.MaxInt32 {
		return limit, p.Watch(group, news), nil
	}
	commands := p.WatchCommands(group, news)
	counts, err := p.Count(ctx, group)
	if err != nil || counts.Locked >= limit {
		return 0, commands, err
	}
	all := p.Watch(group, news)
	return limit - counts.Locked, func() {
		commands()
		all()
	}, nil
}
