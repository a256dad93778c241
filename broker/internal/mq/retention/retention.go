// Package retention copies the retention of AMQP policies into the settings of the queues' topics.
//
// Logs know only topic settings, and so do mirrors, backups and operators. The controller therefore alters a topic
// whenever it differs from its policy. The same change saves the overridden values, which return when the policy goes.
package retention

import (
	"context"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// checkEvery is the interval at which the topics of watched queues are compared with their policies.
const checkEvery = time.Second

// overridden has the earlier values of the settings that a policy controls. An empty value was not set.
type overridden struct {
	Settings map[string]string `json:"settings"`
}

var kind = catalog.Register(catalog.Kind[overridden]{
	Name: "amqp.retention", Scope: catalog.TopicScope, Since: feature.QueuePolicies, CountMax: 1, BytesMax: 1 << 10,
})

func saved(s *metadata.State, t *metadata.Topic) catalog.Entry[overridden] {
	entry, _ := kind.Get(s.Catalog.Of(catalog.Topic(t.Name)), "") // the catalog has validated it
	return entry
}

// ByPolicy reports whether a policy has set a topic's retention.
func ByPolicy(s *metadata.State, t *metadata.Topic) bool { return saved(s, t).Version != 0 }

// Reconciler runs on every broker, and writes only on the controller.
type Reconciler struct {
	Route      *route.Router
	Directory  mq.Directory
	AlterTopic func(context.Context, api.AlterTopicRequest) (api.TopicDescription, error)

	// watched has a *mq.Queue by mq.QueueID for each durable queue that is new, or whose topic a policy may control.
	watched sync.Map
}

// QueueChanged reports a queue that was created or has new settings. It does not block.
func (r *Reconciler) QueueChanged(q *mq.Queue) {
	if q.Topic != "" && q.Subscription == "" {
		r.watched.Store(q.ID, q)
	}
}

// QueueRemoved reports a queue that was deleted.
func (r *Reconciler) QueueRemoved(q *mq.Queue) { r.watched.Delete(q.ID) }

// Run reconciles until ctx ends.
func (r *Reconciler) Run(ctx context.Context) {
	for wake.Pause(ctx, checkEvery) {
		// Only the controller forgets queues: another broker may not have seen the last change of a topic yet.
		if !r.Route.Metadata.IsLeader() || r.Route.Metadata.Level() < feature.QueuePolicies {
			continue
		}
		synced := sync.OnceValue(func() bool { return r.Route.Sync(ctx) })
		for _, value := range r.watched.Range {
			q := value.(*mq.Queue)
			if !synced() || ctx.Err() != nil {
				break
			}
			if err := r.reconcile(ctx, q); err != nil {
				r.Route.Logger.Debug("applying the retention of a policy", "topic", q.Topic, "error", err)
			}
		}
	}
}

func (r *Reconciler) reconcile(ctx context.Context, q *mq.Queue) error {
	s := r.Route.Metadata.Latest()
	t := s.Topic(q.Topic)
	if t == nil || mq.QueueID(t.ID) != q.ID || t.ReadOnly() {
		return nil
	}
	want := wanted(q.Settings)
	req, differs := plan(t, want, saved(s, t))
	if !differs {
		if len(want) == 0 {
			r.watched.CompareAndDelete(q.ID, q)
		}
		return nil
	}
	ctx, cancel := r.Route.Deadline(ctx)
	defer cancel()
	current, err := r.Directory.QueueOfTopic(ctx, q.Topic) // an outdated policy must not delete anything
	if err != nil || current.ID != q.ID || !maps.Equal(wanted(current.Settings), want) {
		return err
	}
	_, err = r.AlterTopic(ctx, req)
	return err
}

// wanted returns the topic settings that a queue's policy asks for.
func wanted(s mq.QueueSettings) map[string]string {
	want := map[string]string{}
	if s.RetentionMs != nil {
		want["retention.ms"] = strconv.FormatInt(*s.RetentionMs, 10)
	}
	if s.RetentionBytes != nil {
		want["retention.bytes"] = strconv.FormatInt(*s.RetentionBytes, 10)
	}
	return want
}

// plan returns the change that gives a topic the wanted settings, and restores those that are no longer wanted.
func plan(
	t *metadata.Topic, want map[string]string, old catalog.Entry[overridden],
) (req api.AlterTopicRequest, differs bool) {
	req = api.AlterTopicRequest{Name: t.Name, Set: maps.Clone(want)}
	next := map[string]string{}
	for key, value := range want {
		next[key] = t.Settings[key]
		differs = differs || t.Settings[key] != value
	}
	for key, earlier := range old.Value.Settings {
		switch {
		case want[key] != "":
			next[key] = earlier
		case earlier == "":
			req.Unset = append(req.Unset, key)
		default:
			req.Set[key] = earlier
		}
	}
	write := kind.Put("", overridden{next})
	if len(next) == 0 {
		write = kind.Delete("")
	}
	req.Objects = []api.ObjectWrite{write.If(old.Version)}
	return req, differs || !maps.Equal(next, old.Value.Settings)
}
