package health

import (
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// outages make broker 2 of three unavailable.
var outages = map[string]func(m *model){
	"a disk hangs":        func(m *model) { m.brokers[2].hangs = true },
	"a link fails":        func(m *model) { m.sever(0, 2) },
	"a broker is cut off": func(m *model) { m.sever(0, 2); m.sever(1, 2) },
	"all links fail":      func(m *model) { m.sever(0, 2); m.sever(1, 2); m.sever(0, 1) },
}

func (m *model) heal() {
	clear(m.cut)
	m.brokers[2].hangs = false
}

// sparesClients checks that no broker refuses or disconnects a client, and that a majority stays ready.
func (m *model) sparesClients(d time.Duration) {
	m.t.Helper()
	for took := step; took <= d; took += step {
		m.step()
		unready := 0
		for id, b := range m.brokers {
			r := b.own
			unready += oneIf(r.Unready)
			if r.Refuses || r.Diverts || r.DropsWaiting || r.Closed || r.EndsLeases() || 2*unready >= len(m.brokers) {
				m.t.Fatalf("after %v, broker %d harms its clients: %+v", took, id, r)
			}
		}
	}
}

func TestShortOutageCostsNoClient(t *testing.T) {
	for name, begin := range outages {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, 3)
			m.brokers[2].staleMetadata = true // the time to catch up does not count either
			for range 5 {
				begin(m)
				m.sparesClients(9 * time.Second)
				m.heal()
				m.sparesClients(time.Minute)
			}
		})
	}
}

func TestLastingOutageEndsLeasesLast(t *testing.T) {
	for name, begin := range outages {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, 3)
			sick := m.brokers[2]
			sick.staleMetadata = true
			begin(m)
			m.pass(8*time.Second + ClientGrace)
			want := Treatment{Unready: true, Refuses: true, Diverts: true, DropsWaiting: sick.own.Fault != CutOff}
			if sick.own.Treatment != want || sick.own.EndsLeases() {
				t.Fatalf("after the grace period: %+v", sick.own)
			}
			m.pass(staleMax)
			m.heal()
			m.pass(catchUpMax - step)
			if !sick.own.EndsLeases() {
				t.Fatalf("it has leases before its metadata is current: %+v", sick.own)
			}
			m.pass(time.Minute)
			m.sparesClients(time.Minute)
		})
	}
}

func TestNoClientIsSentAwayIfNoBrokerServesItBetter(t *testing.T) {
	t.Run("calls get around a failed link", func(t *testing.T) {
		m := newModel(t, 3)
		m.relays = true
		m.sever(0, 2)
		m.sparesClients(2 * staleMax)
	})
	t.Run("a disk hangs, and another broker dies", func(t *testing.T) {
		m := newModel(t, 3)
		m.brokers[2].hangs = true
		m.within(hungAfter, 2)
		m.brokers[0].crashed = true
		m.sparesClients(2 * staleMax)
	})
	t.Run("half of the brokers are missing", func(t *testing.T) {
		o := observation{brokers: 6, unreachable: []api.BrokerID{1, 2, 3}, leads: true}
		if o.othersServeBetter(&Report{Aside: true, Fault: CutOff}) {
			t.Error("a leader gives way to brokers that may have lost power")
		}
	})
}

// The brokers 0 to 2 have most votes, so they can revoke a user without the others.
func TestEvenSplitLimitsStalePermissions(t *testing.T) {
	for name, c := range map[string]struct{ secured, off bool }{
		"secured": {true, false}, "secured, without the automation": {true, true}, "unsecured": {false, false},
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, 6)
			m.secured, m.off = c.secured, c.off
			sick := m.brokers[5]
			sick.leads, sick.staleMetadata = true, true
			m.voters = 5
			for a := range 3 {
				for b := 3; b < 6; b++ {
					m.sever(a, b)
				}
			}
			expect := func(when string, closed bool) {
				t.Helper()
				if r := sick.own; r.Diverts != closed || r.Closed != closed || r.EndsLeases() != closed {
					t.Fatalf("%s: %+v", when, r)
				}
			}
			expectStatus := func(refuses bool) {
				t.Helper()
				cause := View{sick.own.Broker: &sick.own}.Cause(sick.own.Broker)
				if strings.Contains(cause, "refuses all applications") != refuses {
					t.Fatalf("the status says: %s", cause)
				}
			}
			m.pass(staleMax)
			expect("before the limit", false)
			expectStatus(false)
			m.pass(cutOffAfter + step)
			expect("after the limit", c.secured)
			expectStatus(c.secured)
			if r := m.brokers[0].own; r.Refuses {
				t.Fatalf("the half with most votes refuses clients: %+v", r)
			}
			m.heal()
			m.pass(catchUpMax - step)
			expect("before the metadata is current", c.secured)
			m.pass(2 * step)
			expect("afterwards", false)
		})
	}
}

func TestBrokerIsLeftBehindOnlyByAServingMajority(t *testing.T) {
	for name, c := range map[string]struct{ relays, thirdHangs, want bool }{
		"no relay": {want: true}, "a relay": {relays: true}, "the third broker hangs": {thirdHangs: true},
	} {
		m := newModel(t, 3)
		m.relays, m.brokers[1].hangs = c.relays, c.thirdHangs
		m.pass(2 * hungAfter)
		m.sever(0, 2)
		m.pass(2 * linkFailsAfter)
		if r := m.brokers[2].own; r.LeftBehind != c.want {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestFacesOnlyFailedLink(t *testing.T) {
	v := View{1: {Broker: 1, FailedLinks: []Link{{Peer: 2}}},
		2: {Broker: 2, Aside: true, Fault: FailedLink, FailedLinks: []Link{{Peer: 1}}}}
	for id, want := range map[api.BrokerID]bool{1: true, 2: false, 3: false} {
		if v.FacesOnlyFailedLink(id) != want {
			t.Errorf("broker %d: want %v", id, want)
		}
	}
	v[3] = &Report{Broker: 3, FailedLinks: []Link{{Peer: 2}}}
	if v.FacesOnlyFailedLink(1) {
		t.Error("the controller would move between two failed links")
	}
}

func TestStuckReadCostsNoClientAndNoVote(t *testing.T) {
	m := newModel(t, 3)
	sick := m.brokers[2]
	sick.stuckRead = time.Minute
	m.stays(time.Minute, 2)
	m.allSay("broker 2 is set aside: the disk of broker 2 has not finished a read for 60 s")
	if sick.own.Unavailable || sick.own.Standing() == transport.Hung {
		t.Errorf("it is treated as if it could store nothing: %+v", sick.own)
	}
	m.brokers[0].crashed = true
	m.within(lifetime + reconnectTime + step)
}
