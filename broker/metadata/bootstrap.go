package metadata

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition/shim"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// How a cluster begins.
//
// Every broker that is started with --bootstrap-expect N advertises the N lowest IDs that it sees expect N too. When
// all members of such a set advertise that very set, the lowest of them begins: it makes up the cluster's ID and asks
// all N for a pledge. A broker writes its pledge to broker.json before it answers and never pledges itself twice; as
// any two beginnings that share a broker need that broker's pledge, only one of them can succeed, however late or wrong
// gossip is. With all pledges in hand the beginner fixes the list of servers in its own broker.json and tells all N to
// begin with that list; each of these steps can be repeated after a crash. The first leader records the cluster's ID as
// the first command, and its feature level: the newest that the set supports, which is part of the pledge.
//
// If a pledged broker loses its data directory before the cluster has begun, the beginning is stuck: nothing was stored
// yet, so the other directories can be emptied and the brokers started again.

// tellAtOnce bounds the brokers that are told to begin at the same time.
const tellAtOnce = 8

// Candidate is a broker as gossip shows it before there is a cluster.
type Candidate struct {
	ID          api.BrokerID
	Incarnation string
	ClusterID   string // empty: none yet
	Expect      int    // --bootstrap-expect; 0: does not take part
	Set         []api.BrokerID
	Levels      feature.Range
}

// Founder is a broker that a cluster begins with.
type Founder struct {
	Broker      api.BrokerID `json:"broker"`
	Incarnation string       `json:"incarnation"`
}

// pledgeMessage is the request of methodPledge (without Founders) and methodBootstrap (with them).
type pledgeMessage struct {
	Pledge   Pledge    `json:"pledge"`
	Founders []Founder `json:"founders,omitempty"`
}

// pledgeReply answers both.
type pledgeReply struct {
	Incarnation string `json:"incarnation"`
	Refused     string `json:"refused,omitempty"`
}

// BootstrapSet is the set of brokers that this one would begin a cluster with, to be advertised through gossip: the
// expect lowest IDs of the candidates that expect that number too; nil if there are too few, or if some broker already
// belongs to a cluster. Once the broker has pledged itself it is the pledge's set.
func (n *Node) BootstrapSet(expect int, alive []Candidate) []api.BrokerID {
	rec := n.cfg.Identity.record()
	if rec.ClusterID != "" || n.HasCluster() {
		return nil
	}
	if rec.Pledge != nil {
		return slices.Clone(rec.Pledge.Set)
	}
	return bootstrapSet(expect, alive)
}

func bootstrapSet(expect int, alive []Candidate) []api.BrokerID {
	var ids []api.BrokerID
	for _, c := range alive {
		if c.ClusterID != "" {
			return nil
		}
		if c.Expect == expect && !slices.Contains(ids, c.ID) {
			ids = append(ids, c.ID)
		}
	}
	if expect < 1 || len(ids) < expect {
		return nil
	}
	slices.Sort(ids)
	return ids[:expect]
}

// mayBegin says whether it is for self to begin with set: it is the lowest, and all of the set are there and agree.
func mayBegin(self api.BrokerID, set []api.BrokerID, alive []Candidate) bool {
	if len(set) == 0 || set[0] != self {
		return false
	}
	agreed := 0
	for _, c := range alive {
		if c.ClusterID != "" {
			return false
		}
		if slices.Contains(set, c.ID) && slices.Equal(c.Set, set) {
			agreed++
		}
	}
	return agreed == len(set)
}

// TryBootstrap begins the cluster if it is for this broker to do so: it has the lowest ID of its set, and all of the
// set advertise the very same set and belong to no cluster. Call it whenever the candidates change and once a second
// until HasCluster; it returns false, nil while it is not the time, and ErrPledged when a broker is pledged elsewhere.
// alive includes this broker.
func (n *Node) TryBootstrap(ctx context.Context, expect int, alive []Candidate) (bool, error) {
	if !n.bootstrapping.TryLock() {
		return false, nil
	}
	defer n.bootstrapping.Unlock()
	set := n.BootstrapSet(expect, alive)
	if !mayBegin(n.cfg.Identity.Broker(), set, alive) {
		return false, nil
	}
	founders, err := n.gather(ctx, set, firstLevel(set, alive))
	if err != nil {
		return false, fmt.Errorf("metadata: bootstrap with brokers %v: %w", set, err)
	}
	if err := n.begin(ctx, founders); err != nil {
		return false, fmt.Errorf("metadata: bootstrap with brokers %v: %w", set, err)
	}
	return true, nil
}

// firstLevel is the newest feature level that all of set support.
func firstLevel(set []api.BrokerID, alive []Candidate) feature.Level {
	level := feature.Level(math.MaxInt32)
	for _, c := range alive {
		if slices.Contains(set, c.ID) {
			level = min(level, c.Levels.Newest)
		}
	}
	return level
}

// gather collects the pledges and fixes the founders, or returns those fixed by an earlier attempt.
func (n *Node) gather(ctx context.Context, set []api.BrokerID, level feature.Level) ([]Founder, error) {
	p := Pledge{ClusterID: randomName(), Set: set, Level: level}
	if earlier := n.cfg.Identity.record().Pledge; earlier != nil {
		p = *earlier
	}
	if err := n.cfg.Identity.pledge(p); err != nil {
		return nil, err
	}
	if founders := n.cfg.Identity.record().Founders; len(founders) > 0 {
		return founders, nil
	}
	founders := []Founder{{n.cfg.Identity.Broker(), n.cfg.Identity.Incarnation()}}
	for _, id := range set[1:] { // one after the other: who is behind one that refuses stays free
		reply, err := askFounder(ctx, n, id, methodPledge, pledgeMessage{Pledge: p})
		if err != nil {
			return nil, err
		}
		founders = append(founders, Founder{id, reply.Incarnation})
	}
	return founders, n.cfg.Identity.setFounders(founders)
}

// begin tells the founders to begin, and then begins itself. A founder that misses the message learns of it by the
// leader's first append.
func (n *Node) begin(ctx context.Context, founders []Founder) error {
	p := n.cfg.Identity.record().Pledge
	var telling errgroup.Group
	telling.SetLimit(tellAtOnce)
	for _, f := range founders[1:] {
		telling.Go(func() error {
			_, err := askFounder(ctx, n, f.Broker, methodBootstrap, pledgeMessage{Pledge: *p, Founders: founders})
			if err != nil {
				n.log.Warn("a bootstrap broker has not joined yet", "broker", f.Broker, "error", err)
			}
			return nil
		})
	}
	_ = telling.Wait()
	return n.bootstrapRaft(ctx, founders)
}

// firstConfiguration makes the founders voters.
func firstConfiguration(founders []Founder) (c raft.Configuration) {
	for _, f := range founders {
		c.Servers = append(c.Servers, raft.Server{Suffrage: raft.Voter, ID: MemberID(f.Broker, f.Incarnation),
			Address: ServerAddress(f.Broker)})
	}
	return c
}

// completeBootstrap does, before Raft runs on an empty log, what is left of a bootstrap that was interrupted here.
func (n *Node) completeBootstrap() error {
	founders := n.cfg.Identity.record().Founders
	if len(founders) == 0 {
		return nil
	}
	_, err := shim.CompleteBootstrap(n.logs, n.cfg.Stable, firstConfiguration(founders))
	return err
}

// bootstrapRaft waits while there is no space for raft's term, until ctx or the node ends.
func (n *Node) bootstrapRaft(ctx context.Context, founders []Founder) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.ctx, cancel)()
	err := shim.Bootstrap(ctx, n.raft, firstConfiguration(founders))
	switch {
	case n.ctx.Err() != nil:
		return ErrClosed
	case errors.Is(err, raft.ErrCantBootstrap) && (n.HasCluster() || n.raft.CurrentTerm() > 1):
		return nil // other founders have begun an election, and its winner sends the configuration
	case err != nil:
		return err
	}
	n.log.Info("bootstrapping a new cluster",
		"cluster", n.cfg.Identity.record().Pledge.ClusterID, "brokers", len(founders))
	n.fsm.changed.Notify()
	n.elector.Consider()
	return nil
}

// askFounder is not a method, so that packages which can reach a Node do not compile the generic code of m.
func askFounder(
	ctx context.Context, n *Node, id api.BrokerID, m method[pledgeMessage, pledgeReply], msg pledgeMessage,
) (pledgeReply, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	reply, err := m.ask(ctx, n.cfg.Transport, ServerAddress(id), msg)
	if err == nil && reply.Refused != "" {
		err = fmt.Errorf("%w: %s", ErrPledged, reply.Refused)
	}
	return reply, err
}

func (n *Node) servePledge(_ context.Context, from raft.ServerAddress, msg pledgeMessage) (pledgeReply, error) {
	return n.pledged(from, msg, func() error { return nil }), nil
}

func (n *Node) serveBootstrap(ctx context.Context, from raft.ServerAddress, msg pledgeMessage) (pledgeReply, error) {
	return n.pledged(from, msg, func() error {
		self := Founder{n.cfg.Identity.Broker(), n.cfg.Identity.Incarnation()}
		if !slices.Contains(msg.Founders, self) {
			return fmt.Errorf("%w: broker %d, incarnation %s, is not a bootstrap broker", ErrPledged, self.Broker,
				self.Incarnation)
		}
		return n.bootstrapRaft(ctx, msg.Founders)
	}), nil
}

// pledged takes the pledge (again) and then does what the message asks for.
func (n *Node) pledged(from raft.ServerAddress, msg pledgeMessage, then func() error) pledgeReply {
	reply := pledgeReply{Incarnation: n.cfg.Identity.Incarnation()}
	err := n.checkPledge(from, msg)
	if err == nil {
		err = n.cfg.Identity.pledge(msg.Pledge)
	}
	if err == nil {
		err = then()
	}
	if err != nil {
		reply.Refused = err.Error()
	}
	return reply
}

func (n *Node) checkPledge(from raft.ServerAddress, msg pledgeMessage) error {
	set := msg.Pledge.Set
	switch {
	case n.ctx.Err() != nil:
		return ErrClosed
	case msg.Pledge.ClusterID == "" || !slices.IsSorted(set) || !slices.Contains(set, n.cfg.Identity.Broker()):
		return fmt.Errorf("%w: bootstrap record for cluster %q with brokers %v", ErrMalformed, msg.Pledge.ClusterID, set)
	case ServerAddress(set[0]) != from:
		return fmt.Errorf("%w: broker %s may not bootstrap with brokers %v", ErrPledged, from, set)
	case n.HasCluster() && n.cfg.Identity.record().Pledge == nil:
		return fmt.Errorf("%w: broker %d belongs to a cluster", ErrPledged, n.cfg.Identity.Broker())
	}
	return n.cfg.Levels.Check(msg.Pledge.Level)
}
