package module

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/service"
)

// Set has all modules of one broker. A method that shares its name with one of Module calls it on each module, in the
// order of the list, and stops at the first error. Stop and Close go in reverse order.
type Set struct {
	Validator        Validator
	KeyPlacer        KeyPlacer
	Cursors          Cursors
	DeadLetterRouter DeadLetterRouter
	Dispatcher       Dispatcher

	modules      []Module
	services     map[string]func(*replicas.Replica) service.Service // by State.Topic
	newCompanion func() queue.Companion
}

// NewSet panics if two modules claim the same topic, the companion or a role, or if a role has no module.
func NewSet(modules []Module) *Set {
	s := &Set{Validator: only[Validator](modules), KeyPlacer: only[KeyPlacer](modules), modules: modules,
		Cursors: only[Cursors](modules), DeadLetterRouter: only[DeadLetterRouter](modules),
		Dispatcher: only[Dispatcher](modules), services: map[string]func(*replicas.Replica) service.Service{}}
	for _, m := range modules {
		s.claim(m.State())
	}
	return s
}

func (s *Set) claim(state State) {
	if state.Topic != "" {
		if s.services[state.Topic] != nil {
			panic("module: two modules keep their state in " + state.Topic)
		}
		s.services[state.Topic] = state.NewService
	}
	if state.NewCompanion != nil {
		if s.newCompanion != nil {
			panic("module: two modules have a companion")
		}
		s.newCompanion = state.NewCompanion
	}
}

// StateTopics returns the names of the modules' internal topics.
func (s *Set) StateTopics() []string { return slices.Sorted(maps.Keys(s.services)) }

// NewService returns the service of a replica of an internal topic, or nil if the topic belongs to no module.
func (s *Set) NewService(h *replicas.Replica) service.Service {
	if newService := s.services[h.TP.Topic]; newService != nil {
		return newService(h)
	}
	return nil
}

// AttachCompanion adds the modules' service, if there is one, to the queue of a partition with records.
func (s *Set) AttachCompanion(q *queue.Service) {
	if s.newCompanion != nil {
		q.Attach(s.newCompanion())
	}
}

// Open opens all modules.
func (s *Set) Open(h *Host) {
	for _, m := range s.modules {
		m.Open(h)
	}
}

// Start starts all modules, and returns their operations.
func (s *Set) Start() ops.Implementations {
	var operations []any
	for _, m := range s.modules {
		m.Start()
		operations = append(operations, m.Operations())
	}
	return ops.Implement(operations...)
}

// Flush flushes all modules.
func (s *Set) Flush(ctx context.Context) {
	for _, m := range s.modules {
		m.Flush(ctx)
	}
}

// Stop stops all modules.
func (s *Set) Stop() {
	for _, m := range slices.Backward(s.modules) {
		m.Stop()
	}
}

// Close closes all modules.
func (s *Set) Close() {
	for _, m := range slices.Backward(s.modules) {
		m.Close()
	}
}

func (s *Set) each(call func(Module) error) error {
	for _, m := range s.modules {
		if err := call(m); err != nil {
			return err
		}
	}
	return nil
}

// CheckCut returns the first objection to a backup's cut.
func (s *Set) CheckCut(before, after *metadata.State) error {
	return s.each(func(m Module) error { return m.CheckCut(before, after) })
}

// AdaptCopy lets all modules change the settings of a restored topic.
func (s *Set) AdaptCopy(c Copy) {
	for _, m := range s.modules {
		m.AdaptCopy(c)
	}
}

// Copiers returns those of all modules.
func (s *Set) Copiers() (copiers []Copier) {
	for _, m := range s.modules {
		if c := m.Copier(); c != nil {
			copiers = append(copiers, c)
		}
	}
	return copiers
}

// Unmirrored returns one list for each module whose Copier is not among the named ones.
func (s *Set) Unmirrored(ctx context.Context, topics []*metadata.Topic, copiers []string) (lists [][]Item, _ error) {
	err := s.each(func(m Module) error {
		if c := m.Copier(); c != nil && slices.Contains(copiers, c.Name()) {
			return nil
		}
		items, err := m.Unmirrored(ctx, topics)
		lists = append(lists, items)
		return err
	})
	return lists, err
}

// CheckTenantDeletion returns the first objection to deleting a tenant without force.
func (s *Set) CheckTenantDeletion(ctx context.Context, k tenancy.Key) error {
	return s.each(func(m Module) error { return m.CheckTenantDeletion(ctx, k) })
}

// CheckGrowth returns the first objection to adding partitions.
func (s *Set) CheckGrowth(ctx context.Context, t *metadata.Topic, automatic bool) error {
	return s.each(func(m Module) error { return m.CheckGrowth(ctx, t, automatic) })
}

// Inherits reports whether any module needs added partitions to get the topic's subscriptions.
func (s *Set) Inherits(t *metadata.Topic) bool {
	return slices.ContainsFunc(s.modules, func(m Module) bool { return m.Inherits(t) })
}

// FinishGrowth gives the subscriptions of all modules to a topic's pending partitions.
func (s *Set) FinishGrowth(ctx context.Context, t *metadata.Topic) error {
	return s.each(func(m Module) error { return m.FinishGrowth(ctx, t) })
}

// ReaderSources returns the modules through which clients read topics.
func (s *Set) ReaderSources() (sources []ReaderSource) {
	for _, m := range s.modules {
		if len(m.ReaderKinds()) > 0 {
			sources = append(sources, m)
		}
	}
	return sources
}

// Readers returns the readers of all modules for a brief query, ordered by kind and name.
func (s *Set) Readers(ctx context.Context, t *metadata.Topic) (all []readers.Reader, _ error) {
	err := s.each(func(m Module) error {
		list, err := m.Readers(ctx, ReaderQuery{Topic: t, Brief: true})
		all = append(all, list.Readers...)
		return err
	})
	slices.SortFunc(all, func(a, b readers.Reader) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return all, err
}

// KeepsHistory reports whether any module needs a queue's acknowledged records.
func (s *Set) KeepsHistory(state *metadata.State, t *metadata.Topic) bool {
	return slices.ContainsFunc(s.modules, func(m Module) bool { return m.KeepsHistory(state, t) })
}

// Status joins the statuses of all modules.
func (s *Set) Status() (all Status) {
	for _, m := range s.modules {
		status := m.Status()
		all.Warnings = append(all.Warnings, status.Warnings...)
		all.Pools = append(all.Pools, status.Pools...)
	}
	return all
}
