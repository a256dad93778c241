package registry

import (
	"context"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// The leader ends a lease early, so that messages return and publishers stop waiting. The holder may not know of that,
// and its clients still believe that they own their exclusive queues. So each broker that sees a lease end reserves
// those names until presence.Silence.Releases, or until the holder has a new lease.
//
// Reservations are not replicated. The broker of a new declaration and the leader both check theirs, so one of them may
// be of an older release, or have restarted since the lease ended.

// reservation is a lease that has ended while its broker may still have clients.
type reservation struct {
	epoch  uint64
	queues map[Key]bool // the exclusive ones
}

type reservations struct {
	mu       sync.Mutex
	byBroker map[api.BrokerID]*reservation
}

// reserve takes each change before the copy does. The end of a lease precedes the removal of its queues.
func (f *Follower) reserve(c Change) {
	id, all := c.Owner.Broker, &f.reservations
	if c.Owner.Epoch == 0 || id == f.route.ID {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	switch r := all.byBroker[id]; {
	case c.Kind == Lease && c.Removed:
		r = &reservation{epoch: c.Owner.Epoch, queues: map[Key]bool{}}
		all.byBroker[id] = r
		f.wg.Go(func() { f.awaitRelease(id, r) })
	case c.Kind == Lease: // a broker disconnects its clients before it asks for another lease
		delete(all.byBroker, id)
	case c.Kind == Queue && c.Removed && c.Owner.Serial != 0 && r != nil && r.epoch == c.Owner.Epoch:
		r.queues[c.Key] = true
	}
}

func (f *Follower) awaitRelease(id api.BrokerID, r *reservation) {
	var silence presence.Silence
	silence.Add(goneTimeout, f.cfg.Presence(id)) // no leader ends a lease sooner
	for !silence.Releases(cutOffTimeout) && f.reservations.of(id) == r {
		if !wake.Pause(f.ctx, expiryTick) {
			return
		}
		silence.Add(expiryTick, f.cfg.Presence(id))
	}
	f.reservations.remove(id, r)
}

func (all *reservations) of(id api.BrokerID) *reservation {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byBroker[id]
}

func (all *reservations) remove(id api.BrokerID, r *reservation) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byBroker[id] == r {
		delete(all.byBroker, id)
	}
}

// forbid reports whether a command would take a reserved name.
func (all *reservations) forbid(c Command) bool {
	if !c.storesQueue() {
		return false
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, r := range all.byBroker {
		if r.queues[c.Key] {
			return true
		}
	}
	return false
}

func (c Command) storesQueue() bool { return c.Kind == Queue && (c.Verb == Create || c.Verb == Put) }

// forbids is forbid at the leader, whose own copy may not have the last end of a lease yet. The copy then still has the
// exclusive queue, from a lease that the machine lacks.
func (f *Follower) forbids(l *leader, c Command) bool {
	if !c.storesQueue() {
		return false
	}
	if old := f.entry(c.Key); old != nil && old.Owner.Serial != 0 && old.ID != c.ID {
		if _, leased := l.machine.leases()[old.Owner.Epoch]; !leased {
			return true
		}
	}
	return f.reservations.forbid(c)
}

func (f *Follower) entry(k Key) *Entry {
	f.entriesMu.Lock()
	defer f.entriesMu.Unlock()
	return f.entries[k]
}

// onSubmit serves methodSubmit. After a Conflict, the sender tries again until its request times out.
func (f *Follower) onSubmit(l *leader, ctx context.Context, command []byte) (result, error) {
	parsed, err := parseCommands(joinCommands([][]byte{command}))
	if err != nil {
		return result{}, api.Errorf(api.CodeInvalidRequest, "routing registry: %w", err)
	}
	if f.forbids(l, parsed[0]) {
		return result{outcome: Conflict}, nil
	}
	return l.submit(ctx, parsed[0].Kind, command)
}

// Lingers reports whether a broker may still have clients although its lease has ended.
func (f *Follower) Lingers(id api.BrokerID) bool { return f.reservations.of(id) != nil }
