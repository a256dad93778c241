package health

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// Broker 0 has the lowest ID, so a tie would be decided against its peers.
func TestOnlyTheLossyBrokerIsSetAside(t *testing.T) {
	for seed := range uint64(30) {
		m, rng := newModel(t, 3+int(seed%3)), rand.New(rand.NewPCG(seed, 0))
		m.brokers[0].shortOfCPU = seed%2 == 0
		m.delayAround(0, 0.7, rng)
		for range 12 {
			clear(m.cut)
			for range rng.IntN(3) {
				m.sever(0, 1+rng.IntN(len(m.brokers)-1))
			}
			for range 1 + rng.IntN(24) {
				m.step()
				if slices.ContainsFunc(m.aside(), func(id int) bool { return id != 0 }) {
					t.Fatalf("seed %d: brokers %v are aside", seed, m.aside())
				}
			}
		}
	}
}

func TestLossyBrokerStaysAsideUntilItsLinksAreGood(t *testing.T) {
	m := newModel(t, 3)
	m.delayAround(0, 0.7, rand.New(rand.NewPCG(1, 0)))
	m.stays(memory)
	m.sever(0, 2)
	m.within(7*time.Second, 0)
	clear(m.cut)
	m.stays(time.Minute, 0)
	m.sever(0, 1) // it hears of nobody for a moment, and must not take the others for down
	m.sever(0, 2)
	m.stays(cutOffAfter-step, 0)
	clear(m.cut)
	m.stays(time.Minute, 0)
	m.alter = nil
	m.within(slowAfter + holdMin + step)
}

func TestLossyBrokerReturnsWhenNeeded(t *testing.T) {
	m := newModel(t, 3)
	m.delayAround(0, 0.7, rand.New(rand.NewPCG(1, 0)))
	m.stays(memory)
	m.sever(0, 2)
	m.within(7*time.Second, 0)
	m.brokers[2].frozen = true
	m.within(lifetime + reconnectTime + step)
}

func TestTieCostsNoClient(t *testing.T) {
	m := newModel(t, 3)
	m.relays = true
	m.sever(0, 2)
	m.sparesClients(5 * time.Minute)
	m.delayAround(0, 1, rand.New(rand.NewPCG(1, 0)))
	m.stays(reblameMargin-step, 2)
	m.within(5*time.Second, 0)
	m.pass(holdMin + step) // the other end returns
	m.sparesClients(time.Minute)
}

func TestCommonEndOfFailedLinksDropsWaitingClients(t *testing.T) {
	m := newModel(t, 5)
	m.sever(0, 3)
	m.sever(0, 4)
	m.within(6*time.Second, 0)
	m.stays(ClientGrace, 0)
	if own := m.brokers[0].own; !own.DropsWaiting {
		t.Errorf("it keeps them: %+v", own)
	}
}

func TestStalledConnectionFailsTheLink(t *testing.T) {
	m := newModel(t, 3)
	m.alter = func(id int, p *Peer) { p.Stalled = id == 0 && p.ID == 2 } // broker 2 sees nothing wrong
	m.within(7*time.Second, 2)
	m.stays(time.Minute, 2)
	m.allSay("broker 2 is set aside: brokers 0 and 2 cannot reach each other")
	m.alter = func(int, *Peer) {}
	m.within(lifetime + holdMin + step)
}

func TestPoorLinkIsNamed(t *testing.T) {
	steps := 0
	for name, fault := range map[string]func(*Peer){
		"too little bandwidth": func(p *Peer) { p.Backlog = 3 * time.Second },
		"packet loss": func(p *Peer) {
			steps++
			p.Lag = time.Duration(oneIf(steps%4 == 0)) * 200 * time.Millisecond
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, 3)
			m.alter = func(id int, p *Peer) {
				if id == 1 && p.ID == 0 {
					fault(p)
				}
			}
			m.stays(memory)
			m.allSay("the link between brokers 0 and 1 loses packets or is too slow for its traffic")
			m.brokers[0].shortOfCPU = true
			m.stays(memory)
			m.allSay("the link between brokers 0 and 1 is slow, and broker 0 lacks CPU")
			m.brokers[1].shortOfCPU = true
			m.stays(memory)
			m.allSay()
			m.brokers[0].shortOfCPU, m.brokers[1].shortOfCPU = false, false
			m.stays(memory)
			m.alter = nil
			m.stays(slowAfter)
			m.allSay()
		})
	}
}

func TestLinksThatAreNotPoor(t *testing.T) {
	for name, at := range map[string]func(now time.Duration, p *Peer){
		"a distant peer": func(_ time.Duration, p *Peer) { p.RoundTrip, p.Lag = 300*time.Millisecond, step },
		"one outage":     func(now time.Duration, p *Peer) { p.Outbound = now > 20*time.Second },
		"one burst":      func(now time.Duration, p *Peer) { p.Backlog = 9*time.Second - now },
		"rare losses":    func(now time.Duration, p *Peer) { p.Lag = step - now%(5*time.Second) },
	} {
		var h linkHistory
		for now := step; now < time.Minute; now += step {
			var p Peer
			p.Outbound, p.Inbound = true, true
			at(now, &p)
			h.add(p)
			if h.poor > 0 {
				t.Fatalf("%s makes a link poor after %v", name, now)
			}
		}
	}
}
