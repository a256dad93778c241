package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// routing changes the topology through all brokers, and checks these rules:
//
//   - After a bind or unbind has returned, every broker routes accordingly or fails.
//   - After a change of a limit or an operator policy has returned, every broker reports it or fails.
//   - No copy has a binding without its queue.
//   - An exclusive queue exists until its connection is closed or disconnected. Then its name is free.
//   - A broker that has lost its lease disconnects its clients.
//   - In the end all copies are equal, and nothing is left of closed connections and lost brokers.
type routing struct {
	brokers sync.Map // *router by api.BrokerID
	stop    atomic.Bool
	running atomic.Int32
}

// router is one life of a broker.
type router struct {
	mq.Topology
	mq.Directory
	node    *Node
	started atomic.Bool
	idle    atomic.Pointer[idleClient]
}

type idleClient struct {
	mq.Connection
	disconnected atomic.Bool
}

const (
	routedQueue = "routed"
	routeWait   = 30 * milli
	changeWait  = 6 * time.Second // outlasts the lease of a lost broker
)

func withRouting(p Plan) Plan {
	p.Routing, p.Pace, p.Absent = true, 100*milli, allWork
	p.MustCheck = []string{"routes", "parameters", "exclusive queues", "equal topologies", "lost leases"}
	return p
}

func inRoot(name string) mq.Name { return mq.Name{VHost: mq.DefaultVHost, Name: name} }

// watchTopology registers a broker before it starts: a killed broker can finish starting after its successor.
func (r *run) watchTopology(cfg *broker.Config) {
	b := &router{node: r.node(cfg.ID)}
	r.routing.brokers.Store(cfg.ID, b)
	cfg.Seams.Topology = func(t mq.Topology, d mq.Directory) {
		b.Topology, b.Directory = t, d
		b.started.Store(true)
	}
}

func (r *run) routers() (out []*router) {
	for _, n := range r.c.Members() {
		if b, ok := r.routing.brokers.Load(n.ID); ok && b.(*router).started.Load() && n.serving() != nil {
			out = append(out, b.(*router))
		}
	}
	return out
}

func (r *run) startRouting() error {
	if !r.plan.Routing {
		return nil
	}
	definition := mq.QueueDefinition{Name: inRoot(routedQueue), Durable: true}
	if _, err := r.routers()[0].DeclareQueue(r.work.ctx, mq.DeclareQueue{QueueDefinition: definition}); err != nil {
		return err
	}
	for i := range 7 {
		w := &routingClient{r: r, name: fmt.Sprint("client-", i), rng: rand.New(rand.NewPCG(r.plan.Seed, uint64(40+i)))}
		round := []func(context.Context, []*router){w.toggle, w.toggle, w.stayConnected, w.connect}[min(i, 3)]
		if i == 6 {
			round = w.restrict
		}
		r.routing.running.Add(1)
		r.work.wg.Go(func() {
			defer r.routing.running.Add(-1)
			for n := 0; !r.routing.stop.Load() && r.work.taper(40*milli, n) == nil; n++ {
				if brokers := r.routers(); len(brokers) > 0 {
					ctx, cancel := context.WithTimeout(r.work.ctx, changeWait)
					round(ctx, brokers)
					cancel()
				}
			}
		})
	}
	return nil
}

type routingClient struct {
	r     *run
	name  string
	rng   *rand.Rand
	key   int // a failed change may take effect later, so the client goes on with the next key
	bound bool
}

// toggle makes the same change through two brokers. The second may find the work done, and must still wait for all.
func (w *routingClient) toggle(ctx context.Context, brokers []*router) {
	change := mq.AlterBinding{Delete: w.bound, Binding: mq.Binding{VHost: mq.DefaultVHost, Source: "amq.topic",
		Destination: routedQueue, Key: fmt.Sprint(w.name, ".", w.key)}}
	w.r.checkRoutes(change.Key, w.bound)
	errs := make([]error, 2)
	var wg sync.WaitGroup
	for i := range errs {
		b, delay := oneOf(w.rng, brokers...), time.Duration(i*w.rng.IntN(30))*milli
		wg.Go(func() {
			_ = sleep(ctx, delay)
			if _, errs[i] = b.AlterBinding(ctx, change); errs[i] == nil {
				w.r.checkRoutes(change.Key, !change.Delete)
			}
		})
	}
	wg.Wait()
	if w.bound = !w.bound; !w.succeeded(errors.Join(errs...)) {
		w.key, w.bound = w.key+1, false
	}
}

// succeeded reports a refusal as a problem: all requests are valid.
func (w *routingClient) succeeded(err error) bool {
	if mq.RefusalOf(err) != 0 {
		w.r.problem("%s: %v", w.name, err)
	}
	return err == nil
}

func (r *run) checkRoutes(key string, bound bool) {
	for _, b := range r.routers() {
		ctx, cancel := context.WithTimeout(r.work.ctx, routeWait)
		to, err := b.Route(ctx, mq.DefaultVHost, &mq.Message{Exchange: "amq.topic", RoutingKey: key}, false, nil)
		cancel()
		if mq.RefusalOf(err) != 0 || err == nil && (len(to) == 1) != bound {
			r.problem("broker %d routes %s to %d queues (%v), but bound is %t", b.node.ID, key, len(to), err, bound)
		} else if err == nil {
			r.checked("routes", 1)
		}
	}
}

// stayConnected keeps an idle connection to each broker.
func (w *routingClient) stayConnected(ctx context.Context, brokers []*router) {
	for _, b := range brokers {
		if c := b.idle.Load(); c != nil && !c.disconnected.Load() {
			continue
		}
		c := &idleClient{}
		conn, err := b.OpenConnection(ctx, mq.ConnectionRequest{VHost: mq.DefaultVHost, Disconnect: func(reason string) {
			c.disconnected.Store(true)
			w.r.logf("broker %d disconnects its clients: %s", b.node.ID, reason)
			w.r.checked("lost leases", 1)
		}})
		if c.Connection = conn; w.succeeded(err) {
			b.idle.Store(c)
		}
	}
}

// connect holds an exclusive queue for a while, or until its broker is lost.
func (w *routingClient) connect(ctx context.Context, brokers []*router) {
	b := oneOf(w.rng, brokers...)
	var disconnected atomic.Bool
	c, err := b.OpenConnection(ctx, mq.ConnectionRequest{VHost: mq.DefaultVHost,
		Disconnect: func(string) { disconnected.Store(true) }})
	if !w.succeeded(err) {
		return
	}
	defer c.Close()
	open := func() bool { return !disconnected.Load() && slices.Contains(w.r.routers(), b) }
	q, err := b.DeclareQueue(ctx, mq.DeclareQueue{Owner: c.Owner(),
		QueueDefinition: mq.QueueDefinition{Name: inRoot(oneOf(w.rng, w.name, w.name, "")), Exclusive: true}})
	if err == nil {
		_, err = b.AlterBinding(ctx, mq.AlterBinding{Owner: c.Owner(),
			Binding: mq.Binding{VHost: mq.DefaultVHost, Source: "amq.fanout", Destination: q.Name.Name}})
	}
	for n := w.rng.IntN(20); err == nil && n > 0 && open() && sleep(ctx, 50*milli) == nil; n-- {
		_, err = b.Queue(ctx, q.Name)
	}
	if open() && w.succeeded(err) {
		w.r.checked("exclusive queues", 1)
		_, _ = w.r.topologyOf(ctx, b)
	}
}

func (r *run) topologyOf(ctx context.Context, b *router) (mq.Definitions, error) {
	d, err := b.DescribeTopology(ctx, mq.Scope{})
	for _, binding := range d.Bindings {
		if !slices.ContainsFunc(d.Queues, func(q mq.Queue) bool { return q.Name.Name == binding.Destination }) {
			r.problem("broker %d has a binding without a queue: %+v", b.node.ID, binding)
		}
	}
	return d, err
}

func (r *run) endRouting() error {
	if !r.plan.Routing {
		return nil
	}
	r.routing.stop.Store(true)
	return r.eventually(groupWithin, func(ctx context.Context) error {
		if r.routing.running.Load() > 0 {
			return errors.New("a call has not returned")
		}
		var copies []mq.Definitions
		for _, b := range r.routers() {
			d, err := r.topologyOf(ctx, b)
			copies = append(copies, d)
			switch c := b.idle.Load(); {
			case err != nil:
				return err
			case c != nil && !c.disconnected.Load() && !b.Alive(c.Owner()):
				return fmt.Errorf("broker %d has kept a connection of a lease that has ended", b.node.ID)
			case slices.ContainsFunc(d.Queues, func(q mq.Queue) bool { return q.Exclusive }):
				return fmt.Errorf("broker %d has exclusive queues without connections: %+v", b.node.ID, d.Queues)
			case !reflect.DeepEqual(d, copies[0]):
				return fmt.Errorf("broker %d has %+v, and another has %+v", b.node.ID, d, copies[0])
			}
		}
		r.checked("equal topologies", len(copies))
		return nil
	})
}
