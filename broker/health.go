package broker

import (
	"context"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/batching"
	"github.com/flotilla-log/flotilla/broker/internal/health"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// saturatedLoad is the share of the CPU from which late answers of other brokers say nothing about the network.
const saturatedLoad = 0.9

// healthState connects package health to the broker.
type healthState struct {
	view    atomic.Pointer[health.View]
	applied wake.Notifier
	// handedOver says that this broker is set aside, and leads no partition.
	handedOver atomic.Bool
	timesAside atomic.Int64
	relay      relayState
}

func (b *Broker) healthView() health.View {
	if v := b.health.view.Load(); v != nil {
		return *v
	}
	return nil
}

func (b *Broker) endsLeases(id api.BrokerID) bool { return b.healthView().Of(id).EndsLeases() }

// isClosed is true from the moment when the calls to a hanging broker are failed, so that no further one gets stuck.
func (b *Broker) isClosed(id api.BrokerID) bool {
	r := b.healthView().Of(id)
	return r.Closed || r.StoresNothing()
}

// watchHealth starts the monitor. Logging and leadership transfers can wait for a sick disk, so each has a goroutine of
// its own. The monitor ends before any part closes, because its probes write to the data directory.
func (b *Broker) watchHealth(context.Context) error {
	load := b.cfg.Seams.CPULoad
	if load == nil {
		load = new(batching.CPU).Load
	}
	monitor := health.New(health.Config{
		Self: b.cfg.ID, Peers: calls.Contained(b.transport, b.panics), Disk: b.disk, Situation: b.healthSituation,
		Reach: b.presence.Reach, Probe: b.probeDisk, Sync: b.route.Sync, Apply: b.applyHealth,
		ShortOfCPU: func() bool { return load() >= saturatedLoad },
	})
	var running sync.WaitGroup
	running.Go(func() { monitor.Run(b.ctx) })
	running.Go(b.logHealth)
	b.wg.Go(b.handOverWhileAside)
	b.wg.Go(b.dropWaitingClients)
	b.wg.Go(b.watchRelay)
	b.wg.Go(b.yieldController)
	b.closers = append(b.closers, running.Wait)
	return nil
}

func (b *Broker) probeDisk() {
	if err := b.disk.Probe(b.cfg.Seams.FS, filepath.Join(b.cfg.DataDir, probeFile)); err != nil {
		b.log.Debug("probing the disk", "error", err)
	}
}

func (b *Broker) healthSituation() health.Situation {
	state, self := b.node.Latest(), b.cfg.ID
	s := health.Situation{Starting: !b.gate.IsOpen(), Leads: !b.health.handedOver.Load(),
		Automatic: state.SetsAsideAutomatically(self), Manual: state.IsSetAside(self), Relays: b.health.relay.works.Load(),
		Secured: b.guarded()}
	if state.Brokers[self] == nil {
		return s
	}
	voters := map[api.BrokerID]bool{}
	for _, member := range b.node.Servers() {
		if member.Voter {
			voters[member.Broker] = true
		}
	}
	s.Voters = len(voters)
	for _, r := range state.SortedBrokers() {
		if r.ID == self || state.IsLost(r.Member()) {
			continue
		}
		addr := metadata.ServerAddress(r.ID)
		s.Peers = append(s.Peers, health.Peer{ID: r.ID, Contact: b.transport.Contact(addr),
			RoundTrip: b.transport.RoundTrip(addr), Voter: voters[r.ID], Left: b.hasLeft(r.ID)})
	}
	return s
}

// applyHealth passes a view to the elections and the listeners. It takes no lock that is held during disk I/O.
func (b *Broker) applyHealth(v health.View) {
	own, before := v.Of(b.cfg.ID), b.healthView().Of(b.cfg.ID)
	if before.Aside && !own.Aside {
		b.divertClients(own) // the listeners accept clients before the readiness check passes
	}
	b.health.view.Store(&v)
	if own.Aside && !before.Aside {
		b.health.timesAside.Add(1)
	}
	standings := map[raft.ServerAddress]transport.Standing{}
	for id, r := range v {
		if r.Aside {
			standings[metadata.ServerAddress(id)] = b.standingOf(r)
		}
	}
	b.transport.SetStandings(standings)
	b.transport.DeposeStalledLeaders(b.node.Latest().SetsAsideAutomatically(b.cfg.ID))
	b.divertClients(own)
	b.health.applied.Notify()
}

// awaitHealth waits for the next view. It returns false when the broker stops.
func (b *Broker) awaitHealth() bool {
	select {
	case <-b.health.applied.Wait():
		return !b.stopping.Load()
	case <-b.ctx.Done():
		return false
	}
}

// handOverWhileAside transfers leaderships. If the whole disk hangs, the followers have to take them.
func (b *Broker) handOverWhileAside() {
	leads := func() bool { return slices.ContainsFunc(b.replicas.All(), (*replicas.Replica).Leads) }
	handOver := b.newAsideHandOver()
	for b.awaitHealth() {
		own := b.healthView().Of(b.cfg.ID)
		handOver.run(own)
		b.health.handedOver.Store(own.Aside && !leads())
	}
}

// logHealth logs each kind of fault of this broker once, until the broker is healthy again.
func (b *Broker) logHealth() {
	logged, wasAside, wasExpired := map[health.Fault]bool{}, false, false
	for b.awaitHealth() {
		v := b.healthView()
		findings, aside := v.About(b.cfg.ID), v.Of(b.cfg.ID).Aside
		for _, f := range findings {
			if !logged[f.Fault] && f.Fault != health.Recovering {
				logged[f.Fault] = true
				b.log.Warn(f.Text)
			}
		}
		switch {
		case aside && !wasAside:
			b.log.Warn("this broker is set aside: it gives up its leaderships")
		case !aside && wasAside:
			b.log.Info("this broker is in service again")
		}
		expired := v.Of(b.cfg.ID).PermissionsExpired
		if expired && !wasExpired {
			b.log.Warn("this broker " + health.RefusalOfApplications)
		}
		wasAside, wasExpired = aside, expired
		if len(findings) == 0 {
			clear(logged)
		}
	}
}

func (b *Broker) observeHealth(s *metrics.State) {
	v := b.healthView()
	s.SetAside = v.Of(b.cfg.ID).Aside
	b.observeDisk(s)
	s.TimesSetAside = b.health.timesAside.Load()
	for _, f := range v.Findings() {
		s.Faults = append(s.Faults, metrics.Fault{Kind: f.Fault.String(), Broker: f.Broker, Peer: f.Peer, For: f.For})
	}
}
