package health

import (
	"testing"
	"time"
)

const farAway = 50 * time.Millisecond

func TestSlowLinks(t *testing.T) {
	for _, brokers := range []int{3, 4, 5, 9} {
		m := newModel(t, brokers)
		m.stays(time.Minute)
		sick := m.brokers[1]
		sick.delay = farAway
		m.stays(slowAfter - step)
		m.within(time.Second, 1)
		m.allSay("broker 1 is set aside: the links of broker 1 are slow: a round trip takes 50.2 ms, " +
			"against 0.2 ms between other brokers")
		if sick.own.Unavailable {
			t.Error("a broker with slow links disconnects its clients")
		}
		sick.delay, sick.shortOfCPU = slowRoundTrip*3/4, true
		m.stays(10*time.Minute, 1)
		sick.delay = 0
		m.stays(holdMin, 1)
		m.within(step)
	}
}

func TestBrokerWithSlowLinksReturnsWhenNeeded(t *testing.T) {
	m := newModel(t, 3)
	m.stays(time.Minute)
	m.brokers[1].delay = farAway
	m.within(slowAfter+step, 1)
	m.brokers[0].crashed = true
	m.within(lifetime + reconnectTime + step)
	m.stays(time.Minute)
}

func TestBrokerThatWasAlwaysDistantStaysInService(t *testing.T) {
	m := newModel(t, 3)
	m.brokers[1].delay = farAway
	m.stays(10 * time.Minute)
	if m.brokers[1].own.hasSymptoms() {
		t.Error("a healthy cluster exchanges reports")
	}
}

func TestDelaysThatMoveNothing(t *testing.T) {
	for name, fault := range map[string]func(b []*modelBroker){
		"all links":          func(b []*modelBroker) { b[0].delay, b[1].delay, b[2].delay = farAway, farAway, 4*farAway },
		"two brokers' links": func(b []*modelBroker) { b[0].delay, b[1].delay = farAway, farAway },
		"a short delay":      func(b []*modelBroker) { b[0].delay = slowRoundTrip * 3 / 4 },
		"no CPU to spare":    func(b []*modelBroker) { b[0].delay, b[0].shortOfCPU = farAway, true },
		"all the traffic":    func(b []*modelBroker) { b[0].delay, b[0].written = farAway, 100<<20 },
		"another is down":    func(b []*modelBroker) { b[0].delay, b[1].crashed = farAway, true },
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, 3)
			m.stays(time.Minute)
			fault(m.brokers)
			m.stays(time.Minute)
			m.allSay()
		})
	}
}

func TestPassingDelaysMoveNothing(t *testing.T) {
	m := newModel(t, 3)
	for range 10 {
		m.brokers[0].delay = 0
		m.stays(step)
		m.brokers[0].delay = farAway
		m.stays(slowAfter - step)
	}
}
