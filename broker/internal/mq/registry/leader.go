package registry

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const (
	// pollWait is how long the leader holds a poll when nothing changes.
	pollWait = 300 * time.Millisecond
	// currentFor is how long a follower trusts its copy after it sent a poll that was renewed.
	currentFor = 1200 * time.Millisecond
	// staleAfter is currentFor as the leader counts it, with a margin for clocks that run at different rates.
	staleAfter = currentFor + currentFor/10
	// confirmedFor is how long the leader renews polls after a quorum confirmed its leadership.
	confirmedFor = 250 * time.Millisecond

	// A lease expires after goneTimeout without a poll if its broker is dead or cut off. Package presence has the longer
	// limits for a slow broker. All must exceed staleAfter + confirmedFor. Exclusive names wait longer (reservations.go).
	goneTimeout = 3 * time.Second
	// lateAfter is the time without a poll from which the leader looks for evidence on the broker.
	lateAfter  = time.Second
	expiryTick = 250 * time.Millisecond
)

// Service is the registry on one replica. It implements service.Service.
type Service struct {
	*service.Leadership[leader]
	machine *Machine
}

// Host is what a Service needs from its broker.
type Host struct {
	// Confirm asks a quorum whether this replica still leads in a term.
	Confirm func(ctx context.Context, term uint64) error
	// Presence returns the evidence that a broker is running.
	Presence presence.Func
}

// NewService returns the service of the registry's partition.
func NewService(p service.Partition, host Host) *Service {
	m := newMachine()
	return &Service{machine: m, Leadership: service.NewLeadership(p, func(t *service.Term) (*leader, func()) {
		limits := service.QueueLimits{EventBytes: 256 << 10, QueueBytes: 16 << 20, ProposeTimeout: callTimeout}
		l := &leader{host: host, term: t, machine: m, began: time.Now(), holders: map[uint64]*holder{},
			queue: service.NewQueue[result](t, limits, joinCommands)}
		t.Go(l.expireLeases)
		return l, func() {}
	})}
}

// Machine implements service.Service.
func (s *Service) Machine() service.Machine { return s.machine }

// TopicsChanged implements service.Service. The registry does not depend on topics.
func (s *Service) TopicsChanged() {}

// leader serves followers for one term. Lock order: mu, then the machine's.
type leader struct {
	host     Host
	term     *service.Term
	machine  *Machine
	queue    service.Proposer[result]
	began    time.Time
	progress wake.Notifier // a follower has polled

	mu        sync.Mutex
	holders   map[uint64]*holder // by epoch
	confirmed time.Time          // when the latest successful confirmation began
}

// holder is what the leader knows of a broker with a lease.
type holder struct {
	broker   api.BrokerID
	version  uint64
	staleAt  time.Time        // the broker may trust its copy until then
	silence  presence.Silence // counted in ticks, so that a pause of the leader expires no lease
	expiring bool             // the lease is never renewed again
}

// refresh brings holders in line with the machine's leases. The caller holds mu.
func (l *leader) refresh() {
	leases := l.machine.leases()
	maps.DeleteFunc(l.holders, func(epoch uint64, _ *holder) bool { _, ok := leases[epoch]; return !ok })
	for epoch, broker := range leases {
		if l.holders[epoch] == nil { // the previous leader may have renewed it
			l.holders[epoch] = &holder{broker: broker, staleAt: l.began.Add(confirmedFor + staleAfter)}
		}
	}
}

// poll records a renewal before it reads the changes. A command thus either waits for the follower, or is in the reply.
func (l *leader) poll(ctx context.Context, p poll) (update, error) {
	renewed, confirmed := l.renew(p)
	l.progress.Notify()
	if !confirmed {
		if err := l.confirm(ctx); err != nil {
			return update{}, err
		}
	}
	if changed := l.machine.changed.Wait(); p.wait && l.machine.version() == p.version {
		select {
		case <-changed:
		case <-time.After(pollWait):
		case <-ctx.Done():
		case <-l.term.Context().Done():
		}
	}
	u, err := l.machine.since(p.version)
	u.renewed = renewed && !u.behind
	return u, err
}

func (l *leader) renew(p poll) (renewed, confirmed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refresh()
	if h := l.holders[p.epoch]; h != nil && !h.expiring && p.version <= l.machine.version() {
		h.version, h.staleAt, h.silence = max(h.version, p.version), time.Now().Add(staleAfter), presence.Silence{}
		renewed = true
	}
	return renewed, time.Since(l.confirmed) < confirmedFor
}

func (l *leader) confirm(ctx context.Context) error {
	began := time.Now()
	if err := l.host.Confirm(ctx, l.term.Number()); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.confirmed = began
	return nil
}

func (l *leader) snapshot(ctx context.Context, _ struct{}) (update, error) {
	if err := l.confirm(ctx); err != nil {
		return update{}, err
	}
	return l.machine.snapshot(), nil
}

func (l *leader) submit(ctx context.Context, kind Kind, command []byte) (result, error) {
	res, err := l.queue.Propose(ctx, command)
	if err == nil && kind != Lease {
		_, err = l.barrier(ctx, res.version)
	}
	return res, err
}

// barrier returns when no broker trusts a copy older than a version.
func (l *leader) barrier(ctx context.Context, version uint64) (none struct{}, _ error) {
	if version > l.machine.version() {
		return none, l.term.Ended()
	}
	// Renewals from now on carry the version, so they do not extend the wait.
	limit := time.Now().Add(confirmedFor + staleAfter)
	for {
		progress := l.progress.Wait()
		wait := min(time.Until(l.lastStale(version)), time.Until(limit))
		if wait <= 0 {
			return none, nil
		}
		select {
		case <-progress:
		case <-time.After(wait):
		case <-ctx.Done():
			return none, service.TimedOut(ctx)
		case <-l.term.Context().Done():
			return none, l.term.Ended()
		}
	}
}

// lastStale returns when the last copy older than a version becomes stale.
func (l *leader) lastStale(version uint64) (last time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refresh()
	for _, h := range l.holders {
		if h.version < version && h.staleAt.After(last) {
			last = h.staleAt
		}
	}
	return last
}

func (l *leader) expireLeases() {
	for ctx := l.term.Context(); wake.Pause(ctx, expiryTick); {
		for _, owner := range l.tick() {
			_, _ = l.queue.Propose(ctx, leaseCommand(endLease, owner, mq.QueueID{})) // the next tick retries
		}
	}
}

// tick returns the leases to end.
func (l *leader) tick() (due []mq.Owner) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refresh()
	for _, epoch := range slices.Sorted(maps.Keys(l.holders)) {
		h := l.holders[epoch]
		state := presence.Heard
		if h.silence.Total() >= lateAfter {
			state = l.host.Presence(h.broker)
		}
		h.silence.Add(expiryTick, state)
		if h.expiring || h.silence.EndsLease(goneTimeout) {
			h.expiring = true
			due = append(due, mq.Owner{Broker: h.broker, Epoch: epoch})
		}
	}
	return due
}

func leaseCommand(verb Verb, owner mq.Owner, nonce mq.QueueID) []byte {
	return putCommand(nil, Command{Verb: verb, Entry: Entry{Key: leaseKey(owner.Broker), Owner: owner, ID: nonce}})
}
