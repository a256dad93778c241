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

func (p Peer) reachable() bool { return p.Outbound && p.Inbound && !p.Stalled }

// outage is the time since a peer was last reachable.
type outage struct {
	reporting  time.Duration // for how long it has been known to run, without a break
	fellSilent bool
	silence    presence.Silence
}

type contact struct {
	outage
	history linkHistory
}

// contacts follows the links to peers from step to step.
type contacts map[api.BrokerID]*contact

// observe fills in what o says about connections, and returns the contacts of these peers. voters is the size of the
// metadata group.
func (before contacts) observe(o *observation, peers []Peer, voters int, reach presence.Func) contacts {
	after := contacts{}
	var missing []Peer // unreachable, and perhaps running
	for _, p := range peers {
		o.roundTrips = append(o.roundTrips, p.RoundTrip)
		out := before[p.ID]
		if out == nil {
			out = &contact{}
		}
		after[p.ID] = out
		out.history.add(p)
		if p.reachable() {
			out.outage = outage{}
			continue
		}
		o.unreachable = append(o.unreachable, p.ID)
		out.reporting = lasted(out.reporting, o.others[p.ID] != nil || p.Stalled)
		if out.reporting > linkFailsAfter {
			o.failedLinks = append(o.failedLinks, Link{p.ID, out.reporting})
		}
		// A process that ends closes its connections before its port refuses new ones. A firewall leaves them open.
		out.fellSilent = out.fellSilent || p.Silent
		switch stopped := p.Left || p.Refused && !out.fellSilent; {
		case stopped:
			o.stopped = append(o.stopped, p.ID)
			out.history = linkHistory{}
		case !p.Stalled || !p.Inbound:
			missing = append(missing, p)
		}
	}
	after.summarise(o, peers)
	o.cutOff = after.cutOff(missing, o.brokers, voters, reach)
	return after
}

// summarise fills in what o says about the recent past of the links.
func (c contacts) summarise(o *observation, peers []Peer) {
	for _, p := range peers {
		h := &c[p.ID].history
		if h.troubled != 0 {
			o.troubles = append(o.troubles, Link{p.ID, h.troubled.total()})
		}
		if h.poor > 0 {
			o.poorLinks = append(o.poorLinks, Link{p.ID, h.poor})
		}
	}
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
