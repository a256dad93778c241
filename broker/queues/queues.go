// Package queues implements api.Queues. Each partition of a queue's topic gives out its own messages, where it is led
// (package queue). The code here makes one queue of them: a client may ask any broker, which finds the leaders.
//
//	send.go, receive.go, settle.go  the way of a message
//	lookouts.go                     how workers wait for messages
//	watches.go, views.go            how leaders report new messages, and waiting workers follow leaders
//	settings.go, settingssweep.go   parsed settings, and their changes
//	listing.go                      pages and changes of subscriptions
//	locks.go                        which deliveries still hold their locks
//	shares.go                       share groups, whose members ask the leaders themselves
//	dead.go                         messages that no worker could deal with
//	retries.go                      the retry rules of SQS and Pub/Sub
//	policies.go                     the rules of queues that are declared through AMQP
//	subscriptions.go                subscriptions to one topic, and where they go on
//	asqueue.go                      subscriptions that are queues
//	idle.go, retained.go            subscriptions that expire, or outlive their topic
//	admin.go                        counting and browsing queues
//	exists.go                       whether a topic has a subscription
//	memory.go                       what replicas charge to the broker's memory
//	purge.go                        purges, and their IDs
//	once.go                         purges, seeks and drops that arrive twice
//	calls.go                        what brokers ask one another for all that
package queues

import (
	"context"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition/wallclock"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record/filter"
)

// Config is what Queues need beside a Router. All of it is required, but for OpenMax, Believed and Memory.
type Config struct {
	Now   func() time.Time // the wall clock
	Guard *wallclock.Guard // of time.Now
	// Sync is queue.Config.Sync. Messages may expire once it has returned true.
	Sync func(context.Context) bool
	// Append appends a batch, whichever broker leads its partition.
	Append func(context.Context, api.AppendRequest) (api.AppendResult, error)
	// Validate returns nil, or the outcome of schema validation for each message. It may add headers. It is optional.
	Validate func(context.Context, *metadata.Topic, []api.Message) []error
	// OpenMax is how many messages a subscription may have in memory, in each partition; 0: as many as package queue
	// says.
	OpenMax int
	// Believed is Now, but does not follow a jump ahead. Idle subscriptions expire by it; nil: they never do.
	Believed func() time.Time
	// Memory bounds the state of all subscriptions on this broker; nil: there is no limit.
	Memory *queue.MemoryPool
}

// Queues are all queues of the cluster, as seen from one broker.
type Queues struct {
	route    *route.Router
	cfg      Config
	takes    calls.Batcher[api.ReceiveRequest, []api.Delivery]
	settles  calls.Batcher[settleRequest, []*api.Error]
	lookouts lookouts
	spread   spread
	activity activity
	accounts accounts
	caches   settingsCaches
	policies Policies // may be nil

	views         views
	watches       watches
	registrations calls.Batcher[watchRequest, int]
	notices       calls.Batcher[notice, struct{}]
}

var _ api.Queues = (*Queues)(nil)

// New returns Queues, which are to be closed. Other brokers get answers from Serve on.
func New(r *route.Router, cfg Config) *Queues {
	q := &Queues{
		route: r, cfg: cfg, spread: spread{source: *rand.NewPCG(uint64(r.ID), 0)},
		takes:   calls.NewBatches(methodTake, r.Peers, takePatience*r.CallTimeout),
		settles: calls.NewBatches(methodSettle, r.Peers, settlePatience*r.CallTimeout),

		lookouts:      lookouts{by: map[api.QueueRef]*lookout{}},
		views:         views{by: map[string]*heldView{}},
		watches:       watches{by: map[api.QueueRef]*watch{}},
		registrations: calls.NewBatches(methodWatch, r.Peers, r.CallTimeout),
		notices:       calls.NewBatches(methodNotice, r.Peers, r.CallTimeout),
	}
	q.accounts.of = map[*replicas.Replica]*queue.Account{}
	q.activity.wake = make(chan struct{}, 1)
	q.takes.SetUndo(func(req api.ReceiveRequest, taken []api.Delivery) { q.giveBack(req.QueueRef, taken) })
	return q
}

// Serve answers other brokers from now on.
func (q *Queues) Serve() {
	q.takes.Handle(route.Coded(q.route, q.takeHere))
	q.settles.Handle(route.Coded(q.route, q.onSettle))
	q.registrations.Handle(route.Coded(q.route, q.onWatch))
	q.notices.Handle(q.onNotice)
	methodReady.Handle(q.route.Peers, route.Coded(q.route, q.onReady))
	methodLocks.Handle(q.route.Peers, route.Coded(q.route, q.onLocks))
	methodAdmin.Handle(q.route.Peers, route.Coded(q.route, q.onAdmin))
	methodInherit.Handle(q.route.Peers, route.Coded(q.route, q.onInherit))
	methodPositions.Handle(q.route.Peers, route.Coded(q.route, q.onPositions))
	q.route.Go(q.watchViews)
	q.route.Go(q.sweepSettings)
	if q.cfg.Memory != nil {
		q.route.Go(q.releaseAccounts)
	}
	if q.cfg.Believed != nil {
		q.route.Go(q.watchIdle)
	}
}

// Close ends calls to other brokers.
func (q *Queues) Close() {
	q.takes.Close()
	q.settles.Close()
	q.registrations.Close()
	q.notices.Close()
}

// NewService makes the queue of one partition. Where nobody uses it, it costs next to nothing.
func (q *Queues) NewService(h *replicas.Replica) *queue.Service {
	// If the topic is deleted and retained, the replica runs under the old name until it is reopened.
	t, _ := h.Assigned()
	id := t.ID
	settings := &settingsCache{topic: t.Name, id: id, latest: q.route.Metadata.Latest, parse: q.parseSettings,
		all: &q.caches}
	return queue.New(q.withPolicy(t.Name, id, queue.Config{
		Partition: h, Machine: queue.NewMachine(q.route.Logger), Settings: settings.get, Sync: q.cfg.Sync,
		Guard: q.cfg.Guard, Logger: q.route.Logger, Changes: settings.changes, Account: q.openAccount(h),
		Inflow: h.Inflow,
		Records: func() queue.Records {
			if r := h.Open(); r != nil {
				return r
			}
			return nil
		},
		Bury: func(ctx context.Context, topic string, dead []queue.Dead) []error {
			from := h.TP
			from.Topic = q.route.Metadata.Latest().CurrentName(from.Topic, id)
			return q.bury(ctx, from, topic, dead)
		},
		GiveBack: func(group string, messages []queue.Message) {
			list := appendDeliveries(nil, partition{number: h.TP.Partition, id: api.PartitionID(h.Group)}, messages)
			q.giveBackLater(api.QueueRef{Queue: h.TP.Topic, Subscription: group}, list)
		},
	}))
}

// DeadLetterTopicOf returns the topic that gets the dead letters of a queue or subscription, or "" if there is none.
func (q *Queues) DeadLetterTopicOf(s *metadata.State, of api.QueueRef) string {
	return q.parseSettings(s, of.Queue, of.Subscription).DeadLetter
}

// parseSettings finds the settings of a subscription: its own, and else those of its topic. In a topic that is no queue
// it is a share group, and has those of share groups instead of the topic's.
func (q *Queues) parseSettings(s *metadata.State, topic, group string) queue.Settings {
	t := s.Topic(topic)
	if t == nil {
		return queue.Settings{}
	}
	c := s.TopicConfig(t, q.route.ID).Queue
	queueTopic, own := c.Enabled, settingsIn(s, topic, group)
	if group != "" && !c.Enabled {
		c = q.shareConfig(s, group)
		if own[api.SubscriptionTopic] != "" {
			c.DeadLetter = own[metadata.ShareDeadLetter] // its clients would not know of the brokers' default
		}
	}
	if group != "" {
		c = c.For(own)
	} else {
		c.Priorities = c.Priorities || t.Settings[topicrules.AMQPPriorities] == "true"
		c = c.For(nil) // drops priorities that two alterations at the same time have put beside what excludes them
	}
	if c.DeadLetter == api.OriginalTopic(topic) { // else its dead letters would come back to it
		c.DeadLetter = ""
	}
	out := queue.Settings{
		Lock: c.Lock, Delay: c.Delay, Order: c.Order, Dedup: c.Dedup, Deliveries: c.Deliveries, Backoff: c.Backoff,
		BackoffMax: c.BackoffMax, OpenMax: q.cfg.OpenMax,
		DeadLetter: c.DeadLetter, Expire: c.Expire, Priorities: c.Priorities, Queue: queueTopic,
	}
	if c.DeadLetter == "" && (group == "" || queueTopic || own[api.SubscriptionTopic] != "") { // not a share group
		out.Deliveries = 0
	}
	if own != nil {
		out.Saved = s.Catalog.Traits(catalog.Group(group)).SavedUntil
	}
	if t.RetentionPaused() && !routesOnExpiry(s, t) {
		out.ExpiryStopsAt = s.PausedAtMs(t)
	}
	if s.Level < feature.QueueFacts {
		out.KeysOnly, out.Priorities = true, false
	}
	for name := range strings.SplitSeq(c.Only, ",") {
		if name = strings.TrimSpace(name); name != "" {
			out.Only = append(out.Only, name)
		}
	}
	out.NoRules, out.FanOut = s.Level < feature.KeyRules, s.Level >= feature.FanOut
	out.TTLHistory = s.Level >= feature.QueuePolicies
	out.SkippedPages = s.Level >= feature.SelectorBacklogs
	out.Runs = s.Level >= feature.QueueRuns
	if s.Level >= feature.HeldMessages {
		out.HoldMore = true
	}
	out.NoStock, out.NoKeyPages = s.Level < feature.Piggyback, s.Level < feature.KeyPages
	if group == "" {
		traits := s.Catalog.Traits(catalog.Topic(topic))
		out.FIFO, out.Fair = traits.FIFO, traits.Fair
		if traits.DropAfter > 0 && out.Expire == 0 {
			out.Expire, out.Drop = traits.DropAfter, true
		}
	}
	out.AsQueue = own[api.SubscriptionQueue] != ""
	out.SentDelay = group == ""
	out.Paused = s.Paused(t, group)
	addRetryRules(&out, s, topic, group)
	out.Filter, _ = filter.Parse(c.Filter) // it was checked
	return out
}

// settingsIn are a group's own settings, as far as they hold in a topic. Those of a subscription to another topic do
// not: its filter and expiry would end messages that a share group of its name is waiting for.
func settingsIn(s *metadata.State, topic, group string) map[string]string {
	own := s.Group(group)
	if id := own[api.SubscriptionTopic]; id != "" && s.SubscribedTopic(id) != topic {
		return nil
	}
	return own
}

// findQueue finds the topic of a queue. Errors: CodeUnknownTopicOrPartition, CodeInvalidRequest if the topic is not a
// queue and no subscription is named.
func (q *Queues) findQueue(ctx context.Context, ref api.QueueRef) (*metadata.Topic, error) {
	if q.nameTooLong(ref.Subscription) {
		return nil, api.Errorf(api.CodeInvalidRequest, "the name of a subscription has at most %d bytes", subscriptionMax)
	}
	t, err := q.findTopic(ctx, ref.Queue)
	if err != nil {
		return nil, q.retryIfRetained(ref, err)
	}
	if ref.Subscription == "" && !q.route.Metadata.Latest().TopicConfig(t, q.route.ID).Queue.Enabled {
		return nil, api.Errorf(api.CodeInvalidRequest,
			"topic %q is not a queue: set queue=true", ref.Queue)
	}
	return t, nil
}

// findTopic finds a topic that may have subscriptions. Errors: CodeUnknownTopicOrPartition, CodeInvalidRequest.
func (q *Queues) findTopic(ctx context.Context, name string) (*metadata.Topic, error) {
	level, err := q.route.Level(feature.Queues, api.CodeLeaderNotAvailable)
	if err != nil {
		return nil, err
	}
	if level < feature.Queues {
		return nil, api.Errorf(api.CodePolicyViolation,
			"queues need feature level %d and the cluster has %d: upgrade all brokers first", feature.Queues, level)
	}
	t, err := q.route.FindTopic(ctx, name)
	if err == nil && t.Kind != metadata.KindData {
		return nil, api.Errorf(api.CodeInvalidRequest, "topic %q is internal: it has no messages", name)
	}
	return t, err
}

// subscriptionMax bounds the name of a subscription.
const subscriptionMax = 249

// nameTooLong checks the name of a subscription. A prefix counts unless its tenant exists, because a cluster without
// tenants may have brokers that cannot decode a longer name.
func (q *Queues) nameTooLong(name string) bool {
	if len(name) <= subscriptionMax {
		return false
	}
	k, local := tenancy.Split(name)
	return len(local) > subscriptionMax || q.route.Metadata.Latest().Tenant(k) == nil
}

// partition is the queue of a partition that this broker leads.
type partition struct {
	*queue.Service
	number int32
	id     api.PartitionID
}

// ledHere are those partitions of a queue that this broker leads and serves. CodeNotLeader: there are none.
func (q *Queues) ledHere(topic string) ([]partition, error) {
	var out []partition
	if t := q.route.Metadata.Latest().Topic(topic); t != nil {
		for i, p := range t.Partitions {
			h, err := q.route.LedHereNow(api.TopicPartition{Topic: topic, Partition: int32(i)})
			if err != nil {
				continue
			}
			if s, ok := h.Service().(*queue.Service); ok {
				out = append(out, partition{s, int32(i), api.PartitionID(p.Group)})
			}
		}
	}
	if len(out) == 0 {
		return nil, api.Errorf(api.CodeNotLeader, "broker %d leads no partition of %q", q.route.ID, topic)
	}
	return out, nil
}

// routesOnExpiry reports whether a paused topic holds scheduled or delayed messages, and was not restored apart
// from the cluster that has their routes. Its messages are delivered by expiring, so their expiry must not pause.
func routesOnExpiry(s *metadata.State, t *metadata.Topic) bool {
	withCluster := t.Origin == nil || !t.Origin.Paused || s.Restored != nil && s.Restored.Backup == t.Origin.Backup
	_, schedules := destination.SchedulerOf(tenancy.Local(t.Name))
	return withCluster && t.Incarnation != 0 && schedules
}
