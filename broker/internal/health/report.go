package health

import (
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
)

// Fault is a reason to set a broker aside. If too many brokers have one, the greater values are set aside. The numbers
// are part of the protocol between brokers.
type Fault uint16

// The faults.
const (
	None       Fault = 0
	Recovering Fault = 10 // the broker has not yet been healthy for long enough
	SlowLink   Fault = 15
	SlowDisk   Fault = 20
	Manual     Fault = 30
	FailedLink Fault = 40
	HungDisk   Fault = 50
	CutOff     Fault = 60
)

// String returns the label of a fault in metrics.
func (f Fault) String() string {
	switch f {
	case None:
		return "none"
	case Recovering:
		return "recovering"
	case SlowLink:
		return "slow_link"
	case SlowDisk:
		return "slow_disk"
	case Manual:
		return "manual"
	case FailedLink:
		return "failed_link"
	case HungDisk:
		return "hung_disk"
	case CutOff:
		return "cut_off"
	}
	return "unknown"
}

// preventsService reports whether a broker with the fault would leave some requests unanswered.
func (f Fault) preventsService() bool { return f >= FailedLink }

// Link is the link to a broker, and the time for which something has been wrong with it.
type Link struct {
	Peer api.BrokerID
	For  time.Duration
}

func hasLink(links []Link, peer api.BrokerID) bool {
	return slices.ContainsFunc(links, func(l Link) bool { return l.Peer == peer })
}

// Report is what a broker says about itself. It is immutable.
type Report struct {
	Broker api.BrokerID
	// Sequence orders the reports of a broker. Age is the time for which other brokers have held this one.
	Sequence uint64
	Age      time.Duration

	// Stalled, StuckRead and Latency are those of a disktime.Sample. PeerLatency is the latency that a majority achieves.
	Stalled, StuckRead, Latency, PeerLatency time.Duration
	// BytesPerSecond is the rate at which the broker reads and writes its disk.
	BytesPerSecond int64
	// Saturated says that the disk is at its limit, and has no fault. It is not sent.
	Saturated bool
	// WantsProbes asks idle brokers to measure their disks for a comparison.
	WantsProbes bool
	// RoundTrip is the time in which the broker reaches a majority, and PeerRoundTrip the one that a majority achieves.
	// They are 0 if they are unknown.
	RoundTrip, PeerRoundTrip time.Duration
	// comparesLinks says that RoundTrip has risen. It is not sent.
	comparesLinks bool
	// Unreachable are the brokers with which this one has no working connection in one direction or in both.
	Unreachable []api.BrokerID
	// FailedLinks lead to unreachable brokers that run. PoorLinks lose packets, or are too slow for their traffic.
	FailedLinks, PoorLinks []Link
	// Troubles has the time, within memory, for which each broker was late or unreachable.
	Troubles []Link
	// Busy says that the broker has lately lacked CPU, which explains late answers.
	Busy bool
	// Starting says that the broker has not served clients yet.
	Starting bool

	// Fault has lasted for FaultFor.
	Fault    Fault
	FaultFor time.Duration
	// Aside says that the broker leaves leaderships to the others. It has done so for AsideFor. If it is
	// Recovering, it returns in ReturnsIn.
	Aside               bool
	AsideFor, ReturnsIn time.Duration
	// Unavailable says that its metadata may be stale, and that it may leave requests unanswered. Closed says that it
	// refuses even the clients that look for leaders.
	Unavailable, Closed bool
	// KeepsLeases says that it goes on renewing its leases while it is Unavailable.
	KeepsLeases bool
	// PermissionsExpired says that it is secured, and serves no application until its users and ACLs are current again.
	PermissionsExpired bool
	// LeftBehind says that a majority serves without it, and that it cannot call all of them. It is not sent.
	LeftBehind bool
	Treatment
}

// EndsLeases reports whether the broker has given up its leases, and has disconnected the clients that they hold.
func (r *Report) EndsLeases() bool { return r.Unavailable && !r.KeepsLeases }

// hasFindings reports whether operators and all other brokers need to know of the report.
func (r *Report) hasFindings() bool {
	return r.Fault != None || r.Stalled >= hungAfter || len(r.FailedLinks) > 0 || r.namesPoorLinks()
}

// namesPoorLinks is false for a busy broker, which may only have read its answers late.
func (r *Report) namesPoorLinks() bool { return len(r.PoorLinks) > 0 && !r.Busy }

// hasSymptoms reports whether the broker needs the reports of others to decide about itself.
func (r *Report) hasSymptoms() bool {
	return r.WantsProbes || r.comparesLinks || len(r.Unreachable) > 0
}

// methodExchange carries the sender's own report, followed by those that it relays, and so does the response.
var methodExchange = calls.Method[[]Report, []Report]{Number: peercall.BrokerHealth,
	Request: calls.ListOf(reportFields), Response: calls.ListOf(reportFields)}

func reportFields(f *calls.Fields, r *Report) {
	calls.Int(f, &r.Broker)
	calls.Uint(f, &r.Sequence)
	calls.Int(f, &r.Age)
	calls.Int(f, &r.Stalled)
	calls.Int(f, &r.Latency)
	calls.Int(f, &r.PeerLatency)
	calls.Bool(f, &r.WantsProbes)
	calls.List(f, &r.Unreachable, calls.Int)
	calls.List(f, &r.FailedLinks, linkFields)
	calls.Bool(f, &r.Starting)
	calls.Uint(f, &r.Fault)
	calls.Int(f, &r.FaultFor)
	calls.Bool(f, &r.Aside)
	calls.Int(f, &r.AsideFor)
	calls.Int(f, &r.ReturnsIn)
	calls.Bool(f, &r.Unavailable)
	calls.Bool(f, &r.Closed)
	calls.Int(f, &r.BytesPerSecond)
	calls.Int(f, &r.RoundTrip)
	calls.Int(f, &r.PeerRoundTrip)
	calls.Bool(f, &r.KeepsLeases)
	calls.Int(f, &r.StuckRead)
	calls.List(f, &r.PoorLinks, linkFields)
	calls.List(f, &r.Troubles, linkFields)
	calls.Bool(f, &r.Busy)
	calls.Bool(f, &r.PermissionsExpired)
}

func linkFields(f *calls.Fields, l *Link) {
	calls.Int(f, &l.Peer)
	calls.Int(f, &l.For)
}
