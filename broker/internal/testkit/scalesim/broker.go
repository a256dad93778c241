package scalesim

import (
	"context"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/leaders"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/membership"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	peerPort   = 7071
	gossipPort = 7072
	// bootstrapBrokers begin the cluster, and are the addresses that all brokers join.
	bootstrapBrokers = 3
	// callTimeout is the broker's default.
	callTimeout = 3 * time.Second
)

// methodSync stands for route.SyncMethod.
var methodSync = calls.Method[struct{}, struct{}]{Number: peercall.SimulationSync, Request: calls.Nothing,
	Response: calls.Nothing}

// host is what outlasts a broker's process.
type host struct {
	c        *Cluster
	id       api.BrokerID
	zone     string
	cpu      *processor
	nic      servers
	identity *metadata.Identity
	stores   metadata.Stores
	votes    votes
	off      atomic.Bool // it has no power
	broker   atomic.Pointer[broker]

	replicas []*partition          // guarded by model.mu
	peers    map[*host]raft.Server // with which it shares a partition; likewise

	busy, messages, bytes, writes atomic.Int64
}

// addr is an address on the simulated network.
func (h *host) addr(port int) *net.TCPAddr {
	return &net.TCPAddr{IP: net.IPv4(127, 1, byte(h.id>>8), byte(h.id)), Port: port}
}

// broker is one run of a process. Its goroutines end with ctx, and close waits for them.
type broker struct {
	*host
	ctx  context.Context
	kill context.CancelFunc
	wg   sync.WaitGroup

	peerPort   *listener
	gossip     *gossipTransport
	transport  *transport.Transport
	claims     *transport.Group
	node       *metadata.Node
	reporter   *leaders.Reporter
	members    *membership.Membership
	controller *controller.Controller

	started, synced atomic.Bool
	applied         atomic.Uint64
	claimed         atomic.Pointer[[]raft.Server]
	held            atomic.Int64 // open replicas

	opens, elections pool                     // guarded by model.mu
	announced        map[*partition]time.Time // leaderships that its metadata may lack; likewise
}

func (b *broker) running() bool { return b != nil && b.ctx.Err() == nil }
func (b *broker) leads() bool   { return b.started.Load() && b.node.IsLeader() }

// start brings the parts up in the order of the real broker.
func (h *host) start() {
	c, log := h.c, h.c.log.With("broker", h.id)
	h.off.Store(false)
	h.compute(c.costs.Start)
	b := &broker{host: h, opens: pool{free: opensAtOnce}, elections: pool{free: electionsAtOnce},
		announced: map[*partition]time.Time{}}
	b.ctx, b.kill = context.WithCancel(context.Background())
	b.peerPort = b.listen(peerPort)
	b.gossip = &gossipTransport{listener: b.listen(gossipPort), b: b, packets: make(chan *memberlist.Packet, 256)}
	h.broker.Store(b)
	var err error
	b.transport, err = transport.New(transport.Config{
		Local: metadata.ServerAddress(h.id), ClusterID: h.identity.ClusterID, Learned: h.identity.Learn,
		Pledged: h.identity.Pledged, Listener: b.peerPort, Dial: b.dial, Logger: log,
		Resolve: func(a raft.ServerAddress) (string, error) { return c.hostAt(a).addr(peerPort).String(), nil },
	})
	c.check(err)
	b.claims, err = b.transport.Group(transport.GroupID(h.id), transport.GroupOptions{})
	c.check(err)
	b.claims.SetClaimant(claimant{b})
	b.node, err = metadata.Open(metadata.Config{
		Identity: h.identity, Transport: b.transport, Stable: h.votes, Stores: &h.stores, OnFailure: c.check, Logger: log,
		Machine: func(p metadata.Publish) raft.FSM { return &machine{b: b, publish: p} },
	})
	c.check(err)
	methodSync.Handle(b.transport, func(ctx context.Context, none struct{}) (struct{}, error) {
		return none, b.node.Sync(ctx)
	})
	b.reporter = leaders.NewReporter(b.node, callTimeout, log)
	go b.reporter.Run()
	b.transport.WatchGone(func(peer raft.ServerAddress, gone bool) {
		if gone && b.running() {
			c.model.suspect(b, c.hostAt(peer))
		}
	})
	c.model.reopen(b)
	b.members, err = membership.New(b.ctx, b.gossipConfig())
	c.check(err)
	b.controller = controller.New(controller.Config{Node: &meteredNode{Node: b.node, b: b}, Members: b.membersNow,
		Logger: log})
	b.started.Store(true)
	b.wg.Go(b.idle)
	b.wg.Go(func() { b.synced.Store(b.node.Sync(b.ctx) == nil) })
}

func (b *broker) gossipConfig() membership.Config {
	cfg := membership.Config{
		Meta: membership.Meta{ID: int32(b.id), Incarnation: b.identity.Incarnation(), ClusterID: b.identity.ClusterID(),
			GRPCAddr: b.addr(7070).String(), PeerAddr: b.addr(peerPort).String(), Rack: b.zone, Levels: feature.Supported()},
		BindAddr: b.addr(gossipPort).String(), Transport: b.gossip,
		OnEvent: func(membership.Event) {
			if b.started.Load() {
				b.controller.Wake()
			}
		},
	}
	for _, seed := range b.c.hosts[:bootstrapBrokers] {
		cfg.Join = append(cfg.Join, seed.addr(gossipPort).String())
	}
	return cfg
}

// membersNow corrects gossip by what the transport hears, as the real broker does.
func (b *broker) membersNow() []membership.Member {
	all := b.members.Members()
	for i, m := range all {
		if m.State == membership.Failed && b.transport.Hears(metadata.ServerAddress(api.BrokerID(m.ID))) {
			all[i].State = membership.Alive
		}
	}
	return all
}

// idle charges the background work, and repeats lost reports.
func (b *broker) idle() {
	const perSecond = 20
	for costs := &b.c.costs; pause(b.ctx, time.Second/perSecond); {
		b.charge((costs.IdleBroker + time.Duration(b.held.Load())*costs.IdleReplica) / perSecond)
		b.c.model.announceAgain(b)
	}
}

// close frees a broker that was killed.
func (b *broker) close() {
	_ = b.transport.Close()
	_ = b.members.Close()
	b.controller.Close()
	b.reporter.Close()
	_ = b.node.Kill()
	b.wg.Wait()
}

// meteredNode charges the real processor time of the controller's goroutine, which has a thread to itself while it
// leads.
type meteredNode struct {
	*metadata.Node
	b     *broker
	since time.Duration // of the thread's clock; 0: the goroutine has no thread
}

func (n *meteredNode) settle() {
	if n.since > 0 {
		used := n.b.c.costs.scaled(threadTime() - n.since)
		runtime.UnlockOSThread()
		n.since = 0
		n.b.c.planning.Add(int64(used))
		n.b.compute(used)
	}
	if n.b.c.costs.Measured > 0 && n.IsLeader() {
		runtime.LockOSThread()
		n.since = threadTime()
	}
}

func (n *meteredNode) Changed() <-chan struct{} {
	n.settle()
	return n.Node.Changed()
}

func (n *meteredNode) Propose(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	n.settle()
	return n.Node.Propose(ctx, c)
}

// claimant makes the transport exchange claims and pings with all brokers that share a partition with this one. One
// claim per peer stands for those of all partitions.
type claimant struct{ b *broker }

func (c claimant) Round() transport.Claim {
	servers := c.b.claimed.Load()
	if servers == nil {
		return transport.Claim{}
	}
	sleepUntil(time.Now().Add(time.Duration(c.b.held.Load()) * claimCost))
	return transport.Claim{Term: 1, Servers: *servers}
}

func (claimant) Following() (uint64, raft.ServerAddress, raft.ServerID, uint64) { return 1, "", "", 0 }
func (claimant) LeaderEnded()                                                   {}
func (claimant) Overtaken(uint64)                                               {}
func (claimant) Stuck() uint64                                                  { return 0 }
