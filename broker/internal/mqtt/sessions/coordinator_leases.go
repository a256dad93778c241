package sessions

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// The end of a lease ends its sessions and publishes their wills, so it waits until the broker has disconnected those
// clients.
//
// A lease does not name its broker. So while one is silent, the coordinator asks all brokers for theirs. A lease that
// nobody names may belong to any broker that does not answer, unless that was absent before the lease fell silent. It
// gets the strongest evidence on those brokers.

const (
	// cutOffTimeout is how long a broker keeps its clients while it is cut off from the coordinator or its quorum. The
	// coordinator keeps their sessions for as long.
	cutOffTimeout = 20 * time.Second
	// goneTimeout is how long the lease of a broker that has stopped outlasts its last renewal.
	goneTimeout   = 8 * time.Second
	surveyTimeout = time.Second
	// lateTicks is the silence from which the survey runs. Its first result is there after silentTicks.
	lateTicks = silentTicks - 3
)

// methodLease asks a broker for the ID of its lease, which is 0 without one.
var methodLease = calls.Method[struct{}, uint64]{Number: peercall.MQTTLease, Request: calls.Nothing,
	Response: calls.Uint[uint64]}

func (s *Service) onLease(context.Context, struct{}) (uint64, error) {
	if l, _ := s.parts(); l != nil && l.ctx.Err() == nil && !s.Route.SelfUnavailable() {
		return l.opened.Load(), nil
	}
	return 0, nil
}

// survey is the coordinator's search for the brokers of silent leases.
type survey struct {
	running atomic.Bool
	last    atomic.Pointer[surveyResult] // nil while no lease is late
	absent  map[api.BrokerID]int         // for how many ticks in a row; only the coordinator's loop uses it
}

type surveyResult struct {
	named []uint64
	// others has the evidence on the brokers that have not answered.
	others map[api.BrokerID]presence.State
}

// stateOf returns the evidence on the broker of a lease that has been silent for some ticks. The result may be nil.
func (r *surveyResult) stateOf(lease uint64, ticks int, absent map[api.BrokerID]int) presence.State {
	if r == nil || slices.Contains(r.named, lease) {
		return presence.Heard
	}
	strongest := presence.Gone
	for id, state := range r.others {
		if absent[id] <= ticks+silentTicks {
			strongest = max(strongest, state)
		}
	}
	return strongest
}

// countAbsences runs at every tick.
func (c *coordinator) countAbsences() {
	absent := map[api.BrokerID]int{}
	for id := range c.Route.Metadata.Latest().Brokers {
		if c.Presence(id) == presence.Absent {
			absent[id] = c.survey.absent[id] + 1
		}
	}
	c.survey.absent = absent
}

// continueSurvey returns the result of the last round, and starts another one if a lease is late.
func (c *coordinator) continueSurvey(ctx context.Context, silent map[uint64]int) *surveyResult {
	longest := 0
	for _, ticks := range silent {
		longest = max(longest, ticks)
	}
	if longest <= lateTicks {
		c.survey.last.Store(nil)
		return nil
	}
	busy := c.survey.running.Swap(true)
	if !busy {
		c.term.Go(func() {
			defer c.survey.running.Store(false)
			c.survey.last.Store(c.askForLeases(ctx))
		})
	}
	return c.survey.last.Load()
}

func (c *coordinator) askForLeases(ctx context.Context) *surveyResult {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	brokers := c.Route.Metadata.Latest().SortedBrokers()
	named, states := make([]uint64, len(brokers)), make([]presence.State, len(brokers))
	var asking panics.WaitGroup
	for i, b := range brokers {
		asking.Go(func() { named[i], states[i] = c.askForLease(ctx, b.ID) })
	}
	asking.Wait()
	found := &surveyResult{named: named, others: map[api.BrokerID]presence.State{}}
	for i, b := range brokers {
		found.others[b.ID] = states[i]
	}
	return found
}

// askForLease returns Gone for a broker that answers, because it has no clients under any other lease.
func (c *coordinator) askForLease(ctx context.Context, id api.BrokerID) (uint64, presence.State) {
	lease, err := methodLease.Call(ctx, c.Route.Peers, metadata.ServerAddress(id), struct{}{})
	if err != nil {
		return 0, c.Presence(id)
	}
	return lease, presence.Gone
}
