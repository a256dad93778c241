package registry

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	pollTimeout = time.Second
	// renewEvery is the interval of the polls that only renew the lease.
	renewEvery  = time.Second
	callTimeout = 3 * time.Second
	// snapshotTimeout limits the transfer of all entries.
	snapshotTimeout = 15 * time.Second
	// cutOffTimeout is how long a broker keeps its clients while it is cut off from the registry's leader or quorum. The
	// other brokers reserve what those clients own for as long.
	cutOffTimeout = 15 * time.Second
	// RequestTimeout limits a request with all its retries. It outlasts the reservations of a broker that is cut off.
	RequestTimeout = 30 * time.Second
)

var partitionName = api.TopicPartition{Topic: mq.RegistryTopic}

// partition returns nil until the registry exists.
func (f *Follower) partition() *metadata.Partition {
	if t := f.route.Metadata.Latest().Topic(mq.RegistryTopic); t != nil && t.Internal {
		return t.Partitions[0]
	}
	return nil
}

// Exists reports whether this broker's metadata has the registry.
func (f *Follower) Exists() bool { return f.partition() != nil }

// Leads reports whether this broker leads the registry.
func (f *Follower) Leads() bool {
	p := f.partition()
	return p != nil && f.route.Leader(p) == f.route.ID
}

// Current waits until the copy has all changes that have returned. A registry that does not exist is empty.
func (f *Follower) Current(ctx context.Context) error {
	if f.IsCurrent() {
		return nil
	}
	if f.partition() == nil {
		if !f.route.Sync(ctx) {
			return f.unavailable()
		}
		if f.partition() == nil {
			return nil
		}
	}
	return f.await(ctx, (*view).current)
}

// IsCurrent reports whether this broker has a lease and a current copy.
func (f *Follower) IsCurrent() bool { return f.view.Load().current() }

func (v *view) current() bool { return v.epoch != 0 && time.Until(v.staleAt) > 0 }

// Join is Current, but creates the registry on first use. This broker then has a lease, and the others know of it.
func (f *Follower) Join(ctx context.Context) error {
	if f.partition() == nil {
		if err := f.create(ctx); err != nil {
			return err
		}
	}
	if err := f.await(ctx, (*view).current); err != nil || f.settled.Load() >= f.Epoch() {
		return err
	}
	return f.Barrier(ctx)
}

func (f *Follower) create(ctx context.Context) error {
	select {
	case f.creating <- struct{}{}:
		defer func() { <-f.creating }()
	case <-ctx.Done():
		return f.unavailable()
	}
	if f.partition() != nil {
		return nil
	}
	s, err := f.route.UpToDate(ctx)
	if err != nil || f.partition() != nil {
		return err
	}
	level, err := f.route.Level(feature.Routing, api.CodeCoordinatorNotAvailable)
	switch {
	case err != nil:
		return err
	case level < feature.Routing:
		return api.Errorf(api.CodeInvalidRequest,
			"AMQP, STOMP and OpenWire need feature level %d and the cluster has %d: upgrade all brokers first",
			feature.Routing, level)
	case s.Topic(mq.RegistryTopic) != nil:
		return api.Errorf(api.CodeInvalidTopic, "AMQP needs the topic name %s: delete that topic", mq.RegistryTopic)
	}
	err = f.cfg.Create(ctx)
	if lacksSpace(err) {
		return err
	}
	if err != nil && api.CodeOf(err) != api.CodeTopicAlreadyExists {
		return api.Errorf(api.CodeCoordinatorNotAvailable, "creating %s: %w", mq.RegistryTopic, err)
	}
	return nil
}

func (f *Follower) await(ctx context.Context, reached func(*view) bool) error {
	if reached(f.view.Load()) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	diskChecks := time.NewTicker(mq.FullDiskWait)
	defer diskChecks.Stop()
	for updated := f.updated.Wait(); !reached(f.view.Load()); updated = f.updated.Wait() {
		select {
		case <-updated:
		case <-diskChecks.C:
			if f.diskFull.Load() {
				return api.Errorf(api.CodeStorageFull, "the disk is full: broker %d cannot join the routing registry",
					f.route.ID)
			}
		case <-ctx.Done():
			return f.unavailable()
		case <-f.ctx.Done():
			return f.unavailable()
		}
	}
	return nil
}

func lacksSpace(err error) bool { return err != nil && api.CodeOf(err) == api.CodeStorageFull }

func (f *Follower) unavailable() error {
	return api.Errorf(api.CodeCoordinatorNotAvailable, "broker %d cannot reach the routing registry: try again shortly",
		f.route.ID)
}

// Submit executes a command at most once. When it returns, this broker's copy and all current copies have the state
// that decided the outcome. After an error, the command may still take effect.
func (f *Follower) Submit(ctx context.Context, verb Verb, e Entry) (Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	if err := f.Join(ctx); err != nil {
		return 0, err
	}
	c := Command{Verb: verb, Entry: e, epoch: f.Epoch()}
	if f.reservations.forbid(c) {
		return Conflict, nil
	}
	select {
	case c.slot = <-f.slots:
		defer func() { f.slots <- c.slot }()
	case <-ctx.Done():
		return 0, f.unavailable()
	}
	c.sequence = f.sequence.Add(1)
	res, err := retry(ctx, f, methodSubmit, putCommand(nil, c))
	if err != nil {
		return 0, err
	}
	if res.outcome >= expired {
		return 0, f.unavailable()
	}
	f.settled.Store(res.version)
	return res.outcome, f.await(ctx, func(v *view) bool { return v.version >= res.version })
}

// Barrier waits until all current copies have what this one has. A request that finds its work done calls it, because
// the request that did the work may not have returned yet. Barrier writes nothing.
func (f *Follower) Barrier(ctx context.Context) error {
	version := f.applying.Load()
	if version <= f.settled.Load() {
		return nil
	}
	_, err := retry(ctx, f, methodBarrier, version)
	if err == nil {
		f.settled.Store(version) // a race can lower it, which costs only a call
	}
	return err
}

// leaderCall describes a call to the leader. A command has a slot and a sequence number, which make it idempotent.
func (f *Follower) leaderCall(timeout time.Duration) *route.LeaderCall {
	return &route.LeaderCall{Partition: partitionName, Idempotent: true, AttemptTimeout: timeout,
		AlsoRetry: route.Retriable, Lifetime: f.ctx}
}

// retry calls the leader until it answers or ctx ends. It waits for disk space only for mq.FullDiskWait.
func retry[Req, Resp any](ctx context.Context, f *Follower, m calls.Method[Req, Resp], req Req) (resp Resp, err error) {
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	began := time.Now()
	err = f.route.Repeat(ctx, f.leaderCall(callTimeout), func() (err error) {
		resp, err = call(ctx, f, m, req, callTimeout)
		if lacksSpace(err) && time.Since(began) >= mq.FullDiskWait {
			giveUp()
		}
		return err
	})
	return resp, err
}

// call calls the leader once. The registry must exist.
func call[Req, Resp any](
	ctx context.Context, f *Follower, m calls.Method[Req, Resp], req Req, timeout time.Duration,
) (Resp, error) {
	if f.route.Leader(f.partition()) == api.NoBroker {
		return *new(Resp), f.unavailable()
	}
	ask := func(ctx context.Context, to raft.ServerAddress) (Resp, error) {
		return m.Call(ctx, f.route.Peers, to, req)
	}
	return route.TryLeader(ctx, f.route, f.leaderCall(timeout), ask)
}

func handle[Req, Resp any](
	f *Follower, m calls.Method[Req, Resp], serve func(*leader, context.Context, Req) (Resp, error),
) {
	m.Handle(f.route.Peers, route.Coded(f.route, func(ctx context.Context, req Req) (none Resp, _ error) {
		h, err := f.route.LedHereNow(partitionName)
		if err != nil {
			return none, err
		}
		s, ok := h.Service().(*Service)
		if !ok {
			return none, f.unavailable()
		}
		l, err := s.Current()
		if err != nil {
			return none, err
		}
		return serve(l, ctx, req)
	}))
}
