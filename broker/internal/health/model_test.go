package health

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/health/disktime"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// model is a cluster of rules and tables that take their steps together, so each sees the others one step late.
type model struct {
	t               *testing.T
	now             time.Time
	brokers         []*modelBroker // by ID, from 0
	cut             map[[2]int]bool
	voters          int  // the brokers with the lowest IDs have a vote
	off             bool // the automation
	relays, secured bool
	// alter changes what a broker sees of a peer. With it, brokers exchange reports only when a Monitor would.
	alter func(id int, p *Peer)
}

type modelBroker struct {
	rule     rule
	contacts contacts
	table    table
	own      Report
	monitor  Monitor // only chooses the recipients

	latency, stalled, stuckRead           time.Duration
	hangs, crashed, frozen, manual, leads bool
	written                               int64
	delay                                 time.Duration // of its links
	staleMetadata, shortOfCPU             bool
}

func newModel(t *testing.T, brokers int) *model {
	m := &model{t: t, now: time.Unix(1e9, 0), cut: map[[2]int]bool{}, voters: brokers}
	for range brokers {
		m.brokers = append(m.brokers,
			&modelBroker{latency: 300 * time.Microsecond, table: table{entries: map[api.BrokerID]entry{}}})
	}
	return m
}

func (m *model) sever(a, b int) { m.cut[[2]int{a, b}], m.cut[[2]int{b, a}] = true, true }

func (m *model) runs(id int) bool { return !m.brokers[id].crashed && !m.brokers[id].frozen }

func (m *model) connected(a, b int) bool { return m.runs(a) && m.runs(b) && !m.cut[[2]int{a, b}] }

func (m *model) step() {
	m.now = m.now.Add(step)
	messages := make([][]Report, len(m.brokers))
	for id, b := range m.brokers {
		if m.runs(id) {
			m.decide(id, b)
			messages[id] = b.table.message(&b.own, m.now)
		}
	}
	if m.alter != nil {
		m.exchange(messages)
		return
	}
	for from := range m.brokers {
		for to, b := range m.brokers {
			if m.connected(from, to) {
				b.table.add(messages[from], api.BrokerID(to), m.now)
			}
		}
	}
}

func (m *model) exchange(messages [][]Report) {
	for from, b := range m.brokers {
		for _, p := range b.monitor.recipients(&b.own, b.table.current(m.now)) {
			if m.connected(from, int(p.ID)) && !p.Stalled {
				m.brokers[p.ID].table.add(messages[from], p.ID, m.now)
				b.table.add(messages[p.ID], api.BrokerID(from), m.now)
			}
		}
	}
}

// delayAround makes a share of the answers late that one broker and its peers give each other.
func (m *model) delayAround(sick int, share float64, rng *rand.Rand) {
	m.alter = func(id int, p *Peer) {
		late := rng.Float64() < share
		if late && (id == sick || int(p.ID) == sick) {
			p.Lag = 200 * time.Millisecond
		}
	}
}

func (m *model) decide(id int, b *modelBroker) {
	var peers []Peer
	for other, p := range m.brokers {
		if up := m.connected(id, other); other != id {
			roundTrip := time.Duration(oneIf(up)) * (200*time.Microsecond + b.delay + p.delay)
			peers = append(peers, Peer{ID: api.BrokerID(other), Voter: other < m.voters, RoundTrip: roundTrip,
				Contact: transport.Contact{Outbound: up, Inbound: up, Silent: !up && !p.crashed, Refused: p.crashed}})
			if m.alter != nil {
				m.alter(id, &peers[len(peers)-1])
			}
		}
	}
	b.monitor.peers = peers
	b.stalled = lasted(b.stalled, b.hangs)
	o := &observation{self: api.BrokerID(id), brokers: len(m.brokers), others: b.table.current(m.now),
		disk:      disktime.Sample{Stalled: b.stalled, Latency: b.latency, InUse: true, BytesPerSecond: b.written},
		automatic: !m.off, manual: b.manual, shortOfCPU: func() bool { return b.shortOfCPU },
		leads: b.leads, synced: b.rule.awaitsMetadata() && !b.staleMetadata}
	o.relays = m.relays
	o.secured = m.secured
	o.overdue = b.shortOfCPU
	o.disk.StuckRead = b.stuckRead
	b.contacts = b.contacts.observe(o, peers, m.voters, func(id api.BrokerID) presence.State {
		if m.brokers[id].frozen {
			return presence.Stalled
		}
		return presence.Absent
	})
	b.own = b.rule.decide(o)
	b.own.Sequence = uint64(m.now.UnixMilli())
}

func (m *model) aside() (ids []int) {
	for id, b := range m.brokers {
		if m.runs(id) && b.own.Aside {
			ids = append(ids, id)
		}
	}
	return ids
}

func (m *model) pass(d time.Duration) {
	for range d / step {
		m.step()
	}
}

// within returns the time after which exactly these brokers are aside.
func (m *model) within(limit time.Duration, want ...int) (took time.Duration) {
	m.t.Helper()
	for ; !slices.Equal(m.aside(), want); took += step {
		if took >= limit {
			m.t.Fatalf("after %v, brokers %v are aside, want %v", limit, m.aside(), want)
		}
		m.step()
	}
	return took
}

// stays checks that exactly these brokers are aside all the time.
func (m *model) stays(d time.Duration, want ...int) {
	m.t.Helper()
	for took := step; took <= d; took += step {
		m.step()
		if !slices.Equal(m.aside(), want) {
			m.t.Fatalf("after %v, brokers %v are aside, want %v (failed links: %v)", took, m.aside(), want, m.cut)
		}
	}
}

// allSay checks the problems that each broker reports.
func (m *model) allSay(want ...string) {
	m.t.Helper()
	for id, b := range m.brokers {
		v := View(b.table.current(m.now))
		v[api.BrokerID(id)] = &b.own
		var got []string
		for _, p := range v.Problems() {
			got = append(got, p.Problem)
		}
		if !slices.Equal(got, want) {
			m.t.Errorf("broker %d says %q, want %q", id, got, want)
		}
	}
}
