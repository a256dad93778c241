package health

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/health/disktime"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// comparedWith is the number of brokers with which a broker that has a symptom exchanges reports. All choose the
// lowest IDs that they reach, so the two ends of a failed link have some in common.
const comparedWith = 5

// Situation is what a Monitor needs to know about its broker in each step.
type Situation struct {
	// Peers are the other brokers, by ID. Voters is the number of votes in the metadata group.
	Peers  []Peer
	Voters int
	// Starting says that the broker has not served clients yet. Leads says that it may still lead a partition.
	Starting, Leads bool
	// Automatic and Manual are the settings metadata.AutoSetAside and metadata.SetAside.
	Automatic, Manual bool
	// Relays says that the broker has current metadata, and that its calls get around its failed links.
	Relays bool
	// Secured says that the broker checks users and ACLs.
	Secured bool
}

// Config is what a Monitor needs. All fields are required. Only Probe and Sync may block.
type Config struct {
	Self      api.BrokerID
	Peers     calls.Peers
	Disk      *disktime.Timer
	Situation func() Situation
	Reach     presence.Func
	// ShortOfCPU reports whether the processors are saturated. It is called only while the links seem slow.
	ShortOfCPU func() bool
	// Probe runs one probe of the disk.
	Probe func()
	// Sync reports whether it could bring the metadata up to date.
	Sync func(context.Context) bool
	// Apply gets each new View, from one goroutine.
	Apply func(View)
}

// Monitor takes the steps for one broker. Run owns all goroutines, and all fields but those that are synchronised.
type Monitor struct {
	cfg      Config
	rule     rule
	contacts contacts
	peers    []Peer
	tellFor  time.Duration // for how long all brokers still get the reports

	own      atomic.Pointer[Report]
	table    table
	received chan struct{}

	wg                       sync.WaitGroup
	probing, syncing, synced atomic.Bool
}

// New returns a Monitor that answers other brokers.
func New(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg, table: table{entries: map[api.BrokerID]entry{}}, received: make(chan struct{}, 1)}
	m.own.Store(&Report{Broker: cfg.Self, Sequence: uint64(time.Now().UnixMicro()), Starting: true})
	methodExchange.Handle(cfg.Peers, func(_ context.Context, reports []Report) ([]Report, error) {
		m.receive(reports)
		return m.table.message(m.own.Load(), time.Now()), nil
	})
	return m
}

// Run takes steps until ctx ends, and waits for what they have started.
func (m *Monitor) Run(ctx context.Context) {
	defer m.wg.Wait()
	timer := time.NewTimer(step)
	defer timer.Stop()
	due := time.Now().Add(step)
	for {
		select {
		case <-timer.C:
			runtime.Gosched() // a timer overtakes the goroutines that wait for a processor, which would hide their wait
			m.step(ctx, time.Since(due) >= overdueBy)
			due = time.Now().Add(step)
			timer.Reset(step)
		case <-m.received:
		case <-ctx.Done():
			return
		}
		view := View(m.others())
		view[m.cfg.Self] = m.own.Load()
		m.cfg.Apply(view)
	}
}

// receive applies a message at once if its sender is set aside, so that all followers depose a leader together.
func (m *Monitor) receive(reports []Report) {
	m.table.add(reports, m.cfg.Self, time.Now())
	if len(reports) > 0 && reports[0].Aside {
		wake.Up(m.received)
	}
}

// others returns the unexpired reports of registered brokers.
func (m *Monitor) others() map[api.BrokerID]*Report {
	reports := m.table.current(time.Now())
	maps.DeleteFunc(reports, func(id api.BrokerID, _ *Report) bool {
		return !slices.ContainsFunc(m.peers, func(p Peer) bool { return p.ID == id })
	})
	return reports
}

func (m *Monitor) step(ctx context.Context, overdue bool) {
	s := m.cfg.Situation()
	m.peers = s.Peers
	o := &observation{self: m.cfg.Self, brokers: len(s.Peers) + 1, others: m.others(), starting: s.Starting,
		leads: s.Leads, automatic: s.Automatic, manual: s.Manual, shortOfCPU: m.cfg.ShortOfCPU, overdue: overdue}
	o.disk = m.cfg.Disk.Sample(step)
	o.relays = s.Relays
	o.secured = s.Secured
	o.synced = m.synced.Swap(false)
	m.contacts = m.contacts.observe(o, s.Peers, s.Voters, m.cfg.Reach)
	own := m.rule.decide(o)
	own.Sequence = m.own.Load().Sequence + 1
	m.own.Store(&own)

	if o.disk.Idle && wantProbes(&own, o.others) {
		m.startUnless(&m.probing, m.cfg.Probe)
	}
	if m.rule.awaitsMetadata() {
		m.startUnless(&m.syncing, func() { m.synced.Store(m.cfg.Sync(ctx)) })
	}
	m.exchange(ctx, &own, o.others)
}

func wantProbes(own *Report, others map[api.BrokerID]*Report) bool {
	for _, r := range others {
		if r.WantsProbes {
			return true
		}
	}
	return own.WantsProbes
}

// startUnless starts f unless its last run is still under way.
func (m *Monitor) startUnless(running *atomic.Bool, f func()) {
	busy := running.Swap(true)
	if busy {
		return
	}
	m.wg.Go(func() {
		defer running.Store(false)
		f()
	})
}

// recipients returns the brokers with which this step exchanges reports. An end of a failed link may know nothing of
// it, if only a connection of the other end has stalled. So each broker that hears of the link exchanges with that end.
func (m *Monitor) recipients(own *Report, others View) (to []Peer) {
	m.tellFor = max(m.tellFor-step, 0)
	if own.hasFindings() {
		m.tellFor = lifetime // the others also hear that a finding is over
	}
	ends := others.linkEnds()
	for _, p := range m.peers {
		compares := own.hasSymptoms() && len(to) < comparedWith
		unaware := ends[p.ID] && !others.Of(p.ID).hasFindings()
		wanted := m.tellFor > 0 || compares || unaware
		if p.Outbound && wanted {
			to = append(to, p)
		}
	}
	return to
}

// exchange does not wait for the answers, so that a frozen broker delays no report. Their timeout bounds the calls
// under way. The next step makes up for a call that fails, and brokers of older releases lack the method.
func (m *Monitor) exchange(ctx context.Context, own *Report, others View) {
	to := m.recipients(own, others)
	if len(to) == 0 {
		return
	}
	message := m.table.message(own, time.Now())
	for _, p := range to {
		m.wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, lifetime)
			defer cancel()
			reports, err := methodExchange.Call(ctx, m.cfg.Peers, metadata.ServerAddress(p.ID), message)
			if err == nil {
				m.receive(reports)
			}
		})
	}
}
