package health

import (
	"testing"
	"time"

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

func (m *model) keepsLeases(d time.Duration) {
	m.t.Helper()
	for took := step; took <= d; took += step {
		m.step()
		for id, b := range m.brokers {
			if b.own.EndsLeases() {
				m.t.Fatalf("after %v, broker %d ends its leases: %+v", took, id, b.own)
			}
		}
	}
}

func TestBrokerGivesUpNoLeaseInAShortOutage(t *testing.T) {
	for name, begin := range outages {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, 3)
			m.brokers[2].staleMetadata = true // the time to catch up does not count either
			for range 5 {
				begin(m)
				m.keepsLeases(12 * time.Second)
				if !m.brokers[2].own.Unavailable {
					t.Fatal("the clients without state have not moved")
				}
				m.heal()
				m.keepsLeases(3 * time.Second)
			}
			m.keepsLeases(time.Minute)
		})
	}
}

func TestLastingOutagesEndLeases(t *testing.T) {
	for name, begin := range outages {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, 3)
			sick := m.brokers[2]
			sick.staleMetadata = true
			begin(m)
			m.pass(6*time.Second + LeaseGrace)
			if !sick.own.EndsLeases() {
				t.Fatalf("its clients stay stuck: %+v", sick.own)
			}
			m.heal()
			m.pass(catchUpMax - step)
			if !sick.own.EndsLeases() {
				t.Fatalf("it takes leases before its metadata is current: %+v", sick.own)
			}
			m.pass(time.Second)
			m.keepsLeases(time.Minute)
		})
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
