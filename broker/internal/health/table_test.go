package health

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition/transport"
)

func TestReportsExpire(t *testing.T) {
	tab, now := table{entries: map[api.BrokerID]entry{}}, time.Now()
	report := []Report{{Broker: 2, Sequence: 7, Age: step}}
	tab.add(report, 1, now)
	if tab.current(now.Add(lifetime - step))[2] == nil {
		t.Fatal("the report has expired early")
	}
	now = now.Add(lifetime)
	tab.add(report, 1, now)
	if len(tab.current(now)) > 0 {
		t.Fatal("a relayed copy has renewed the report")
	}
	now = now.Add(lifetime)
	tab.current(now)
	tab.add([]Report{{Broker: 2, Sequence: 1}}, 1, now)
	if tab.current(now)[2] == nil {
		t.Fatal("a broker that has restarted with an earlier clock is not heard")
	}
}

func TestMessagesAreBounded(t *testing.T) {
	tab, now := table{entries: map[api.BrokerID]entry{}}, time.Now()
	const dead = 1000
	for id := range api.BrokerID(100) {
		tab.add([]Report{{Broker: id, Unreachable: []api.BrokerID{dead}}}, 0, now)
	}
	if n := len(tab.message(&Report{}, now)); n != 1 {
		t.Errorf("a dead broker makes a message of %d reports", n)
	}
	for id := range api.BrokerID(100) {
		tab.add([]Report{{Broker: id, Sequence: 1, Stalled: time.Minute}}, 0, now)
	}
	tab.add([]Report{{Broker: 99, Sequence: 2, Fault: HungDisk}}, 0, now)
	if m := tab.message(&Report{}, now); len(m) != 1+relayedMax || m[1].Broker != 99 {
		t.Errorf("the message has %d reports, and relays broker %d first", len(m), m[1].Broker)
	}
}

// loopback is a broker that calls itself, and remembers the last request.
type loopback struct {
	handler transport.Handler
	request []byte
}

func (l *loopback) Handle(_ transport.Method, h transport.Handler) { l.handler = h }

func (l *loopback) Call(ctx context.Context, _ raft.ServerAddress, _ transport.Method, b []byte) ([]byte, error) {
	l.request = b
	return l.handler(ctx, "2", b)
}

// FuzzExchange checks that no message makes a healthy broker panic or stay aside without a failed link of its own.
func FuzzExchange(f *testing.F) {
	var seed loopback
	New(Config{Self: 1, Peers: &seed})
	reply, err := methodExchange.Call(f.Context(), &seed, "1",
		[]Report{{Broker: 2, Fault: FailedLink, Aside: true, FailedLinks: []Link{{3, time.Minute}}}, {Broker: 3}})
	if err != nil || len(reply) != 3 || reply[1].FailedLinks[0].Peer != 3 {
		f.Fatal(reply, err)
	}
	f.Add(seed.request)
	f.Fuzz(func(t *testing.T, request []byte) {
		var l loopback
		m := New(Config{Self: 1, Peers: &l})
		_, _ = l.handler(t.Context(), "2", request)
		o := &observation{self: 1, brokers: 3, others: m.table.current(time.Now()), automatic: true}
		View(o.others).Problems()
		for range 30 {
			if r := m.rule.decide(o); r.Aside && r.Fault != FailedLink {
				t.Fatalf("%+v", r)
			}
		}
	})
}
