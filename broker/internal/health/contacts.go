package health

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/partition/transport"
)

const (
	// linkFailsAfter is how long a broker must be unreachable while its reports keep arriving. It exceeds the lifetime
	// of a report, so the last report of a broker that dies makes no failed link.
	linkFailsAfter = lifetime + step
	// cutOffAfter is how long a majority must be unreachable and accept no connection. Brokers that accept connections
	// are probably overloaded, and get the longer limits of package presence.
	cutOffAfter = 4 * time.Second
)

// Peer is another broker as this one sees it.
type Peer struct {
	ID api.BrokerID
	transport.Contact
	// RoundTrip is the time in which it has lately answered, or 0 if that is unknown.
	RoundTrip time.Duration
	// Voter says that it has a vote in the metadata group, and Left that it has announced its shutdown.
	Voter, Left bool
}

// outage is the time since a peer was last reachable.
type outage struct {
	reporting  time.Duration // for how long its reports have arrived without a break
	fellSilent bool
	silence    presence.Silence
}

// contacts follows the outages of peers from step to step.
type contacts map[api.BrokerID]*outage

// observe fills in what o says about connections, and returns the outages that go on. voters is the size of the
// metadata group.
func (before contacts) observe(o *observation, peers []Peer, voters int, reach presence.Func) contacts {
	after := contacts{}
	var missing []Peer // unreachable, and perhaps running
	for _, p := range peers {
		o.roundTrips = append(o.roundTrips, p.RoundTrip)
		if p.Outbound && p.Inbound {
			continue
		}
		out := before[p.ID]
		if out == nil {
			out = &outage{}
		}
		after[p.ID] = out
		o.unreachable = append(o.unreachable, p.ID)
		out.reporting = lasted(out.reporting, o.others[p.ID] != nil)
		if out.reporting > linkFailsAfter {
			o.failedLinks = append(o.failedLinks, Link{p.ID, out.reporting})
		}
		// A process that ends closes its connections before its port refuses new ones. A firewall leaves them open.
		out.fellSilent = out.fellSilent || p.Silent
		if stopped := p.Left || p.Refused && !out.fellSilent; !stopped {
			missing = append(missing, p)
		}
	}
	o.cutOff = after.cutOff(missing, o.brokers, voters, reach)
	return after
}

// cutOff reports whether the missing brokers have been missing for long enough, and could go on without this one.
func (c contacts) cutOff(missing []Peer, brokers, voters int, reach presence.Func) bool {
	if !isMajority(missing, brokers, voters) {
		for _, out := range c {
			out.silence = presence.Silence{}
		}
		return false
	}
	var lost []Peer
	for _, p := range missing {
		silence := &c[p.ID].silence
		silence.Add(step, reach(p.ID))
		if silence.EndsHolding(cutOffAfter) {
			lost = append(lost, p)
		}
	}
	return isMajority(lost, brokers, voters)
}

// isMajority reports whether peers are a majority of the voters and at least half of the brokers. A large cluster that
// has lost only its voters keeps serving.
func isMajority(peers []Peer, brokers, voters int) bool {
	votes := 0
	for _, p := range peers {
		votes += oneIf(p.Voter)
	}
	return 2*votes > voters && 2*len(peers) >= brokers
}
