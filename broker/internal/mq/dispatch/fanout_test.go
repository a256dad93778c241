package dispatch_test

import (
	"fmt"
	"strconv"
	"sync"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// The window of this broker has room for one copy, so each is stored before the next one is encoded.
func TestTheCopiesOfALargeFanOutTakeTurnsAndKeepTheirPlaces(t *testing.T) {
	const queues = 8
	var mu sync.Mutex
	var a *conn
	waiting, begun := map[string]mq.Name{}, []mq.Name(nil) // waiting is by topic
	begin := func(topic string) (earlier []mq.Name) {
		mu.Lock()
		defer mu.Unlock()
		if name, found := waiting[topic]; found {
			delete(waiting, topic)
			earlier, begun = begun, append(begun, name)
		}
		return earlier
	}
	beforeEncoding := func(_, topic string) {
		for _, earlier := range begin(topic) {
			if s, err := a.status(earlier); err != nil || s.Ready < 2 {
				t.Errorf("the copy for %s begins while %s has %d messages: %v", topic, earlier.Name, s.Ready, err)
			}
		}
	}
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Memory.LimitBytes = 256 << 20
		cfg.Seams.Messaging = func(b *broker.Broker, ops mq.Operations) { operations.Store(b, ops) }
		cfg.Seams.BeforeTask = beforeEncoding
	}})
	a = connect(t, c, 1)
	topics, stored := map[string]mq.Name{}, make(confirms, 2)
	for i := range queues {
		name := named(fmt.Sprint("q", i))
		a.declare(mq.QueueDefinition{Name: name, Durable: true})
		binding := mq.Binding{VHost: name.VHost, Source: "amq.fanout", Destination: name.Name}
		_, err := a.b.AlterBinding(t.Context(), mq.AlterBinding{Binding: binding, Owner: a.Owner()})
		must(t, err)
		s, err := a.status(name)
		must(t, err)
		topics[s.Topic] = name
	}
	publish := func(id, size int) {
		m := &mq.Message{Exchange: "amq.fanout", Body: make([]byte, size)}
		m.MessageID = strconv.Itoa(id)
		_, err := a.b.Publish(t.Context(), mq.Publish{VHost: mq.DefaultVHost, Message: m, Publisher: stored})
		must(t, err)
	}
	publish(1, 1)
	must(t, next(t, stored))
	mu.Lock()
	waiting = topics
	mu.Unlock()
	publish(2, 3<<20)
	publish(3, 1)
	must(t, next(t, stored))
	must(t, next(t, stored))
	mu.Lock()
	names := begun
	mu.Unlock()
	if len(names) != queues {
		t.Fatalf("%d copies were encoded", len(names))
	}
	for _, name := range names {
		a.consume(name, mq.ConsumerInfo{}).expect(1, 1, 2, 3)
	}
}
