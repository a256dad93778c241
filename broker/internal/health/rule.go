package health

import (
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/health/disktime"
)

const (
	// step is the time between two decisions.
	step = 500 * time.Millisecond

	// A disk is compared with others after a stall of suspectAfter, and hangs after hungAfter. The others must have
	// been healthy for contrastFor, because disks that stall together do not resume at the same moment.
	suspectAfter = time.Second
	hungAfter    = 4 * time.Second
	contrastFor  = 1500 * time.Millisecond

	// A disk is slow once its syncs have taken slowLatency, and slowFactor times as long as those of a majority, for
	// slowAfter. It stays so down to half of the latency and of the factor.
	slowLatency = 10 * time.Millisecond
	slowFactor  = 8
	slowAfter   = 10 * time.Second
	// busyBytesPerSecond is the least load that can explain a high latency.
	busyBytesPerSecond = 8 << 20

	// chosenAfter is how long a broker must be the chosen end of a failed link. Links that fail together are not all
	// reported at the same moment.
	chosenAfter = time.Second

	// A broker returns when it has been healthy for holdMin. Each relapse within relapseWithin of a return doubles
	// that time, up to holdMax.
	holdMin       = 10 * time.Second
	holdMax       = 32 * holdMin
	relapseWithin = 10 * time.Minute

	// reconnectTime is how long after its fault a broker takes no other for down. Its links return one after the other.
	reconnectTime = 3 * time.Second

	// catchUpMax is how long a broker that was unavailable waits for current metadata before it serves without.
	catchUpMax = 5 * time.Second
)

// observation is all that one decision depends on.
type observation struct {
	self    api.BrokerID
	brokers int // including this one
	// others are the unexpired reports of other brokers.
	others map[api.BrokerID]*Report

	disk        disktime.Sample
	unreachable []api.BrokerID
	stopped     []api.BrokerID // the unreachable brokers that have left or closed their ports
	failedLinks []Link
	poorLinks   []Link
	troubles    []Link
	cutOff      bool
	roundTrips  []time.Duration // of each peer
	shortOfCPU  func() bool
	overdue     bool // the step has begun late

	starting, leads   bool
	automatic, manual bool // the settings
	// synced says that the metadata has just been confirmed to be current.
	synced bool
	// See Situation for these.
	relays, secured bool
}

// rule decides about one broker. It has no clock and does no I/O. The zero value is a healthy broker.
type rule struct {
	last       Report
	distance   distance
	lackedCPU  history
	saturation saturation

	// These are the times for which a condition has held without a break.
	peersSync, slower, chosen, inService, unable, cutOff time.Duration

	hold        time.Duration // of the present or the last time aside
	holdLeft    time.Duration
	catchUpLeft time.Duration
}

// lasted adds a step to the time for which a condition has held.
func lasted(before time.Duration, holds bool) time.Duration {
	if holds {
		return before + step
	}
	return 0
}

// decide returns the broker's next report.
func (u *rule) decide(o *observation) Report {
	r := Report{Broker: o.self, Stalled: o.disk.Stalled, Latency: o.disk.Latency, PeerLatency: o.peerLatency(),
		Unreachable: o.unreachable, FailedLinks: o.failedLinks, Starting: o.starting, BytesPerSecond: o.disk.BytesPerSecond}
	r.StuckRead = o.disk.StuckRead
	u.peersSync = lasted(u.peersSync, r.PeerLatency > 0 && r.PeerLatency < suspectAfter)
	u.saturation.observe(o.disk)
	// Once a disk is known to be slow, more load does not excuse it.
	excused := o.writesMore() || u.slower < slowAfter && u.saturation.explainsLatency(o.disk)
	u.slower = lasted(u.slower, u.isSlower(&r) && !excused)
	r.Saturated = u.saturation.loaded >= saturatedAfter && u.slower == 0
	u.distance.observe(o, &r)
	r.PoorLinks, r.Troubles = o.poorLinks, o.troubles
	u.lackedCPU = u.lackedCPU.add(o.overdue)
	r.Busy = isBusy(u.lackedCPU, o.troubles)
	u.chosen = lasted(u.chosen, u.isChosenEnd(o, r))

	r.Fault = u.fault(o)
	reconnecting := r.Fault == Recovering && u.hold-u.holdLeft < reconnectTime
	u.cutOff = lasted(u.cutOff, r.Fault == CutOff)
	r.Aside = o.allows(r.Fault, r.Fault < Manual && !reconnecting) || u.permissionsExpired(o)
	u.countHold(&r)
	u.countCatchUp(o, &r)
	if r.Fault == Recovering && !r.Aside {
		r.Fault = None
	}
	r.FaultFor = lasted(u.last.FaultFor, r.Fault != None && r.Fault == u.last.Fault)
	u.treatClients(o, &r)
	r.AsideFor = lasted(u.last.AsideFor, r.Aside)
	suspect := o.disk.Stalled >= suspectAfter || o.disk.InUse && o.disk.Latency >= slowLatency
	r.WantsProbes = o.brokers > 2 && (suspect || u.slower > 0 || r.Fault == Recovering)
	u.last = r
	return r
}

// peerLatency returns the latency that the disks of a majority achieve.
func (o *observation) peerLatency() time.Duration {
	return o.ofMajority(func(r *Report) time.Duration {
		if r.Stalled >= suspectAfter {
			return 0
		}
		return r.Latency
	})
}

// ofMajority returns the latency that a majority of the running brokers achieves without this one, or 0 if too few have
// told theirs. A large cluster is represented by the brokers that have reported.
func (o *observation) ofMajority(latencyOf func(*Report) time.Duration) time.Duration {
	var latencies []time.Duration
	for _, r := range o.others {
		if latency := latencyOf(r); latency > 0 {
			latencies = append(latencies, latency)
		}
	}
	running := max(o.brokers-len(o.unreachable), 3)
	majority := max(min(running, comparedWith), len(o.others)+1)/2 + 1
	if len(latencies) < majority {
		return 0
	}
	slices.Sort(latencies)
	return latencies[majority-1]
}

// writesMore reports whether this disk is busy, and most others have less than half of its load. Its latency then says
// nothing about its health, and it would write the same bytes as a follower.
func (o *observation) writesMore() bool {
	idler := 0
	for _, r := range o.others {
		idler += oneIf(2*r.BytesPerSecond < o.disk.BytesPerSecond)
	}
	return o.disk.BytesPerSecond >= busyBytesPerSecond && 2*idler > len(o.others)
}

func (u *rule) isSlower(r *Report) bool {
	limit := max(slowLatency, slowFactor*r.PeerLatency)
	if u.slower >= slowAfter {
		limit /= 2
	}
	return r.PeerLatency > 0 && max(r.Latency, r.Stalled) >= limit
}

func (u *rule) isChosenEnd(o *observation, own Report) bool {
	own.Aside = u.last.Aside
	reports := []*Report{&own}
	for _, r := range o.others {
		reports = append(reports, r)
	}
	return slices.Contains(chooseEnds(reports), o.self)
}

// hasPoorLinks reports whether most links of this broker are poor, and most other brokers cannot say that of theirs.
func (o *observation) hasPoorLinks() bool {
	most := func(links []Link) bool { return 2*len(links) >= o.brokers }
	alike := 1
	for _, r := range o.others {
		alike += oneIf(most(r.PoorLinks))
	}
	return most(o.poorLinks) && 2*alike < o.brokers
}

// isDown reports whether an unreachable broker seems not to run. Silence needs confirmation by another broker,
// because its cause may be this one.
func (o *observation) isDown(id api.BrokerID) bool {
	confirmed := slices.Contains(o.stopped, id)
	for _, r := range o.others {
		confirmed = confirmed || slices.Contains(r.Unreachable, id)
	}
	return o.others[id] == nil && confirmed
}

// fault returns the greatest fault that the broker has.
func (u *rule) fault(o *observation) Fault {
	alone := u.peersSync >= contrastFor || u.last.Fault == HungDisk
	switch {
	case o.cutOff && !o.starting:
		return CutOff
	case o.disk.Stalled >= hungAfter && alone:
		return HungDisk
	case u.chosen >= chosenAfter:
		return FailedLink
	case o.manual:
		return Manual
	case u.slower >= slowAfter, o.disk.StuckRead > 0:
		return SlowDisk
	case u.distance.slower >= slowAfter:
		return SlowLink
	case u.holdLeft > 0 && o.hasPoorLinks():
		// Poor links only keep a broker aside. Their cause may be its load, which would move on with the leaderships.
		return SlowLink
	case u.holdLeft > 0:
		return Recovering
	}
	return None
}

// allows reports whether this broker may be aside for a fault. One that works is needed in the place of brokers that
// are down.
func (o *observation) allows(f Fault, works bool) bool {
	switch {
	case f == None, !o.manual && !o.automatic:
		return false
	case f == CutOff:
		return true
	}
	out := 1
	for _, r := range o.others {
		precedes := r.Fault > f || r.Fault == f && r.Broker > o.self
		if r.Aside && precedes {
			out++
		}
	}
	if works {
		for _, id := range o.unreachable {
			if o.isDown(id) {
				out++
			}
		}
	}
	return 2*out < o.brokers
}

// countHold keeps the time for which the broker stays aside after its fault.
func (u *rule) countHold(r *Report) {
	switch {
	case !r.Aside, r.Fault == Manual:
		u.holdLeft = 0
	case r.Fault == Recovering:
		if u.slower == 0 { // or else the disk has not recovered
			u.holdLeft -= step
		}
		r.ReturnsIn = u.holdLeft + step
	default:
		if u.holdLeft == 0 {
			u.hold = min(max(2*u.hold, holdMin), holdMax)
		}
		u.holdLeft = u.hold
	}
	u.inService = lasted(u.inService, u.holdLeft == 0)
	if u.inService >= relapseWithin {
		u.hold = 0
	}
}

// countCatchUp keeps a broker unavailable after its fault until it has the changes of the metadata that it has missed.
func (u *rule) countCatchUp(o *observation, r *Report) {
	switch {
	case r.Aside && r.Fault.preventsService():
		u.catchUpLeft = catchUpMax
	case o.synced:
		u.catchUpLeft = 0
	default:
		u.catchUpLeft = max(u.catchUpLeft-step, 0)
	}
	r.Unavailable = u.catchUpLeft > 0
	if r.Unavailable && !r.Aside {
		r.Aside = true
		r.Fault = Recovering
	}
}

// awaitsMetadata reports whether only old metadata keeps the broker unavailable.
func (u *rule) awaitsMetadata() bool { return u.catchUpLeft > 0 && u.catchUpLeft < catchUpMax }
