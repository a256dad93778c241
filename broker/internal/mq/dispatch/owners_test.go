package dispatch

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/partition/transport/election"
)

type allLinger struct{ Directory }

func (allLinger) Lingers(api.BrokerID) bool { return true }

func TestOnlyLaterLeadersWaitForAnOwner(t *testing.T) {
	for term, want := range map[uint64]bool{election.FirstTerm: false, election.FirstTerm + 1: true} {
		h := &home{term: term, d: &Dispatcher{cfg: Config{Directory: allLinger{}}}}
		h.skipClaims(2)
		if got := h.ownerMayLinger(); got != want {
			t.Errorf("in term %d, an owner may linger: %t, want %t", term, got, want)
		}
	}
}

func TestReturningOwnerEndsTheWait(t *testing.T) {
	for name, c := range map[string]struct {
		info                      mq.ConsumerInfo
		single, reattached, owned bool
	}{
		"an exclusive consumer":            {mq.ConsumerInfo{Exclusive: true}, false, true, true},
		"a new exclusive consumer":         {mq.ConsumerInfo{Exclusive: true}, false, false, false},
		"the sole consumer":                {mq.ConsumerInfo{Sole: true, Active: true}, false, true, true},
		"a sole consumer that stands by":   {mq.ConsumerInfo{Sole: true}, false, true, false},
		"the single active consumer":       {mq.ConsumerInfo{Active: true}, true, true, true},
		"a single consumer that stands by": {mq.ConsumerInfo{}, true, true, false},
		"a consumer that shares the queue": {mq.ConsumerInfo{Active: true}, false, true, false},
	} {
		h := &home{term: election.FirstTerm + 1, d: &Dispatcher{cfg: Config{Directory: allLinger{}}}, queue: &mq.Queue{}}
		h.queue.Settings.SingleActive = c.single
		h.findOwner(&member{registration: registration{info: c.info, rank: 7}, reattached: c.reattached})
		h.skipClaims(2) // a silent broker's lease ends after the others have made their claims
		if h.ownerMayLinger() == c.owned {
			t.Errorf("after %s, an owner may linger: %t", name, h.ownerMayLinger())
		}
	}
}

func TestNewSoleConsumerThatWaitsStopsNobody(t *testing.T) {
	for _, stoodBy := range []bool{false, true} {
		h := &home{term: election.FirstTerm + 1, d: &Dispatcher{cfg: Config{Directory: allLinger{}}}}
		h.skipClaims(2)
		plain, sole := &member{}, &member{reattached: stoodBy}
		sole.phase, sole.info.Sole = consuming, true
		h.contenders = []*member{sole}
		h.chooseSole()
		if !h.excludes(sole) || h.excludes(plain) != stoodBy {
			t.Errorf("with reattached=%t, the sole consumer waits: %t, and the other one: %t",
				stoodBy, h.excludes(sole), h.excludes(plain))
		}
		h.lingering, sole.info.Active = nil, true // it needs no announcement
		h.chooseSole()
		if h.excludes(sole) || !h.excludes(plain) {
			t.Errorf("with reattached=%t, the sole consumer does not take over after the wait", stoodBy)
		}
	}
}
