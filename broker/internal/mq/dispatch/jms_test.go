package dispatch_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// message returns a JMS message whose ID is also its property n.
func message(id int, priority uint8, j mq.JMS) *mq.Message {
	j.Opaque = []byte{1} // as from a JMS client, whose priority 0 is not a missing one
	return &mq.Message{JMS: &j, Properties: mq.Properties{
		MessageID: strconv.Itoa(id), Priority: priority, Headers: mq.Table{"n": int32(id)},
	}}
}

func series(first, last int) (list []*mq.Message) {
	for id := first; id <= last; id++ {
		list = append(list, message(id, 4, mq.JMS{}))
	}
	return list
}

func grouped(id int, group string) *mq.Message { return message(id, 4, mq.JMS{Group: group}) }

func (c *conn) send(queue mq.Name, messages ...*mq.Message) {
	c.t.Helper()
	stored, routed := make(confirms, len(messages)), 0
	for _, m := range messages {
		m.RoutingKey = queue.Name
		n, err := c.b.Publish(c.t.Context(), mq.Publish{VHost: queue.VHost, Message: m, Publisher: stored})
		must(c.t, err)
		routed += n
	}
	for range routed {
		must(c.t, next(c.t, stored))
	}
}

func (r *reader) startDrain() <-chan int {
	done := make(chan int, 1)
	r.Drain(func() { done <- len(r.inbox) })
	return done
}

// drain checks that the consumer gets exactly these messages.
func (r *reader) drain(count int, ids ...int) []mq.Token {
	r.t.Helper()
	if n := next(r.t, r.startDrain()); n != len(ids) {
		r.t.Fatalf("the drain ended after %d messages, want %v", n, ids)
	}
	return r.expect(count, ids...)
}

func (c *conn) browse(queue mq.Name, selector string) (ids []int) {
	c.t.Helper()
	for page := (mq.Page{}); !page.End; {
		var err error
		page, err = c.b.BrowseQueue(c.t.Context(), mq.Browse{Queue: queue, Selector: selector, From: page.Next})
		must(c.t, err)
		for _, d := range page.Messages {
			ids = append(ids, int(d.Message.Headers["n"].(int32)))
		}
	}
	return ids
}

func (c *conn) wantBrowsed(queue mq.Name, selector string, want ...int) {
	c.t.Helper()
	if got := c.browse(queue, selector); !slices.Equal(got, want) {
		c.t.Fatalf("browsed %v, want %v", got, want)
	}
}

func TestJMSQueues(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	for name, test := range map[string]func(t *testing.T, a, b *conn, q mq.Name){
		"selectors": testSelectors, "backlog": testBacklog, "groups": testGroups, "credit": testCredit,
		"times": testTimes, "bindings": testBindings, "sole": testSole, "group-priorities": testGroupPriorities,
	} {
		for _, kind := range []string{"durable", "volatile"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				a, b, q := connect(t, c, 1), connect(t, c, 2), named(name+"-"+kind)
				defer a.Close()
				defer b.Close()
				a.declare(mq.QueueDefinition{Name: q, Durable: kind == "durable", Arguments: mq.Table{
					"x-max-priority": int32(9), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": q.Name + ".dead",
				}})
				test(t, a, b, q)
			})
		}
	}
	t.Run("failover", func(t *testing.T) {
		q := named("failover")
		connect(t, c, 1).declare(mq.QueueDefinition{Name: q, Durable: true})
		leader, rest := others(c, q)
		a, b := connect(t, c, rest[0]), connect(t, c, rest[1])
		owner := a.consume(q, mq.ConsumerInfo{Pull: true, Selector: "n > 1"})
		owner.Allow(3)
		a.send(q, grouped(1, ""), grouped(2, "idle"), grouped(3, "busy"))
		owner.Settle(mq.Ack, owner.expect(1, 2, 3)[0])
		other := b.consume(q, mq.ConsumerInfo{Priority: 1, Selector: "n > 3"})
		c.Crash(leader)
		next(t, other.startDrain())
		b.send(q, grouped(4, "idle"), grouped(5, "busy"), grouped(6, "new"))
		other.drain(1, 6)
		owner.drain(1, 4)
		owner.Allow(9)
		owner.drain(1, 5)
		b.consume(q, mq.ConsumerInfo{}).drain(1, 1)
	})
}

func TestSelectorBehindALongBacklog(t *testing.T) {
	t.Parallel()
	const backlog, batch = 200_000, 10_000
	a, q := connect(t, start(t, 1), 1), named("q")
	a.declare(mq.QueueDefinition{Name: q, Durable: true, Arguments: mq.Table{"x-max-priority": int32(9)}})
	for first := 0; first < backlog; first += batch {
		a.send(q, series(first, first+batch-1)...)
	}
	a.send(q, series(backlog, backlog)...)
	for _, id := range []int{backlog, backlog / 4} {
		a.consume(q, mq.ConsumerInfo{Prefetch: 1, Selector: "n = " + strconv.Itoa(id)}).drain(1, id)
	}
	a.wantCounts(q, backlog-1, 2, 2)
	a.consume(q, mq.ConsumerInfo{Prefetch: 2}).drain(1, 0, 1)
}

func testSelectors(_ *testing.T, a, b *conn, q mq.Name) {
	a.wantRefusal(q, mq.ConsumerInfo{Selector: "n >"}, mq.PreconditionFailed)
	a.send(q, append(series(1, 5), message(6, 9, mq.JMS{}), message(7, 0, mq.JMS{}))...)
	r := b.consume(q, mq.ConsumerInfo{Selector: "n = 2 OR n = 9 OR JMSPriority <> 4"})
	held := r.expect(1, 6, 2, 7)
	a.send(q, series(8, 9)...)
	r.expect(1, 9)
	r.Settle(mq.Requeue, held[1])
	r.Settle(mq.Return, r.expect(2, 2)...)
	r.Settle(mq.Ack, r.drain(2, 2)...)
	b.wantCounts(q, 5, 3, 1)
	b.wantBrowsed(q, "n < 7", 1, 3, 4, 5, 6)
	a.consume(q, mq.ConsumerInfo{}).drain(1, 1, 3, 4, 5, 8)
}

func testBacklog(t *testing.T, a, b *conn, q mq.Name) {
	a.send(q, series(1, 3000)...)
	for _, id := range []int{1500, 3000, 2999} {
		r := b.consume(q, mq.ConsumerInfo{Prefetch: 1, Selector: "n = " + strconv.Itoa(id)})
		r.drain(1, id)
		must(t, r.Cancel(t.Context()))
		if ids := b.browse(q, "n > 1200 AND n <= 1800"); len(ids) != 600 || !slices.IsSorted(ids) {
			t.Fatalf("browsed %v", ids)
		}
	}
	a.send(q, message(3001, 5, mq.JMS{}), message(3002, 4, mq.JMS{}))
	a.consume(q, mq.ConsumerInfo{Prefetch: 3}).drain(1, 3001, 1, 2)
}

func testGroups(t *testing.T, a, b *conn, q mq.Name) {
	first := a.consume(q, mq.ConsumerInfo{Prefetch: 2})
	a.send(q, grouped(1, "x"), grouped(2, "y"))
	held := first.expect(1, 1, 2)
	second := b.consume(q, mq.ConsumerInfo{Priority: 1})
	a.send(q, grouped(3, "x"), grouped(4, "z"), message(5, 9, mq.JMS{Group: "x"}), grouped(6, "y"))
	second.drain(1, 4)
	first.Settle(mq.Ack, held[1])
	held[1] = first.drain(1, 3)[0]

	must(t, first.Cancel(t.Context()))
	second.expect(1, 6)
	second.drain(0)
	first.Settle(mq.Return, held...)
	second.expect(1, 1, 3, 5)

	third := a.consume(q, mq.ConsumerInfo{Priority: 2})
	a.send(q, message(7, 4, mq.JMS{Group: "x", GroupSequence: -1}), grouped(8, "x"), grouped(9, "y"))
	second.expect(1, 7, 9)
	third.drain(1, 8)
}

func testGroupPriorities(_ *testing.T, a, b *conn, q mq.Name) {
	a.send(q, message(10, 0, mq.JMS{}))
	for id := range 4 {
		a.send(q, message(id, uint8(3*id), mq.JMS{Group: "g"}))
	}
	a.send(q, message(11, 5, mq.JMS{}))
	b.wantBrowsed(q, "JMSPriority = 9", 3)
	b.consume(q, mq.ConsumerInfo{}).drain(1, 11, 0, 1, 2, 3, 10)
}

func testCredit(t *testing.T, a, b *conn, q mq.Name) {
	r := b.consume(q, mq.ConsumerInfo{Pull: true})
	a.send(q, series(1, 3)...)
	r.drain(0)
	r.Allow(2)
	r.Settle(mq.Ack, r.expect(1, 1, 2)...)
	r.drain(0)
	r.Allow(10)
	r.drain(1, 3)
	a.send(q, series(4, 6)...)
	done := r.startDrain()
	r.Allow(4)
	if n := next(t, done); n != 0 {
		t.Fatalf("%d messages arrived with credit that a drain had dropped", n)
	}
	r.drain(1, 4)
	r.startDrain()
	r.Allow(5)
	r.drain(1, 5)
	must(t, r.Cancel(t.Context()))
	r.drain(0)
}

func testTimes(t *testing.T, a, b *conn, q mq.Name) {
	dead := named(q.Name + ".dead")
	a.declare(mq.QueueDefinition{Name: dead})
	r := b.consume(q, mq.ConsumerInfo{Selector: "n <> 4"})
	soon := time.Now().UnixMilli() + 150
	b.send(q, message(1, 4, mq.JMS{Due: soon}), message(2, 4, mq.JMS{Expires: 1}), message(3, 4, mq.JMS{Due: 2 * soon}),
		message(4, 4, mq.JMS{Expires: soon}))
	if r.expect(1, 1); time.Now().UnixMilli() < soon {
		t.Error("a message arrived before it was due")
	}
	a.consume(dead, mq.ConsumerInfo{}).expect(1, 2, 4)
	r.drain(0)
	a.wantBrowsed(q, "", 1)
}

func testBindings(t *testing.T, a, b *conn, q mq.Name) {
	bind := func(selector string) error {
		_, err := a.b.AlterBinding(t.Context(), mq.AlterBinding{Binding: mq.Binding{
			VHost: q.VHost, Source: "amq.topic", Destination: q.Name, Key: q.Name,
			Arguments: mq.Table{mq.SelectorArgument: selector, mq.NoLocalArgument: "me"},
		}})
		return err
	}
	if err := bind("n >"); mq.RefusalOf(err) != mq.PreconditionFailed {
		t.Fatalf("an invalid selector: %v", err)
	}
	must(t, bind("n > 1"))
	for i, origin := range []string{"you", "you", "me", ""} {
		m := message(i+1, 4, mq.JMS{Origin: origin})
		m.Exchange = "amq.topic"
		b.send(q, m)
	}
	a.wantBrowsed(q, "", 2, 4)
}

func testSole(t *testing.T, a, b *conn, q mq.Name) {
	plain := a.consume(q, mq.ConsumerInfo{Priority: 9})
	first, second := b.consume(q, mq.ConsumerInfo{Sole: true, Prefetch: 1}), a.consume(q, mq.ConsumerInfo{Sole: true})
	a.send(q, series(1, 2)...)
	first.expect(1, 1)
	plain.drain(0)
	second.drain(0)
	wantActive := func(want ...bool) {
		t.Helper()
		statuses, err := a.b.QueueStatuses(t.Context(), mq.Scope{Queues: []mq.Name{q}})
		must(t, err)
		var active []bool
		for _, c := range statuses[0].Consumers {
			active = append(active, c.Active)
		}
		if !slices.Equal(active, want) {
			t.Errorf("the consumers are active: %v, want %v", active, want)
		}
	}
	wantActive(true, true, false)
	b.Close()
	second.Settle(mq.Ack, second.expect(0, 1, 2)...)
	wantActive(true, true)
	must(t, second.Cancel(t.Context()))
	a.send(q, series(3, 3)...)
	plain.expect(1, 3)
}
