package dispatch

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	// enforceInterval is the pause between two rounds over the partitions that this broker leads.
	enforceInterval = time.Second
	enforcedAtOnce  = 16
)

// Clocks are those of module.Host.
type Clocks struct{ Now, Believed func() time.Time }

// enforcement is the state of Enforce between its rounds.
type enforcement struct {
	*Service
	topics map[string]*admin.Enforced // of the partitions that this broker led in the last round
}

// duty is a partition with policies to enforce.
type duty struct {
	replica  *replicas.Replica
	policies pulsar.Policies
}

// Enforce applies the policies to the partitions that this broker leads, until ctx ends.
func (s *Service) Enforce(ctx context.Context) {
	s.ready.Store(true)
	e := &enforcement{Service: s}
	for wake.Pause(ctx, enforceInterval) {
		// An operator may just have removed a policy, so nothing expires by metadata that may be old.
		if s.route.Metadata.Level() >= feature.PulsarPolicies && len(e.duties()) > 0 && s.route.Sync(ctx) {
			e.round(ctx)
		}
	}
}

// ExpiredMessages counts the messages that a TTL or a backlog quota has acknowledged, once for each subscription.
func (s *Service) ExpiredMessages() float64 { return float64(s.expired.messages.Load()) }

// ExpiredSubscriptions counts the subscriptions that have expired, once for each partition.
func (s *Service) ExpiredSubscriptions() float64 { return float64(s.expired.subscriptions.Load()) }

func (e *enforcement) round(ctx context.Context) {
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(enforcedAtOnce)
	for _, d := range e.duties() {
		g.Go(func() error {
			e.enforce(ctx, d)
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		e.route.Logger.Error("Pulsar's policies could not be applied", "error", err)
	}
}

func (e *enforcement) enforce(ctx context.Context, d duty) {
	log, err := e.route.RecordsOf(d.replica)
	q, ok := d.replica.Service().(*queue.Service)
	if err != nil || !ok {
		return
	}
	l := q.Companion().(*companion).current(e.Service, d.replica, log)
	if l == nil {
		return
	}
	ctx, cancel := e.route.Deadline(ctx)
	defer cancel()
	if err := l.enforce(ctx, d.policies); err != nil && !l.term.Over() && ctx.Err() == nil {
		e.route.Logger.Warn("Pulsar's policies could not be applied; will retry", "partition", l.tp, "error", err)
	}
}

func (e *enforcement) duties() (duties []duty) {
	state, known := e.route.Metadata.Latest(), e.topics
	e.topics = make(map[string]*admin.Enforced, len(known))
	for _, h := range e.route.Replicas().All() {
		if !h.Leads() {
			continue
		}
		if e.topics[h.TP.Topic] == nil {
			e.topics[h.TP.Topic] = e.updated(known[h.TP.Topic], state, h.TP.Topic)
		}
		if d := (duty{h, e.topics[h.TP.Topic].Policies}); d.hasWork() {
			duties = append(duties, d)
		}
	}
	return duties
}

// updated returns the current policies of a topic. cached may be nil.
func (s *Service) updated(cached *admin.Enforced, state *metadata.State, topic string) *admin.Enforced {
	if cached == nil {
		cached = &admin.Enforced{}
	}
	if err := cached.Update(state.Catalog, topic); err != nil {
		s.route.Logger.Warn("the Pulsar policies of a topic cannot be read", "topic", topic, "error", err)
	}
	return cached
}

// hasWork keeps a partition without records and cursors from getting a term.
func (d duty) hasWork() bool {
	if d.policies == (pulsar.Policies{}) {
		return false
	}
	log := d.replica.Open()
	q, ok := d.replica.Service().(*queue.Service)
	if log == nil || !ok {
		return false
	}
	start, end := log.Bounds()
	_, hasCursors := CursorsOf(q).Held()
	return hasCursors || start < end && (d.policies.NonPersistent || d.policies.CompactionBytes > 0)
}
