package charges

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// fixture is a broker of its own, so that no shape reuses the room that another has left in a map.
type fixture struct {
	*testing.T
	mq.Operations
	cluster *brokertest.Cluster
	pools   func() []pool.Usage
	owner   mq.Owner
}

func start(t *testing.T) *fixture {
	f := &fixture{T: t}
	f.cluster = brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		f.must(cfg.SetOption("stomp-addr", "127.0.0.1:0"))
		f.must(cfg.SetOption("openwire-addr", "127.0.0.1:0"))
		cfg.MetricsAddr = "127.0.0.1:0"
		cfg.Seams.Messaging = func(_ *broker.Broker, ops mq.Operations) { f.Operations = ops }
		cfg.Seams.Topology = func(_ mq.Topology, d mq.Directory) { f.pools = d.(interface{ Pools() []pool.Usage }).Pools }
	}})
	conn, err := f.OpenConnection(t.Context(), mq.ConnectionRequest{VHost: mq.DefaultVHost, Disconnect: func(string) {}})
	f.must(err)
	t.Cleanup(conn.Close)
	f.owner = conn.Owner()
	f.must(f.declare("q", nil))
	return f
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func errorOf[V any](_ V, err error) error { return err }

func (f *fixture) charged() (bytes int64) {
	for _, p := range f.pools() {
		bytes += p.Used
	}
	return bytes
}

func (f *fixture) check(build func()) {
	f.Helper()
	before := f.charged()
	pooltest.CheckCharge(f, func() (keep any, charged int64) {
		build()
		return nil, f.charged() - before
	})
}

// awaitRefund waits until the pools have no more than they had.
func (f *fixture) awaitRefund(had int64) {
	f.cluster.Eventually("the refund", func() error {
		if now := f.charged(); now != had {
			return fmt.Errorf("%d bytes are still charged", now-had)
		}
		return nil
	})
}

func named(name string) mq.Name { return mq.Name{VHost: mq.DefaultVHost, Name: name} }

func (f *fixture) declare(name string, arguments mq.Table) error {
	return errorOf(f.DeclareQueue(f.Context(),
		mq.DeclareQueue{Owner: f.owner, QueueDefinition: mq.QueueDefinition{Name: named(name), Arguments: arguments}}))
}

func (f *fixture) exchange(name, kind string, arguments mq.Table) error {
	return errorOf(f.DeclareExchange(f.Context(),
		mq.DeclareExchange{Exchange: mq.Exchange{Name: named(name), Type: kind, Arguments: arguments}}))
}

func (f *fixture) bind(source, key string, arguments mq.Table) error {
	return errorOf(f.AlterBinding(f.Context(), mq.AlterBinding{
		Binding: mq.Binding{VHost: mq.DefaultVHost, Source: source, Destination: "q", Key: key, Arguments: arguments},
	}))
}

func (f *fixture) policy(name, pattern string, definition mq.Table) error {
	return errorOf(f.AlterPolicy(f.Context(),
		mq.AlterPolicy{Policy: mq.Policy{Name: named(name), Pattern: pattern, Definition: definition}}))
}

type idle struct{}

func (idle) Deliver(mq.Consumer, []mq.Delivery) {}
func (idle) Cancelled(string)                   {}
func (idle) Stored(uint64, error)               {}
func (idle) Blocked(string)                     {}

func (f *fixture) consume(tag, selector string) error {
	return errorOf(f.Consume(f.Context(), mq.Consume{Queue: named("q"), Receiver: idle{},
		ConsumerInfo: mq.ConsumerInfo{Owner: f.owner, Tag: tag, Selector: selector}}))
}

// nested has the greatest decoded size for its encoding.
func nested() mq.Table {
	var tables []any
	for range 150 {
		tables = append(tables, mq.Table{"": nil})
	}
	return mq.Table{"ha-params": tables}
}

func long(id string) string { return id + strings.Repeat("x", mq.MaxName-len(id)) }

func TestBackEnd(t *testing.T) {
	for name, shape := range map[string]struct {
		count int
		add   func(f *fixture, id string) error
	}{
		"exchanges":             {1000, func(f *fixture, id string) error { return f.exchange(id, "direct", nil) }},
		"exchange arguments":    {50, func(f *fixture, id string) error { return f.exchange(id, "direct", nested()) }},
		"bindings":              {1000, func(f *fixture, id string) error { return f.bind("amq.topic", long(id), nil) }},
		"binding arguments":     {50, func(f *fixture, id string) error { return f.bind("amq.headers", id, nested()) }},
		"volatile queues":       {1000, func(f *fixture, id string) error { return f.declare(id, nil) }},
		"queue arguments":       {50, func(f *fixture, id string) error { return f.declare(id, nested()) }},
		"server-named queues":   {1000, func(f *fixture, _ string) error { return f.declare("", nil) }},
		"policy definitions":    {50, func(f *fixture, id string) error { return f.policy(id, "^z", nested()) }},
		"large policy patterns": {50, func(f *fixture, id string) error { return f.policy(id, `a{999}b{999}`, nil) }},
		"small policy patterns": {100, func(f *fixture, id string) error { return f.policy(id, `^(a|b.)*c+d$`, nil) }},
		"consumers":             {1000, func(f *fixture, id string) error { return f.consume(long(id), "") }},
		"exchanges with one binding": {500, func(f *fixture, id string) error {
			return errors.Join(f.exchange(id, "direct", nil), f.bind(id, "", nil))
		}},
		"selectors of consumers": {100, func(f *fixture, id string) error {
			return f.consume("", strings.Repeat(".1+", 2600)+"a > "+id)
		}},
		"unacknowledged gets": {1000, func(f *fixture, _ string) error {
			_, err := f.Publish(f.Context(),
				mq.Publish{VHost: mq.DefaultVHost, Message: &mq.Message{RoutingKey: "q"}, Publisher: idle{}})
			return errors.Join(err, errorOf(f.GetMessage(f.Context(), mq.GetMessage{Queue: named("q"), Owner: f.owner})))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := start(t)
			f.check(func() {
				var g errgroup.Group
				g.SetLimit(16) // changes of the registry share their syncs
				for i := range shape.count {
					g.Go(func() error { return shape.add(f, fmt.Sprint(i)) })
				}
				f.must(g.Wait())
			})
		})
	}
}
