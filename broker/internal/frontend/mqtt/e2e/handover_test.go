package e2e

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
)

func (s suite) runParallel(tests map[string]func(suite)) {
	for name, test := range tests {
		s.Run(name, func(t *testing.T) {
			t.Parallel()
			test(suite{t, s.cluster})
		})
	}
}

func TestHandover(t *testing.T) {
	t.Parallel()
	suite{t, brokertest.Start(t, brokertest.Options{Tune: withMQTT})}.runParallel(map[string]func(suite){
		"quick reconnect": quickReconnect, "will order": willOrder, "takeover order": takeoverOrder,
		"late acknowledgement": lateAcknowledgement,
	})
}

// brokerFor stays at each broker for two rounds.
func (s suite) brokerFor(round int) api.BrokerID {
	running := s.cluster.Running()
	return running[round/2%len(running)]
}

func quickReconnect(s suite) {
	const rounds = 40
	watcher := s.clean(1).subscribe("quick")
	login := packet.Login{ClientID: "quick", CleanStart: true, Will: new(message("quick", "will"))}
	for i := range rounds {
		value := packet.Packet{Type: packet.Publish, Topic: "quick", Payload: fmt.Append(nil, i), Retain: i%3 > 0}
		d := s.dial(s.brokerFor(i), packet.V311).connect(login).send(value, packet.Packet{Type: packet.Disconnect})
		must(s.T, d.conn.Close())
	}
	for i := range rounds {
		watcher.receive("quick", strconv.Itoa(i))
	}
}

func willOrder(s suite) {
	watcher := s.clean(1).subscribe("status")
	for i := range 12 {
		login := packet.Login{ClientID: "status", CleanStart: i%3 == 0, Will: new(message("status", "offline"))}
		s.dial(s.brokerFor(i), packet.V311).connect(login).publish("status", "online")
		if i > 0 {
			watcher.receive("status", "offline")
		}
		watcher.receive("status", "online")
	}
}

// takeoverOrder repeats unacknowledged messages on a new connection. The first copies must be in order.
func takeoverOrder(s suite) {
	for round := range 4 {
		topic := fmt.Sprint("repeated/", round)
		var series []packet.Packet
		for i := range 30 {
			m := message(topic, strconv.Itoa(i))
			m.ID, m.Retain = uint16(i+1), i%3 == 0
			if i%7 == 6 {
				m.QoS = 2
			}
			series = append(series, m)
		}
		watcher := s.clean(1).subscribe(topic)
		s.persistent(s.brokerFor(round), topic, false).send(series...).want(packet.PubAck, 0)
		s.persistent(s.brokerFor(round+1), topic, true).send(series[1:]...)
		for next := 0; next < len(series); {
			n, err := strconv.Atoi(string(watcher.want(packet.Publish, 0).Payload))
			if err != nil || n > next {
				s.Fatalf("message %d came before %d: %v", n, next, err)
			}
			next = max(next, n+1)
		}
	}
}

// lateAcknowledgement answers a delivery of the previous connection, as a client does whose handler was still running.
func lateAcknowledgement(s suite) {
	first := s.persistent(1, "late", false).subscribe("late")
	s.clean(2).publish("late", "old")
	old := first.receive("late", "old")
	first.answer(packet.PubAck, old).disconnect()

	second := s.persistent(2, "late", true)
	s.clean(2).send(exactlyOnce("late", "new", 1)).want(packet.PubRec, 0)
	next := second.receive("late", "new")
	second.answer(packet.PubAck, old).answer(packet.PubRec, next).want(packet.PubRel, 0)
}
