package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// transferTime is how long a broker that is set aside has to transfer its leaderships before its followers take them.
const transferTime = 3 * time.Second

// View has a broker's own report and the unexpired ones of others. It is immutable, and may be nil.
type View map[api.BrokerID]*Report

var healthy Report

// Of returns the report of a broker. Without one, the broker counts as healthy.
func (v View) Of(id api.BrokerID) *Report {
	if r := v[id]; r != nil {
		return r
	}
	return &healthy
}

// LinkFailed reports whether either of two brokers has found that the other runs but cannot be reached.
func (v View) LinkFailed(a, b api.BrokerID) bool {
	return hasLink(v.Of(a).FailedLinks, b) || hasLink(v.Of(b).FailedLinks, a)
}

// linkEnds returns the brokers to which another has a failed or poor link.
func (v View) linkEnds() map[api.BrokerID]bool {
	ends := map[api.BrokerID]bool{}
	for _, r := range v {
		for _, l := range r.FailedLinks {
			ends[l.Peer] = true
		}
		for _, l := range r.PoorLinks {
			ends[l.Peer] = true
		}
	}
	return ends
}

// Standing returns the part that the broker's replicas take in elections.
func (r *Report) Standing() transport.Standing {
	switch {
	case !r.Aside:
		return transport.InService
	case r.Fault == HungDisk:
		return transport.Hung
	case r.AsideFor > transferTime:
		return transport.Deposed
	}
	return transport.SetAside
}

// DiskHangs reports whether whatever needs the broker's disk may wait without end.
func (r *Report) DiskHangs() bool { return r.Stalled >= hungAfter }

// MayBlock reports whether a replica of the broker may hold its locks without end, while it waits for the disk.
func (r *Report) MayBlock() bool { return r.DiskHangs() || r.StuckRead > 0 }

// Finding names a sick part of the cluster.
type Finding struct {
	Fault Fault
	// Peer is the other end of a failed or poor link, and otherwise api.NoBroker.
	Broker, Peer api.BrokerID
	For          time.Duration
	Text         string
}

// Findings lists the findings about all brokers, and each failed or poor link once.
func (v View) Findings() (all []Finding) {
	links := map[[2]api.BrokerID]bool{}
	addLink := func(f Fault, id api.BrokerID, l Link, format string) {
		ends := [2]api.BrokerID{min(id, l.Peer), max(id, l.Peer)}
		if !links[ends] {
			links[ends] = true
			all = append(all, Finding{f, ends[0], ends[1], l.For, fmt.Sprintf(format, ends[0], ends[1])})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(v)) {
		r := v[id]
		if r.DiskHangs() {
			all = append(all, Finding{HungDisk, id, api.NoBroker, r.Stalled,
				fmt.Sprintf("the disk of broker %d has not finished a sync for %s", id, seconds(r.Stalled))})
		}
		if text := r.describeFault(); text != "" {
			all = append(all, Finding{r.Fault, id, api.NoBroker, r.FaultFor, text})
		}
		for _, l := range r.FailedLinks {
			addLink(FailedLink, id, l, "brokers %d and %d cannot reach each other")
		}
		for _, l := range r.PoorLinks {
			switch {
			case r.Busy, v.LinkFailed(id, l.Peer):
			case v.Of(l.Peer).Busy:
				addLink(SlowLink, id, l, "the link between brokers %d and %d is slow, and "+
					fmt.Sprintf("broker %d lacks CPU", l.Peer))
			default:
				addLink(SlowLink, id, l,
					"the link between brokers %d and %d loses packets or is too slow for its traffic")
			}
		}
	}
	return all
}

// About lists the findings that concern a broker.
func (v View) About(id api.BrokerID) []Finding {
	return slices.DeleteFunc(v.Findings(), func(f Finding) bool { return f.Broker != id && f.Peer != id })
}

// Cause joins the findings that concern a broker.
func (v View) Cause(id api.BrokerID) string {
	var texts []string
	for _, f := range v.About(id) {
		texts = append(texts, f.Text)
	}
	return strings.Join(texts, "; ")
}

// Problems returns a line for each broker that is set aside, with its cause, and one for each further finding.
func (v View) Problems() (problems []api.PartitionProblem) {
	for _, id := range slices.Sorted(maps.Keys(v)) {
		if v[id].Aside {
			problems = append(problems, api.ClusterProblem("broker %d is set aside: %s", id, v.Cause(id)))
		}
	}
	for _, f := range v.Findings() {
		if !v.Of(f.Broker).Aside && !v.Of(f.Peer).Aside {
			problems = append(problems, api.ClusterProblem("%s", f.Text))
		}
	}
	return problems
}

// describeFault is empty for hanging disks and failed links, which are findings even if they are no broker's fault.
func (r *Report) describeFault() string {
	switch r.Fault {
	case Recovering:
		return fmt.Sprintf("it has recovered, and returns in %s", seconds(max(r.ReturnsIn, time.Second)))
	case SlowDisk:
		if r.StuckRead > 0 {
			return fmt.Sprintf("the disk of broker %d has not finished a read for %s", r.Broker, seconds(r.StuckRead))
		}
		return fmt.Sprintf("the disk of broker %d is slow: a sync takes %s, against %s on other brokers", r.Broker,
			milliseconds(max(r.Latency, r.Stalled)), milliseconds(r.PeerLatency))
	case SlowLink:
		if len(r.PoorLinks) > 1 {
			return fmt.Sprintf("the links of broker %d are slow: answers on %d of them are often late", r.Broker,
				len(r.PoorLinks))
		}
		return fmt.Sprintf("the links of broker %d are slow: a round trip takes %s, against %s between other brokers",
			r.Broker, milliseconds(r.RoundTrip), milliseconds(r.PeerRoundTrip))
	case Manual:
		return fmt.Sprintf("broker %d has the setting %s=true", r.Broker, metadata.SetAside)
	case CutOff:
		consequence := "its view of the cluster may be stale"
		if r.PermissionsExpired {
			consequence = "it " + RefusalOfApplications
		}
		ids := strings.ReplaceAll(strings.Trim(fmt.Sprint(r.Unreachable), "[]"), " ", ", ")
		return fmt.Sprintf("broker %d cannot reach a majority of the brokers (%s), so %s", r.Broker, ids, consequence)
	}
	return ""
}

func seconds(d time.Duration) string      { return fmt.Sprintf("%.0f s", d.Seconds()) }
func milliseconds(d time.Duration) string { return fmt.Sprintf("%.1f ms", 1000*d.Seconds()) }
