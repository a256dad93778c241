package health

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
)

const (
	// ClientGrace is how long a broker must have been unable to serve, without a break, before it refuses or disconnects
	// a client. In a shorter fault, clients only wait.
	ClientGrace = 6 * time.Second
	// staleMax is how long such a broker keeps the clients that wait for nothing, and how long a secured one that is cut
	// off serves any client. It gets no changes of users and ACLs meanwhile.
	staleMax = presence.HolderTimeout
)

// RefusalOfApplications describes a broker whose permissions have expired.
const RefusalOfApplications = "refuses all applications until it reaches a metadata quorum, because it may have " +
	"missed the revocation of a user or an ACL"

// Treatment is what a broker does with its clients. It is not sent to other brokers.
type Treatment struct {
	// Unready says that it fails its readiness check.
	Unready bool
	// Holds says that it delays its answers about topics, because it misses their changes.
	Holds bool
	// Refuses says that it takes no new clients whose requests it would have to forward.
	Refuses bool
	// Diverts says that it ends the requests of such clients, unless their connections have state.
	Diverts bool
	// DropsWaiting says that it also disconnects the clients with state that wait for it.
	DropsWaiting bool
}

// permissionsExpired reports whether the others may have revoked a user too long ago. The broker then serves nobody,
// even if no other broker could take its place.
func (u *rule) permissionsExpired(o *observation) bool { return o.secured && u.cutOff > staleMax }

// treatClients fills in what a report says about clients.
func (u *rule) treatClients(o *observation, r *Report) {
	u.unable = lasted(u.unable, o.othersServeBetter(r))
	catchingUp := r.Unavailable && !r.Fault.preventsService()
	r.PermissionsExpired = u.permissionsExpired(o) || catchingUp && u.last.PermissionsExpired
	r.Diverts = u.unable > ClientGrace || r.PermissionsExpired || catchingUp && u.last.Diverts
	r.DropsWaiting = u.unable > ClientGrace && (r.Fault != CutOff || o.hearsOfMajority())
	r.Holds = r.StoresNothing() || catchingUp && u.last.Holds
	r.KeepsLeases = u.unable <= staleMax && !r.PermissionsExpired && !(catchingUp && u.last.EndsLeases())
	r.LeftBehind = len(o.failedLinks) > 0 && !o.relays && o.hearsOfMajority()
	r.Closed = r.PermissionsExpired || r.Diverts && (r.StoresNothing() || !o.leads)
	r.Refuses = r.Diverts || r.Aside && r.Fault > Recovering && !r.Fault.preventsService()
	// When the whole network fails, all brokers are cut off, and a load balancer would have none left.
	r.Unready = r.Aside && (r.Diverts || u.last.Unready || r.Fault != CutOff && r.Fault != Recovering)
}

// StoresNothing reports whether the broker is set aside, and completes no sync. With only some files stuck, it can
// still serve the partitions that no other broker can take.
func (r *Report) StoresNothing() bool { return r.Aside && r.Fault == HungDisk && r.Latency == 0 }

// hearsOfMajority reports whether most brokers say that they serve. A broker that cannot call them may still hear that.
func (o *observation) hearsOfMajority() bool {
	serving := 0
	for _, r := range o.others {
		serving += oneIf(!r.Unavailable)
	}
	return 2*serving > o.brokers
}

// othersServeBetter reports whether the broker cannot serve some requests, which other brokers probably can.
func (o *observation) othersServeBetter(r *Report) bool {
	switch {
	case !r.Aside, !r.Fault.preventsService():
		return false
	case r.Fault == CutOff: // neither of two halves has the better claim, unless one leads nothing
		return 2*len(o.unreachable) > o.brokers || !o.leads
	case r.Fault == FailedLink && o.relays:
		return false
	}
	return o.allows(r.Fault, true) // a majority runs without it
}

// FacesOnlyFailedLink reports whether exactly one link has failed, between a broker and one that is set aside for it.
func (v View) FacesOnlyFailedLink(id api.BrokerID) bool {
	faces := false
	for _, r := range v {
		for _, l := range r.FailedLinks {
			other := l.Peer
			if other == id {
				other = r.Broker
			} else if r.Broker != id {
				return false
			}
			if end := v.Of(other); !end.Aside || end.Fault != FailedLink {
				return false
			}
			faces = true
		}
	}
	return faces && !v.Of(id).Aside && len(v.Of(id).FailedLinks) <= 1
}
