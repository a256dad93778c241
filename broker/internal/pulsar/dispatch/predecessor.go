package dispatch

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition/transport/election"
)

// predecessorCheck is the pause between two checks of AwaitPredecessor.
const predecessorCheck = 50 * time.Millisecond

// AwaitPredecessor implements pulsar.Leader. The previous leader may be any replica that has missed the election. It
// closes its producers and consumers when it steps down.
func (l *leader) AwaitPredecessor(ctx context.Context) error {
	for l.predecessorMayLead() {
		if !wake.Pause(ctx, predecessorCheck) {
			return l.coded(ctx.Err())
		}
	}
	return nil
}

func (l *leader) predecessorMayLead() bool {
	age, p := time.Since(l.elected), l.service.route.Metadata.Latest().Find(l.tp)
	if p == nil || age >= election.SlowLease {
		return false
	}
	if term, err := l.log.Serving(); err == nil && term <= election.FirstTerm {
		return false
	}
	for _, r := range p.Replicas {
		if age < l.service.leadsOnFor(r.Broker) {
			return true
		}
	}
	return false
}

// leadsOnFor returns how long a broker may go on leading after this one's election.
func (s *Service) leadsOnFor(id api.BrokerID) time.Duration {
	switch state := s.Presence(id); {
	case state == presence.Gone:
		return 0
	case state == presence.Absent:
		return election.Lease
	case state == presence.Stalled, s.route.LinkFailed != nil && s.route.LinkFailed(id):
		return election.SlowLease // it may hear a follower
	}
	return 0
}
