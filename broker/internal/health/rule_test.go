package health

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestHangingDisk(t *testing.T) {
	m := newModel(t, 3)
	sick := m.brokers[2]
	sick.hangs, sick.leads = true, true
	m.stays(hungAfter - step)
	m.stays(ClientGrace, 2)
	if sick.own.Closed {
		t.Error("clients are sent away in a short fault")
	}
	m.stays(26*time.Second+step-ClientGrace, 2)
	m.allSay("broker 2 is set aside: the disk of broker 2 has not finished a sync for 30 s")
	if sick.own.Closed {
		t.Error("a leader that still syncs some files is closed")
	}
	sick.latency = 0
	m.step()
	if !sick.own.Closed || !sick.own.Holds {
		t.Error("a broker whose disk hangs keeps clients")
	}
	sick.hangs = false
	m.stays(holdMin, 2)
	if sick.own.Unavailable || sick.own.Holds {
		t.Error("a broker that has recovered is unavailable")
	}
	m.within(step)
	m.allSay()
}

func TestSlowDiskKeepsItsClients(t *testing.T) {
	m := newModel(t, 3)
	sick := m.brokers[1]
	sick.latency = 30 * time.Millisecond
	m.stays(slowAfter - step)
	m.within(time.Second, 1)
	m.allSay("broker 1 is set aside: the disk of broker 1 is slow: a sync takes 30.0 ms, against 0.3 ms on other brokers")
	if sick.own.Unavailable {
		t.Error("a slow broker disconnects its clients")
	}
	sick.latency = slowLatency - time.Millisecond
	m.stays(time.Minute, 1)
	m.brokers[0].crashed = true // now the cluster needs the slow one
	m.within(lifetime + reconnectTime + step)
}

func TestDiskHangsWhileAnotherBrokerIsDown(t *testing.T) {
	m := newModel(t, 4)
	m.brokers[0].crashed = true
	m.stays(time.Minute)
	m.brokers[1].hangs = true
	m.within(hungAfter, 1)
}

func TestNothingMoves(t *testing.T) {
	for name, fault := range map[string]func(b []*modelBroker){
		"all disks hang": func(b []*modelBroker) { b[0].hangs, b[1].hangs, b[2].hangs = true, true, true },
		"two disks hang": func(b []*modelBroker) { b[0].hangs, b[1].hangs = true, true },
		"all disks are slow": func(b []*modelBroker) {
			b[0].latency, b[1].latency, b[2].latency = time.Second, 200*time.Millisecond, 300*time.Millisecond
		},
		"two disks are slow":         func(b []*modelBroker) { b[0].latency, b[1].latency = time.Second, time.Second },
		"a slower disk is fast":      func(b []*modelBroker) { b[0].latency = 9 * time.Millisecond },
		"one disk has all the load":  func(b []*modelBroker) { b[0].latency, b[0].written = time.Second, 100<<20 },
		"a broker crashes":           func(b []*modelBroker) { b[0].crashed = true },
		"a broker freezes":           func(b []*modelBroker) { b[0].frozen = true },
		"two brokers crash":          func(b []*modelBroker) { b[0].crashed, b[1].crashed = true, true },
		"two brokers are overloaded": func(b []*modelBroker) { b[0].frozen, b[1].frozen = true, true },
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, 3)
			m.stays(time.Minute)
			fault(m.brokers)
			m.stays(40 * time.Second)
			for _, b := range m.brokers { // they do not recover at the same moment
				b.hangs, b.crashed, b.frozen, b.latency = false, false, false, time.Millisecond
				m.stays(time.Second)
			}
			m.stays(time.Minute)
		})
	}
}

func TestFlappingBrokerStaysAsideForLonger(t *testing.T) {
	m := newModel(t, 3)
	relapse := func(want time.Duration) {
		t.Helper()
		m.brokers[0].hangs = true
		m.within(hungAfter, 0)
		m.brokers[0].hangs = false
		if took := m.within(time.Hour); took != want+step {
			t.Fatalf("the broker returned after %v, want %v", took-step, want)
		}
	}
	for _, seconds := range []time.Duration{10, 20, 40, 80, 160, 320, 320} {
		relapse(seconds * time.Second)
	}
	m.stays(relapseWithin)
	relapse(holdMin)
}

func TestBrokerStaysAsideWhileItsLinksReturn(t *testing.T) {
	m := newModel(t, 3)
	m.sever(0, 1)
	m.sever(0, 2)
	m.within(cutOffAfter, 0)
	m.stays(time.Minute, 0)
	clear(m.cut)
	m.sever(0, 2)
	m.stays(time.Second, 0)
	clear(m.cut)
	m.stays(holdMin-time.Second, 0)
}

func TestWorseFaultTakesThePlace(t *testing.T) {
	m := newModel(t, 3)
	m.brokers[2].manual = true
	m.within(step, 2)
	m.brokers[0].hangs = true
	m.within(hungAfter+step, 0)
	m.stays(time.Minute, 0)
	m.brokers[0].hangs = false
	m.within(2*time.Second, 2)
	m.brokers[2].manual = false
	m.within(step)
}

func TestWithoutAutomationFaultsAreOnlyNamed(t *testing.T) {
	m := newModel(t, 3)
	m.off = true
	m.sever(0, 2)
	m.brokers[1].hangs = true
	m.stays(time.Minute)
	m.allSay("brokers 0 and 2 cannot reach each other", "the disk of broker 1 has not finished a sync for 60 s")
	m.brokers[1].manual = true
	m.within(step, 1)
	m.stays(time.Minute, 1)
	if own := m.brokers[1].own; !own.Closed {
		t.Errorf("the operator has set a broker aside whose disk hangs, and its clients stay stuck: %+v", own)
	}
}

func TestCutOffBrokerServesWhatOnlyItCanLead(t *testing.T) {
	m := newModel(t, 3)
	b := m.brokers[0]
	b.leads, b.staleMetadata = true, true
	m.sever(0, 1)
	m.sever(0, 2)
	m.within(cutOffAfter, 0)
	if !b.own.Unavailable || b.own.Closed {
		t.Errorf("while it leads: %+v", b.own)
	}
	b.leads = false
	m.stays(time.Minute, 0)
	clear(m.cut)
	m.pass(catchUpMax - step)
	if !b.own.Closed {
		t.Errorf("before its metadata is current: %+v", b.own)
	}
	m.within(holdMin)
}

// TestEveryCombinationOfFailedLinks cuts the links in a random order. Wherever a majority is connected, a minority
// must go aside for good, so that all others reach one another.
func TestEveryCombinationOfFailedLinks(t *testing.T) {
	for _, n := range []int{3, 4, 5} {
		var links [][2]int
		for a := range n {
			for b := range a {
				links = append(links, [2]int{a, b})
			}
		}
		for failed := range uint64(1) << len(links) {
			m, rng := newModel(t, n), rand.New(rand.NewPCG(failed, 0))
			for _, i := range rng.Perm(len(links)) {
				if failed>>i&1 == 1 {
					m.sever(links[i][0], links[i][1])
					m.pass(time.Duration(rng.IntN(3)) * step)
				}
			}
			if !hasConnectedMajority(m) {
				continue
			}
			m.pass(8 * time.Second)
			for l := range m.cut {
				if !m.brokers[l[0]].own.Unavailable && !m.brokers[l[1]].own.Unavailable {
					t.Fatalf("both ends of %v serve clients; failed links: %v", l, m.cut)
				}
			}
			m.pass(holdMin + time.Second)
			aside := m.aside()
			if 2*len(aside) >= n {
				t.Fatalf("%v of %d brokers are aside; failed links: %v", aside, n, m.cut)
			}
			m.stays(3*time.Second, aside...)
		}
	}
}

func hasConnectedMajority(m *model) bool {
	for set := range uint(1) << len(m.brokers) {
		connected := 2*bits.OnesCount(set) > len(m.brokers)
		for l := range m.cut {
			connected = connected && set>>l[0]&(set>>l[1])&1 == 0
		}
		if connected {
			return true
		}
	}
	return false
}

func TestAllBrokersNameAFailedLink(t *testing.T) {
	m := newModel(t, 3)
	m.sever(0, 2)
	m.within(6*time.Second, 2)
	m.stays(time.Minute, 2)
	m.allSay("broker 2 is set aside: brokers 0 and 2 cannot reach each other")
}

func TestStartingBrokerIsTheChosenEnd(t *testing.T) {
	chosen := chooseEnds([]*Report{{Broker: 1, Starting: true}, {Broker: 2, FailedLinks: []Link{{Peer: 1}}}})
	if len(chosen) != 1 || !slices.Contains(chosen, 1) {
		t.Errorf("chosen: %v", chosen)
	}
}
