package scalesim

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/partition/transport/election"
)

// The pacing of packages replicas and election.
const (
	opensAtOnce     = 128
	electionsAtOnce = 96
	openPause       = 100 * time.Millisecond
	announceEvery   = time.Second
)

// What a replica is assumed to wait for, one after the other.
const (
	createSyncs        = 6
	openSyncs          = 2
	electionSyncs      = 6 // term and vote on both sides, the no-op and the barrier
	electionRoundTrips = 4 // pre-vote, vote, no-op and barrier
)

// partition is the model of a Raft group. Its replicas never move, and its elections succeed at the first attempt.
type partition struct {
	tp       api.TopicPartition
	group    transport.GroupID
	revision uint64
	hosts    [replicationFactor]*host
	stored   [replicationFactor]bool
	open     [replicationFactor]*broker
	leader   *broker
	epoch    int32
	electing bool
}

// model holds all partitions. Nobody waits for virtual time while holding mu.
type model struct {
	c  *Cluster
	mu sync.Mutex

	partitions map[transport.GroupID]*partition
	// unsettled are the partitions without a leader, or with one that is not committed to the metadata.
	unsettled map[*partition]bool
	index     uint64 // of the last command that settled one
}

// pool runs a limited number of a broker's jobs at a time, in order.
type pool struct {
	free int
	jobs []func()
}

// submit queues a job. mu is held.
func (m *model) submit(b *broker, p *pool, job func()) {
	p.jobs = append(p.jobs, job)
	if p.free > 0 && b.running() {
		p.free--
		b.wg.Go(func() {
			for job := m.nextJob(p); job != nil && b.running(); job = m.nextJob(p) {
				job()
			}
		})
	}
}

func (m *model) nextJob(p *pool) (job func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(p.jobs) == 0 {
		p.free, p.jobs = p.free+1, nil
		return nil
	}
	job, p.jobs = p.jobs[0], p.jobs[1:]
	return job
}

// recorded takes the partitions that a command has changed, and returns the new ones.
func (m *model) recorded(index uint64, changed []*metadata.Partition) (created []*partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range changed {
		p := m.partitions[r.Group]
		if p == nil {
			p = &partition{tp: api.TopicPartition{Topic: r.Topic, Partition: r.Partition}, group: r.Group,
				revision: r.Revision}
			for i, replica := range r.Replicas {
				p.hosts[i] = m.c.hosts[replica.Broker-1]
			}
			m.partitions[r.Group], m.unsettled[p], created = p, true, append(created, p)
		}
		if r.Revision != p.revision {
			m.c.moves.Add(1)
			p.revision = r.Revision
		}
		if p.isIn(r) && !p.electing {
			delete(m.unsettled, p)
			m.index = index
		}
	}
	return created
}

// isIn reports whether the metadata names the partition's leader.
func (p *partition) isIn(r *metadata.Partition) bool {
	return r != nil && p.leader.running() && r.Leader == p.leader.id && r.LeaderEpoch == p.epoch
}

// settled returns the index from which the metadata names all leaders, and how many are still missing.
func (m *model) settled() (index uint64, missing int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.index, len(m.unsettled)
}

// assign creates a broker's replicas of new partitions.
func (m *model) assign(b *broker, created []*partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	peers := len(b.peers)
	for _, p := range created {
		if i := slices.Index(p.hosts[:], b.host); i >= 0 && !p.stored[i] {
			p.stored[i], b.replicas = true, append(b.replicas, p)
			for _, h := range p.hosts {
				addr := metadata.ServerAddress(h.id)
				b.peers[h] = raft.Server{ID: raft.ServerID(addr), Address: addr}
			}
			m.open(b, p, m.c.costs.Create, createSyncs, 0)
		}
	}
	if len(b.peers) > peers {
		b.claimed.Store(new(slices.Collect(maps.Values(b.peers))))
	}
}

// reopen opens the replicas on a broker's disk.
func (m *model) reopen(b *broker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	b.claimed.Store(new(slices.Collect(maps.Values(b.peers))))
	for _, p := range b.replicas {
		m.open(b, p, m.c.costs.Open, openSyncs, openPause)
	}
}

func (m *model) open(b *broker, p *partition, cost time.Duration, syncs int, wait time.Duration) {
	m.submit(b, &b.opens, func() {
		b.computeInTurn(cost)
		time.Sleep(time.Duration(syncs) * m.c.hardware.Sync)
		m.mu.Lock()
		defer m.mu.Unlock()
		p.open[slices.Index(p.hosts[:], b.host)] = b
		b.held.Add(1)
		// The others wait for the preferred leader. If it was away, it takes the leadership back.
		if voters := p.voters(); len(voters) > 1 && voters[0] == p.open[0] && p.leader != voters[0] {
			m.elect(p, voters, wait)
		}
	})
}

// voters are the brokers on which the partition is open, in order of preference.
func (p *partition) voters() []*broker {
	return slices.DeleteFunc(slices.Clone(p.open[:]), func(b *broker) bool { return !b.running() })
}

// kill ends brokers at one instant. The others have to find that out.
func (m *model) kill(brokers []*broker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, b := range brokers {
		b.kill()
		for _, p := range b.replicas {
			if p.leader == b {
				m.unsettled[p] = true
			}
		}
	}
}

// suspect takes the transport's evidence that a peer is gone. An election begins when both followers have it.
func (m *model) suspect(b *broker, peer *host) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if other := peer.broker.Load(); other.running() && other.synced.Load() {
		m.c.falseAlarms.Add(1)
		return
	}
	addr := metadata.ServerAddress(peer.id)
	for _, p := range b.replicas {
		if p.leader == nil || p.leader.host != peer || peer.broker.Load().running() {
			continue
		}
		if v := p.voters(); len(v) == 2 && v[0].transport.Gone(addr) && v[1].transport.Gone(addr) {
			m.elect(p, v, election.Stagger)
		}
	}
}

// elect makes the first voter the leader, beginning after wait. The candidate does half of the work. mu is held.
func (m *model) elect(p *partition, voters []*broker, wait time.Duration) {
	if p.electing {
		return
	}
	p.electing, m.unsettled[p] = true, true
	b, due, hw := voters[0], time.Now().Add(wait), &m.c.hardware
	m.submit(b, &b.elections, func() {
		sleepUntil(due)
		b.computeInTurn(m.c.costs.Election / 2)
		voters[1].computeInTurn(m.c.costs.Election / 2)
		time.Sleep(electionSyncs*hw.Sync + electionRoundTrips*2*hw.Latency)
		b.claims.TellClaims()
		m.c.elections.Add(1)
		m.mu.Lock()
		defer m.mu.Unlock()
		p.leader, p.epoch, p.electing = b, p.epoch+1, false
		b.announce(p)
	})
}

func (b *broker) announce(p *partition) {
	b.announced[p] = time.Now()
	b.reporter.Post(metadata.PartitionReport{TP: p.tp, Group: p.group, Leader: b.id, Epoch: p.epoch,
		Revision: p.revision})
}

// announceAgain repeats the reports that the broker's metadata still lacks after announceEvery.
func (m *model) announceAgain(b *broker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s, due := b.node.Latest(), time.Now().Add(-announceEvery)
	for p, at := range b.announced {
		switch {
		case at.After(due):
		case p.leader != b || p.isIn(s.Find(p.tp)):
			delete(b.announced, p)
		default:
			b.announce(p)
		}
	}
}
