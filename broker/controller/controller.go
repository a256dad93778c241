// Package controller decides what should change in the cluster: where replicas go, which brokers belong to it, which of
// them take part in the metadata group, and when the feature level rises.
//
// The planner is pure: (metadata state, what gossip shows, now) -> plan. The Controller is the small loop around it
// that runs on every broker and acts only on the leader of the metadata group. It moves no replica itself. It writes
// into the metadata where replicas should be; the broker that leads a partition moves its Raft configuration there and
// reports back. Each step is idempotent, so a new controller goes on where the last one ended.
package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/load"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/membership"
)

// Node is what the controller needs of the metadata node; *metadata.Node is one.
type Node interface {
	State() *metadata.State
	Changed() <-chan struct{}
	IsLeader() bool
	Leader() api.BrokerID
	Sync(context.Context) error
	Propose(context.Context, metadata.Command) (metadata.Result, error)
	Servers() []metadata.Server
	CaughtUp(ctx context.Context, id api.BrokerID, incarnation string) (bool, error)
	AddServer(ctx context.Context, id api.BrokerID, incarnation string, voter bool) error
	DemoteServer(context.Context, metadata.Server) error
	RemoveServer(context.Context, metadata.Server) error
	TransferLeadership(context.Context) error
}

var _ Node = (*metadata.Node)(nil)

// Config says how to run a Controller. Zero values mean the defaults.
type Config struct {
	Node Node
	// Members is membership.Members.
	Members func() []membership.Member
	// ReplaceAfter is how long a broker may be away before its replicas are rebuilt elsewhere. Default 10 min;
	// negative: never.
	ReplaceAfter time.Duration
	// Grace is how long a new controller only watches before it marks brokers as away and moves replicas. Default 15 s.
	Grace time.Duration
	// MaxMoving is the number of partitions that may move at once. Default: one for each broker, and at least 8.
	MaxMoving int
	// MaxBuilding is the number of replicas that may be built on one broker at once. Default 2.
	MaxBuilding int
	// Tick is how often it looks when nothing wakes it. Default 1 s.
	Tick time.Duration
	// Now is the wall clock, which may jump. Monotonic is a clock that does not, for Grace. Both default to time.Now.
	Now, Monotonic func() time.Time
	Logger         hclog.Logger
	// Migrated says that this broker's data directory was migrated from the first release.
	Migrated bool
	// Load returns the latest sample of the load, or nil, without blocking. Without it, only counts are balanced.
	Load func() *load.Cluster
	// BalancesLeaders reports whether preferred leaders take over by themselves. Default: they do.
	BalancesLeaders func() bool
	// Moved, if set, is called for each partition that is changed because of load.
	Moved func(reason string)
	// Refuse, if set, is called before a broker is registered. An error is the reason to leave that broker out.
	Refuse func(*metadata.State, membership.Member) error
}

func setDefault[T comparable](v *T, def T) {
	var zero T
	if *v == zero {
		*v = def
	}
}

func (c *Config) setDefaults() {
	setDefault(&c.ReplaceAfter, 10*time.Minute)
	setDefault(&c.Grace, 15*time.Second)
	setDefault(&c.MaxBuilding, 2)
	setDefault(&c.Tick, time.Second)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Monotonic == nil {
		c.Monotonic = time.Now
	}
	if c.Refuse == nil {
		c.Refuse = func(*metadata.State, membership.Member) error { return nil }
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
}

const (
	// breather is the least time between two looks, so that a storm of reports does not become one of plans.
	breather = 50 * time.Millisecond
	// planShare is how many times as long as it took to plan that pause is, at the least.
	planShare = 20
	// breatherMax bounds that: new brokers and repairs wait meanwhile.
	breatherMax = time.Second
	// stepTimeout bounds each thing that the controller does.
	stepTimeout = 5 * time.Second
	// maxChanges bounds the partitions in one command.
	maxChanges = 500
	// minMoving is the default of MaxMoving in small clusters.
	minMoving = 8
)

// Controller is the loop: one goroutine, which Close stops through ctx and waits for. All fields below wg are that
// goroutine's.
type Controller struct {
	cfg    Config
	log    hclog.Logger
	wake   chan struct{}
	ctx    context.Context
	cancel context.CancelFunc
	usage  atomic.Pointer[usageAt]
	wg     sync.WaitGroup

	leading  time.Time     // since when; zero: not leading
	planned  time.Duration // how long the last plan took
	backlog  *backlog      // nil while not leading
	balancer *balancer     // likewise
	leftOut  string        // the incarnation that leaveOut named last
}

// New starts the loop.
func New(cfg Config) *Controller {
	cfg.setDefaults()
	c := &Controller{cfg: cfg, log: cfg.Logger, wake: make(chan struct{}, 1)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.wg.Add(1)
	go c.run()
	return c
}

// Wake asks for a look now; call it on every membership event. It never blocks.
func (c *Controller) Wake() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Close ends the loop and waits for it.
func (c *Controller) Close() {
	c.cancel()
	c.wg.Wait()
}

func (c *Controller) run() {
	defer c.wg.Done()
	tick := time.NewTicker(c.cfg.Tick)
	defer tick.Stop()
	for {
		changed := c.cfg.Node.Changed()
		if c.look() && !c.pause(max(breather, min(planShare*c.planned, breatherMax))) {
			return
		}
		select {
		case <-c.ctx.Done():
			return
		case <-tick.C:
		case <-c.wake:
		case <-changed:
		}
	}
}

func (c *Controller) pause(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-c.ctx.Done():
		return false
	case <-t.C:
		return true
	}
}

// look does what there is to do now, if this broker is the controller of a cluster. An error ends the look; the next
// one begins from what is true then.
func (c *Controller) look() (looked bool) {
	if !c.cfg.Node.IsLeader() {
		c.leading, c.backlog, c.balancer = time.Time{}, nil, nil
		return false
	}
	if err := c.act(); err != nil && c.ctx.Err() == nil && c.cfg.Node.IsLeader() {
		c.log.Warn("controller step failed; will retry", "error", err)
		return true
	}
	return c.state().ClusterID != ""
}

func (c *Controller) act() error {
	if c.leading.IsZero() {
		// Plan on everything that earlier controllers did.
		if err := c.step(c.cfg.Node.Sync); err != nil {
			return err
		}
		c.leading, c.backlog, c.balancer = c.cfg.Monotonic(), &backlog{}, newBalancer()
		c.log.Info("this broker is the controller now")
	}
	if c.state().ClusterID == "" {
		return nil
	}
	if c.cfg.Migrated && c.state().Legacy() {
		if err := c.propose(&metadata.AdoptCluster{}); err != nil {
			return err
		}
	}
	members := c.cfg.Members()
	steps := []func([]membership.Member) error{
		c.register, c.raiseLevel, c.markAway, c.keepGroup, c.balance, c.move, c.forget,
	}
	for _, do := range steps {
		if err := do(members); err != nil {
			return err
		}
	}
	return nil
}

func (c *Controller) state() *metadata.State { return metadata.LatestOf(c.cfg.Node) }

func (c *Controller) step(f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(c.ctx, stepTimeout)
	defer cancel()
	return f(ctx)
}

func (c *Controller) propose(cmd metadata.Command) error {
	return c.step(func(ctx context.Context) error {
		_, err := c.cfg.Node.Propose(ctx, cmd)
		return err
	})
}

// graceOver says that this controller has led for long enough for gossip and reports to have reached it.
func (c *Controller) graceOver() bool { return c.cfg.Monotonic().Sub(c.leading) >= c.cfg.Grace }

func (c *Controller) view(members []membership.Member) View {
	v := NewView(c.state(), members, c.cfg.Now())
	v.Usage = c.Usage()
	return v
}

// register brings the registry in line with gossip. A new broker is given its share of the replicas.
func (c *Controller) register(members []membership.Member) error {
	s := c.state()
	for _, m := range members {
		if m.State != membership.Alive || m.ClusterID != "" && m.ClusterID != s.ClusterID {
			continue
		}
		b := metadata.Broker{ID: api.BrokerID(m.ID), Incarnation: m.Incarnation, GRPCAddr: m.GRPCAddr, PeerAddr: m.PeerAddr,
			GossipAddr: m.GossipAddr, KafkaAddrs: m.KafkaAddrs, Rack: m.Rack, Version: m.Version,
			Levels: m.Levels}
		if err := b.Levels.Check(s.Level); err != nil {
			c.leaveOut(b, err.Error())
			continue
		}
		if old := s.Brokers[b.ID]; old != nil {
			if old.Incarnation != b.Incarnation && s.IsRetired(b.ID, b.Incarnation) {
				c.leaveOut(b, "it was decommissioned and its ID has been reused: stop it")
				continue
			}
			b.Draining = old.Draining
			if b.Equal(*old) {
				continue
			}
		}
		if err := c.cfg.Refuse(s, m); err != nil {
			c.leaveOut(b, err.Error())
			continue
		}
		cmd := &metadata.RegisterBroker{Broker: b, Rebalance: true}
		if _, _, err := metadata.Next(s, s.Version, cmd); err != nil { // it would be refused, and end each look
			c.leaveOut(b, err.Error())
			continue
		}
		c.log.Info("registering broker", "broker", b.ID, "incarnation", b.Incarnation, "peer", b.PeerAddr, "rack", b.Rack)
		if err := c.propose(cmd); err != nil {
			return err
		}
		if err := c.welcomeBack(s, b.ID); err != nil {
			return err
		}
	}
	return nil
}

// leaveOut tells of a broker that is there and cannot be registered.
func (c *Controller) leaveOut(b metadata.Broker, why string) {
	if c.leftOut == b.Incarnation {
		return
	}
	c.leftOut = b.Incarnation
	c.log.Warn("ignoring a broker", "broker", b.ID, "address", b.GossipAddr, "why", why)
}

// raiseLevel raises the cluster's feature level by one if every registered broker supports the next. It waits for the
// brokers that the cluster began with to be registered.
func (c *Controller) raiseLevel([]membership.Member) error {
	s := c.state()
	next := s.Level + 1
	unregistered := func(m metadata.Server) bool { return s.Brokers[m.Broker] == nil }
	if !c.graceOver() || len(s.Brokers) == 0 || len(s.Lacking(next)) > 0 ||
		slices.ContainsFunc(c.cfg.Node.Servers(), unregistered) {
		return nil
	}
	c.log.Info("all brokers support the next feature level", "level", next)
	return c.propose(&metadata.RaiseLevel{To: next})
}

// welcomeBack gives a broker that stayed away until its replicas were rebuilt elsewhere a share again. s is the state
// from before it came back.
func (c *Controller) welcomeBack(s *metadata.State, id api.BrokerID) error {
	old := s.Brokers[id]
	if old == nil || old.AwaySinceMs == 0 || old.Draining || s.PartitionCount() == 0 || s.ReplicasOn(id) > 0 {
		return nil
	}
	return c.propose(&metadata.SetRebalance{On: true})
}

// markAway records when brokers went, so that the next controller knows too.
func (c *Controller) markAway(members []membership.Member) error {
	if !c.graceOver() {
		return nil
	}
	v := c.view(members)
	left := map[api.BrokerID]bool{}
	for _, m := range members {
		left[api.BrokerID(m.ID)] = m.State == membership.Left
	}
	for _, b := range v.State.SortedBrokers() {
		if v.Alive[b.ID] || b.AwaySinceMs != 0 {
			continue
		}
		c.log.Info("broker is offline", "broker", b.ID, "left", left[b.ID])
		if err := c.propose(&metadata.MarkAway{ID: b.ID, SinceMs: v.Now.UnixMilli(), Left: left[b.ID]}); err != nil {
			return err
		}
	}
	return nil
}

func (c *Controller) limits() Limits {
	moving := cmp.Or(c.cfg.MaxMoving, max(minMoving, len(c.state().Brokers)))
	return Limits{MaxMoving: moving, MaxBuilding: c.cfg.MaxBuilding, ReplaceAfter: c.cfg.ReplaceAfter}
}

// keepGroup makes one step in the metadata group's membership.
func (c *Controller) keepGroup(members []membership.Member) error {
	g := GroupView{View: c.view(members), Self: c.cfg.Node.Leader(), Servers: c.cfg.Node.Servers(), CaughtUp: c.caughtUp,
		Limits: c.limits()}
	step, ok := PlanGroup(g)
	if !ok {
		return nil
	}
	c.log.Info("metadata group", "step", string(step.Action), "broker", step.Server.Broker, "why", step.Why)
	err := c.step(func(ctx context.Context) error { return c.changeGroup(ctx, step) })
	if err != nil {
		return fmt.Errorf("%s broker %d: %w", step.Action, step.Server.Broker, err)
	}
	c.Wake()
	return nil
}

func (c *Controller) caughtUp(b *metadata.Broker) bool {
	ok := false
	err := c.step(func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		ok, err = c.cfg.Node.CaughtUp(ctx, b.ID, b.Incarnation)
		return err
	})
	if err != nil {
		c.log.Debug("metadata group: a broker's progress is not known", "broker", b.ID, "error", err)
	}
	return ok
}

func (c *Controller) changeGroup(ctx context.Context, step GroupStep) error {
	n, s := c.cfg.Node, step.Server
	switch step.Action {
	case AddMember, PromoteMember:
		b := c.state().Brokers[s.Broker]
		if b == nil || metadata.MemberID(b.ID, b.Incarnation) != s.ServerID {
			return errors.New("the broker has re-registered")
		}
		return n.AddServer(ctx, b.ID, b.Incarnation, step.Action == PromoteMember)
	case DemoteMember:
		return n.DemoteServer(ctx, s)
	case RemoveMember:
		return n.RemoveServer(ctx, s)
	case HandOver:
		return n.TransferLeadership(ctx)
	}
	return fmt.Errorf("unknown step %q", step.Action)
}

// move takes the next steps of moving replicas.
func (c *Controller) move(members []membership.Member) error {
	if !c.graceOver() {
		return nil
	}
	began := time.Now()
	plan := c.backlog.plan(c.view(members), c.limits())
	c.planned = time.Since(began)
	c.sayBlocked(plan.Blocked)
	for i, ch := range plan.Changes {
		c.log.Info("assigning replicas", "partition", fmt.Sprintf("%s/%d", ch.TP.Topic, ch.TP.Partition),
			"replicas", metadata.BrokerIDs(ch.Replicas), "why", plan.Reasons[i])
	}
	for from := 0; from < len(plan.Changes); from += maxChanges {
		to := min(from+maxChanges, len(plan.Changes))
		if err := c.propose(&metadata.SetReplicas{Changes: plan.Changes[from:to]}); err != nil {
			return err
		}
	}
	if plan.Balanced {
		c.log.Info("replicas and leaders are balanced")
		return c.propose(&metadata.SetRebalance{On: false})
	}
	return nil
}

func (c *Controller) sayBlocked(blocked []api.PartitionProblem) {
	for _, b := range blocked {
		if c.backlog.firstReport(b) {
			c.log.Warn("cannot repair", "partition", fmt.Sprintf("%s/%d", b.Topic, b.Partition), "problem", b.Problem)
		}
	}
}

// forget removes the records of brokers that were decommissioned and stopped, after the metadata group is rid of them.
func (c *Controller) forget(members []membership.Member) error {
	servers := map[api.BrokerID]bool{}
	for _, s := range c.cfg.Node.Servers() {
		servers[s.Broker] = true
	}
	for _, id := range Forget(c.view(members)) {
		if servers[id] {
			continue
		}
		c.log.Info("unregistering decommissioned broker", "broker", id)
		if err := c.propose(&metadata.RemoveBroker{ID: id}); err != nil {
			return err
		}
	}
	return nil
}
