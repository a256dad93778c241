package dispatch

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition/transport/election"
)

type allLinger struct{ Directory }

func (allLinger) Lingers(api.BrokerID) bool { return true }

func TestOnlyLaterLeadersWaitForAnOwner(t *testing.T) {
	for term, want := range map[uint64]bool{election.FirstTerm: false, election.FirstTerm + 1: true} {
		h := &home{term: term, d: &Dispatcher{cfg: Config{Directory: allLinger{}}}}
		h.skipClaims(2)
		if got := h.ownerMayLinger((*member).wasActive); got != want {
			t.Errorf("in term %d, an owner may linger: %t, want %t", term, got, want)
		}
	}
}
