package readersmodule

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queues"
	"github.com/flotilla-log/flotilla/proto/record"
)

// queueSource is the module.ReaderSource of all that package queue delivers to.
type queueSource struct {
	host   *module.Host
	survey *survey
}

func (queueSource) ReaderKinds() []readers.Kind {
	return []readers.Kind{readers.Queue, readers.Subscription, readers.ShareGroup, readers.PubSubSubscription}
}

// Readers tries again while leaders change.
func (s queueSource) Readers(ctx context.Context, q module.ReaderQuery) (readers.List, error) {
	for {
		moved := s.host.Route.WatchLeaders()
		list, err := s.readers(ctx, q)
		if err == nil || !api.CodeOf(err).Retriable() || !moved(ctx) {
			return list, err
		}
	}
}

func (s queueSource) readers(ctx context.Context, q module.ReaderQuery) (list readers.List, _ error) {
	t, state := q.Topic, s.host.Route.Metadata.Latest()
	refs, omitted, err := s.choose(ctx, state, q)
	if err != nil || len(refs) == 0 {
		return list, err
	}
	found := s.survey.measure(ctx, []*metadata.Topic{t}, refs, question{Positions: q.Name != ""})
	if found.failed[t.Name] {
		return list, errNoLeader(t)
	}
	for _, m := range found.measures {
		r := queueReader(state, t, m)
		r.DeadLetter = s.host.Queues.DeadLetterTopicOf(state, api.QueueRef{Queue: t.Name, Subscription: m.Name})
		list.Readers = append(list.Readers, r)
	}
	list.Omitted = omitted
	return list, nil
}

// choose returns the readers to measure, and how many others there are.
func (s queueSource) choose(
	ctx context.Context, state *metadata.State, q module.ReaderQuery,
) (refs []ref, omitted int64, _ error) {
	t := q.Topic
	if q.Name == "" {
		found := s.survey.estimate(ctx, []*metadata.Topic{t}, false)
		if found.failed[t.Name] {
			return nil, 0, errNoLeader(t)
		}
		refs, omitted = found.largest()
		return refs, omitted, nil
	}
	if q.Selects(t.Name) && hasWorkers(state, t) {
		refs = append(refs, ref{Topic: t.Name})
	}
	for _, name := range storedNames(q) {
		exists, err := hasSubscription(ctx, s.host.Queues, t, name)
		if err != nil {
			return nil, 0, err
		}
		// A paused subscription cannot begin, and must be found to be resumed.
		if (exists || state.Paused(t, name)) && reads(state, name) {
			refs = append(refs, ref{Topic: t.Name, Name: name})
		}
	}
	return refs, 0, nil
}

// storedNames returns the names of groups that a query with a name selects.
func storedNames(q module.ReaderQuery) []string {
	if tenancy.Of(q.Name) != tenancy.Default {
		return []string{q.Name}
	}
	return slices.Compact([]string{q.Name, tenancy.Of(q.Topic.Name).Qualify(q.Name)})
}

func hasSubscription(ctx context.Context, q *queues.Queues, t *metadata.Topic, name string) (bool, error) {
	exists, err := q.HasSubscription(ctx, api.QueueRef{Queue: t.Name, Subscription: name})
	if err != nil && api.CodeOf(err) == api.CodeInvalidRequest { // no subscription can have such a name
		return false, nil
	}
	return exists, err
}

func errNoLeader(t *metadata.Topic) error {
	return api.Errorf(api.CodeLeaderNotAvailable, "a partition of %q has no leader that answers: try again", t.Name)
}

// retainsFor returns the subscriptions in a queue's subscriptions.only.
func retainsFor(s *metadata.State, t *metadata.Topic) (names []string) {
	if !isQueue(s, t) {
		return nil
	}
	for name := range strings.SplitSeq(t.Settings[metadata.SubscriptionsOnly], ",") {
		if name := strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return names
}

func isQueue(s *metadata.State, t *metadata.Topic) bool {
	return s.TopicConfig(t, api.NoBroker).Queue.Enabled
}

// hasWorkers reports whether a topic is a queue that delivers to workers of its own.
func hasWorkers(s *metadata.State, t *metadata.Topic) bool {
	return isQueue(s, t) && len(retainsFor(s, t)) == 0
}

// reads is false for the snapshots of Pub/Sub, and for subscriptions that are detached or being deleted.
func reads(s *metadata.State, subscription string) bool {
	traits := s.Catalog.Traits(catalog.Group(subscription))
	return traits.SavedUntil.IsZero() && !traits.Detached
}

func subscriptionKind(s *metadata.State, t *metadata.Topic, name string) readers.Kind {
	set := s.Group(name)
	switch bound := s.SubscribedTopic(set[api.SubscriptionTopic]) == t.Name; {
	case bound && set[api.SubscriptionQueue] == "":
		return readers.PubSubSubscription
	case bound, isQueue(s, t):
		return readers.Subscription
	}
	return readers.ShareGroup
}

func queueReader(s *metadata.State, t *metadata.Topic, m *measure) readers.Reader {
	r := readers.New(readers.Queue, t.Name)
	if m.Name != "" {
		r = readers.New(subscriptionKind(s, t, m.Name), m.Name)
	} else if traits := s.Catalog.Traits(catalog.Topic(t.Name)); traits.Fair || traits.FIFO {
		r.Protocol = "sqs"
	}
	if r.Kind == readers.ShareGroup {
		r.Clients = 0 // its coordinator adds the members
	}
	r.Backlog, r.InFlight, r.AgeMs, r.Paused = m.Backlog, m.InFlight, m.AgeMs, s.Paused(t, m.Name)
	r.Positions, r.Rates = map[int32]record.Offset{}, m.Rates
	for _, p := range m.Positions {
		r.Positions[p.Partition] = p.Offset
	}
	return r
}

// AlterReader refuses a reset or deletion while consumers or members are connected, because they hold messages.
func (s queueSource) AlterReader(ctx context.Context, c module.ReaderChange) error {
	of := api.QueueRef{Queue: c.Topic.Name}
	if c.Reader.Kind.Family() == readers.Subscription {
		of.Subscription = c.Reader.Name
	}
	switch {
	case c.Action == readers.Pause, c.Action == readers.Resume:
		return s.setPaused(ctx, c.Topic, of.Subscription, c.Action == readers.Pause)
	case c.Action == readers.Delete && of.Subscription == "":
		return c.Refuse("it is deleted with its topic and all other readers: 'flotilla topic readers " +
			tenancy.Local(c.Topic.Name) + "' lists them")
	case c.Reader.Clients > 0:
		return readers.RefuseConnected(c.Action, c.Reader)
	case c.DryRun:
		return nil
	case c.Action == readers.Reset:
		return s.host.Queues.SeekQueue(ctx, of, api.QueuePosition{Kind: c.To.Kind, Timestamp: c.To.Timestamp})
	case slices.Contains(retainsFor(s.host.Route.Metadata.Latest(), c.Topic), of.Subscription):
		return c.Refuse("it would begin anew: first remove it from the topic's " + metadata.SubscriptionsOnly +
			" with 'flotilla topic alter'")
	case c.Reader.Kind == readers.PubSubSubscription:
		return s.deleteBound(ctx, c.Topic, of)
	}
	if err := s.host.Queues.DropSubscription(ctx, of); err != nil {
		return err
	}
	return s.setPaused(ctx, c.Topic, of.Subscription, false)
}

// setPaused returns when all brokers that answer have the setting.
func (s queueSource) setPaused(ctx context.Context, t *metadata.Topic, subscription string, paused bool) error {
	if subscription == "" {
		req := api.AlterTopicRequest{Name: t.Name, Unset: []string{metadata.DeliveryPaused}}
		if paused {
			req = api.AlterTopicRequest{Name: t.Name, Set: map[string]string{metadata.DeliveryPaused: "true"}}
		}
		_, err := s.host.Topics.AlterTopic(ctx, req)
		return err
	}
	return s.host.Route.ChangeWith(ctx, func(state *metadata.State) (metadata.Command, error) {
		if cmd := state.SetPaused(t, subscription, paused); cmd != nil {
			return cmd, nil
		}
		return nil, nil
	})
}

// deleteBound marks a Pub/Sub subscription first, which stops its receivers. Then the partitions drop it. Its settings
// go last, so that a Pub/Sub client can finish the deletion after a crash.
func (s queueSource) deleteBound(ctx context.Context, t *metadata.Topic, of api.QueueRef) error {
	change := func(edit func(cmd *metadata.AlterGroup, set map[string]string)) error {
		return s.host.Route.ChangeWith(ctx, func(state *metadata.State) (metadata.Command, error) {
			if subscriptionKind(state, t, of.Subscription) != readers.PubSubSubscription {
				return nil, api.Errorf(api.CodeUnknownGroup, "the subscription %q was deleted meanwhile", of.Subscription)
			}
			cmd := &metadata.AlterGroup{Group: of.Subscription, If: state.GroupFingerprint(of.Subscription)}
			edit(cmd, state.Group(of.Subscription))
			return cmd, nil
		})
	}
	err := change(func(cmd *metadata.AlterGroup, _ map[string]string) {
		cmd.Set = map[string]string{api.SubscriptionDetached: api.SubscriptionDeleting}
	})
	if err != nil {
		return err
	}
	if err := s.host.Queues.DropSubscription(ctx, of); err != nil {
		return err
	}
	return change(func(cmd *metadata.AlterGroup, set map[string]string) { cmd.Unset = slices.Sorted(maps.Keys(set)) })
}
