package scalesim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/membership"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

const (
	// patience bounds each wait for a cluster.
	patience = 90 * time.Second
	// startSpread is the time within which brokers start that are started together.
	startSpread = 100 * time.Millisecond
)

// Cluster is a simulated cluster. It must live in a synctest bubble. Its methods are for one goroutine, and panic if
// the cluster fails.
type Cluster struct {
	hardware Hardware
	costs    Costs
	log      hclog.Logger
	rng      *rand.Rand
	hosts    []*host
	byAddr   map[string]*host
	machine  *sharedMachine
	model    *model
	entries  sync.Map // the data of log entries, by index and term
	closing  sync.WaitGroup
	topics   int

	commands, elections, moves, falseAlarms, planning atomic.Int64
}

// New starts an empty cluster, and waits until the controller has nothing left to do.
func New(brokers int, hw Hardware, costs Costs, log hclog.Logger) *Cluster {
	c := &Cluster{hardware: hw, costs: costs, log: log, rng: rand.New(rand.NewPCG(1, 1)), byAddr: map[string]*host{}}
	c.model = &model{c: c, partitions: map[transport.GroupID]*partition{}, unsettled: map[*partition]bool{}}
	c.machine = &sharedMachine{c: c, steps: map[uint64]*step{}, snapshots: map[uint64]*metadata.State{}}
	c.machine.fsm, c.machine.state = metadata.NewMachine()
	for i := range brokers {
		c.addHost(Size{Brokers: brokers}.zoneOf(i))
	}
	c.start(c.hosts[:bootstrapBrokers])
	c.bootstrap()
	c.start(c.hosts[bootstrapBrokers:])
	c.awaitLeaders()
	c.await("the controller", func() bool {
		b := c.controller()
		_, busy := controller.PlanGroup(controller.GroupView{View: b.view(), Self: b.id, Servers: b.node.Servers(),
			CaughtUp: func(*metadata.Broker) bool { return true }})
		time.Sleep(100 * time.Millisecond)
		return !busy && !c.machine.state().Rebalance
	})
	return c
}

func (c *Cluster) addHost(zone string) {
	h := &host{c: c, id: api.BrokerID(len(c.hosts) + 1), zone: zone, cpu: newProcessor(c.hardware.Cores),
		nic: servers{free: make([]time.Time, 1)}, votes: votes{raft.NewInmemStore(), c.hardware.Sync},
		peers: map[*host]raft.Server{}}
	if c.hardware.OneMachine && h.id > 1 {
		h.cpu = c.hosts[0].cpu
	}
	h.stores = metadata.Stores{Log: metadataLog{raft.NewInmemStore(), h}, Snapshots: raft.NewInmemSnapshotStore()}
	var err error
	h.identity, err = metadata.OpenIdentityOn(vfs.NewMem(), "/", h.id)
	c.check(err)
	c.hosts = append(c.hosts, h)
	c.byAddr[h.addr(peerPort).String()], c.byAddr[h.addr(gossipPort).String()] = h, h
}

func (c *Cluster) bootstrap() {
	var candidates []metadata.Candidate
	for _, h := range c.hosts[:bootstrapBrokers] {
		candidates = append(candidates, metadata.Candidate{ID: h.id, Incarnation: h.identity.Incarnation(),
			Expect: bootstrapBrokers, Set: []api.BrokerID{1, 2, 3}, Levels: feature.Supported()})
	}
	first := c.live()[0]
	_, err := first.node.TryBootstrap(first.ctx, bootstrapBrokers, candidates)
	c.check(err)
	c.await("the first command", func() bool { return first.identity.ClusterID() != "" })
}

// Close ends all brokers.
func (c *Cluster) Close() {
	c.kill(c.live(), false)
	c.closing.Wait()
	time.Sleep(5 * time.Minute) // memberlist does not wait for its goroutines
}

func (c *Cluster) check(err error) {
	if err != nil {
		panic(fmt.Errorf("scalesim: %w", err))
	}
}

func (c *Cluster) hostAt(addr raft.ServerAddress) *host {
	id, _ := metadata.ParseServerAddress(addr)
	return c.hosts[id-1]
}

func (c *Cluster) live() (brokers []*broker) {
	for _, h := range c.hosts {
		if b := h.broker.Load(); b.running() {
			brokers = append(brokers, b)
		}
	}
	return brokers
}

func (c *Cluster) controller() (b *broker) {
	c.await("a controller", func() bool {
		live := c.live()
		if i := slices.IndexFunc(live, (*broker).leads); i >= 0 {
			b = live[i]
		}
		return b != nil
	})
	return b
}

// ordinary is the last broker that is not the controller.
func (c *Cluster) ordinary() *broker {
	others := slices.DeleteFunc(c.live(), (*broker).leads)
	return others[len(others)-1]
}

func (b *broker) view() controller.View {
	return controller.NewView(b.node.Latest(), b.membersNow(), time.Now())
}

// VotersByZone counts the voters of the metadata group.
func (c *Cluster) VotersByZone() map[string]int {
	voters := map[string]int{}
	for _, s := range c.controller().node.Servers() {
		if s.Voter {
			voters[c.hosts[s.Broker-1].zone]++
		}
	}
	return voters
}

// start starts the brokers of those hosts that have none.
func (c *Cluster) start(hosts []*host) {
	c.closing.Wait()
	var wg sync.WaitGroup
	for _, h := range hosts {
		if at := time.Now().Add(time.Duration(c.rng.Int64N(int64(startSpread)))); !h.broker.Load().running() {
			wg.Go(func() {
				sleepUntil(at)
				h.start()
			})
		}
	}
	wg.Wait()
}

// kill ends brokers. After a power loss, their connections fall silent instead of closing.
func (c *Cluster) kill(brokers []*broker, powerLoss bool) {
	for _, b := range brokers {
		b.off.Store(powerLoss)
	}
	c.model.kill(brokers)
	for _, b := range brokers {
		c.closing.Go(b.close)
	}
}

func (c *Cluster) await(what string, done func() bool) {
	for began := time.Now(); !done(); time.Sleep(max(time.Millisecond, time.Since(began)/200).Round(quantum)) {
		if time.Since(began) > patience {
			_, missing := c.model.settled()
			c.check(fmt.Errorf("timed out waiting for %s; %d leaders are unknown", what, missing))
		}
	}
}

// awaitLeaders waits until every running broker would name the leader of every partition to a client. For that, its
// metadata must be current, and its gossip must show the leaders' brokers alive.
func (c *Cluster) awaitLeaders() {
	var index uint64
	c.await("leaders", func() bool {
		var missing int
		index, missing = c.model.settled()
		return missing == 0
	})
	c.log.Info("all leaders are committed")
	live := c.live()
	for _, b := range live {
		c.await("the metadata of all brokers", func() bool { return b.synced.Load() && b.applied.Load() >= index })
	}
	c.log.Info("all brokers have applied the leaders")
	for _, b := range live {
		c.await("gossip", func() bool {
			return len(live) == len(slices.DeleteFunc(b.membersNow(), func(m membership.Member) bool {
				return m.State != membership.Alive || !c.hosts[m.ID-1].broker.Load().running()
			}))
		})
	}
	c.log.Info("gossip shows all brokers")
}
