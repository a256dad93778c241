package migrate_test

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
)

// writeFanOut leaves one filtered subscription that follows the floor, and one that waits at a match.
func writeFanOut(s *session, name string) {
	dead := name + ".dead"
	s.createTopic(dead, settings{"queue": "true"})
	s.createTopic(name, settings{"queue": "true", "queue.dead.letter.topic": dead})
	for _, to := range []string{"idle", "behind", "clock"} {
		ok(s, s.client.Subscription(name, name+to).Alter(s.ctx, settings{"queue.filter": "attributes:" + to}))
		s.sendTo(name, to, "first")
		s.receiveAs(name, to, "first")
	}
	ok(s, s.client.Subscription(name, name+"clock").Alter(s.ctx, settings{"queue.expire.ms": "1"}))
	s.sendTo(name, "behind", "waiting")
	// The leader advances subscriptions in the rounds in which it expires messages. So dead letters count those rounds.
	for round := range 2 {
		s.sendTo(name, "clock", "expired")
		s.eventually("a dead letter", func() bool { return len(s.read(dead, 0, false)) > round })
	}
}

func checkFanOut(s *session, name string) {
	s.receiveAs(name, "behind", "waiting")
	s.sendTo(name, "idle", "new")
	s.receiveAs(name, "idle", "new")
}

func TestFanOutSurvivesRestart(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1})
	writeFanOut(connectTo(t, c), "fan")
	c.Stop(1)
	c.Restart(1)
	checkFanOut(connectTo(t, c), "fan")
}

func (s *session) sendTo(queue, to, value string) {
	ok(s, s.client.Queue(queue).Send(s.ctx, &client.Record{Value: []byte(value), Headers: []client.Header{{Key: to}}}))
}

func (s *session) receiveAs(queue, to, want string) {
	s.Helper()
	var got []string
	for _, m := range try(s.client.Subscription(queue, queue+to).Receive(s.ctx, 10, time.Minute)).must(s) {
		got = append(got, string(m.Value))
		ok(s, m.Accept(s.ctx))
	}
	equal(s, "messages for "+to, got, []string{want})
}
