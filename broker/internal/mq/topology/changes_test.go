package topology

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/mq/selector"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// whileRouting changes the copy after a walk has found the bindings of amq.fanout, and before it follows them.
func (f fixture) whileRouting(changes ...registry.Change) {
	for _, b := range f.bindings[named("amq.fanout")] {
		b.selector = func() (*selector.Selector, error) {
			f.applyNow(changes)
			return nil, nil
		}
	}
}

func TestABindingLeadsOnlyToWhatWasBound(t *testing.T) {
	stored := func(e registry.Entry) registry.Change { return registry.Change{Entry: e} }
	removed := func(e registry.Entry) registry.Change { return registry.Change{Entry: e, Removed: true} }
	bound := func(source, destination string, toExchange bool) registry.Entry {
		return registry.Entry{
			Key: bindingKey(mq.Binding{VHost: "/", Source: source, Destination: destination, ToExchange: toExchange}),
		}
	}
	oldQueue := queueEntry(mq.QueueDefinition{Name: named("q")}, mq.QueueID{}, mq.Owner{}, declared)
	newQueue := queueEntry(mq.QueueDefinition{Name: named("q")}, mq.QueueID{1}, mq.Owner{}, declared)
	x := exchangeEntry(mq.Exchange{Name: named("x"), Type: fanout})
	toQueue, toExchange, onward := bound("amq.fanout", "q", false), bound("amq.fanout", "x", true), bound("x", "q", false)
	for name, c := range map[string]struct {
		binding registry.Entry
		changes []registry.Change
		want    []string
	}{
		"queue is declared again": {toQueue, []registry.Change{removed(oldQueue), removed(toQueue), stored(newQueue)}, nil},
		"exchange is declared again": {toExchange,
			[]registry.Change{removed(x), removed(toExchange), removed(onward), stored(x), stored(onward)}, nil},
		"snapshot replaces the exchange": {toExchange, []registry.Change{removed(toExchange), stored(x)}, nil},
		// A client that binds anew and then unbinds must lose no message.
		"queue is unbound":    {toQueue, []registry.Change{removed(toQueue)}, []string{"q"}},
		"exchange is unbound": {toExchange, []registry.Change{removed(toExchange)}, []string{"q"}},
	} {
		f := newFixture(t)
		f.applyNow([]registry.Change{stored(oldQueue), stored(x), stored(onward), stored(c.binding)})
		f.whileRouting(c.changes...)
		if got := f.routed(message("amq.fanout", "", nil)); !slices.Equal(got, c.want) {
			t.Errorf("%s: the message went to %v, want %v", name, got, c.want)
		}
	}
}

func TestSlowPoliciesDelayOnlyTheirTenant(t *testing.T) {
	const vhost = "@acme.abcdefghamcs@/"
	f, name := newFixture(t), mq.Name{VHost: vhost, Name: "q"}
	declare := func(n mq.Name) []registry.Change {
		return []registry.Change{{Entry: queueEntry(mq.QueueDefinition{Name: n}, newID(), mq.Owner{}, declared)}}
	}
	f.set(vhostEntry(mq.VHost{Name: vhost}))
	f.set(policyEntry(mq.Policy{Name: mq.Name{VHost: vhost, Name: "p"}, ApplyTo: "all"}))
	entered, release := make(chan struct{}), make(chan struct{})
	enter := sync.OnceFunc(func() { close(entered) })
	f.vhosts[vhost].policies[0].pattern = patternFunc(func(string) bool {
		enter()
		<-release
		return true
	})
	f.apply(declare(name)) // the follower goes on
	<-entered
	f.apply(append(declare(named("other")), declare(mq.Name{VHost: vhost, Name: "next"})...))
	err := f.awaitChanges(t.Context(), tenancy.Default)
	if err != nil || get(f.Topology, f.queues, named("other")).Queue == nil {
		t.Errorf("another tenant's change was not applied: %v", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := f.awaitChanges(ended, tenancy.Of(vhost)); !errors.Is(err, errLate) {
		t.Errorf("the tenant may read a copy that lacks its changes: %v", err)
	}
	close(release)
	if err := f.awaitChanges(t.Context(), tenancy.Of(vhost)); err != nil {
		t.Fatal(err)
	}
	for _, queue := range []string{"q", "next"} {
		if q := get(f.Topology, f.queues, mq.Name{VHost: vhost, Name: queue}); q.Queue == nil || q.Policy != "p" {
			t.Errorf("queue %s is %+v", queue, q.Queue)
		}
	}
	f.wg.Wait()
	if len(f.backlogs) > 0 || f.lateTenants.Load() != 0 {
		t.Errorf("%d backlogs remain, and %d count as late", len(f.backlogs), f.lateTenants.Load())
	}
}

// patternFunc is a pattern that a test observes.
type patternFunc func(name string) bool

func (p patternFunc) matches(name string) bool { return p(name) }

func TestPatternsRunWithoutTheLock(t *testing.T) {
	f, runs := newFixture(t), 0
	observed := policyEntry(mq.Policy{Name: named("observed"), ApplyTo: "all", Priority: 1})
	f.set(observed)
	f.vhosts["/"].policies[0].pattern = patternFunc(func(name string) bool {
		runs++
		free := f.mu.TryLock()
		if !free {
			t.Fatalf("the copy is locked while %q is matched", name)
		}
		f.mu.Unlock()
		return false
	})
	for name, act := range map[string]func(){
		"queue":          func() { f.queue("q", nil) },
		"exchange":       func() { f.exchange("x", direct, nil) },
		"another policy": func() { f.set(policyEntry(mq.Policy{Name: named("p"), ApplyTo: "all"})) },
		"peer's queue":   func() { f.fromPeer(queueEntry(mq.QueueDefinition{Name: named("r")}, newID(), mq.Owner{}, 0)) },
		"local queue": func() {
			_, _ = f.createLocal(mq.DeclareQueue{QueueDefinition: mq.QueueDefinition{Name: named("")}}) // it has no lease
		},
	} {
		runs = 0
		act()
		if runs == 0 {
			t.Errorf("%s: the pattern did not run", name)
		}
	}
}
