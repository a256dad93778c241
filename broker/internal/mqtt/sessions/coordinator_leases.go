package sessions

import (
	"context"
	"fmt"
	"hash/crc32"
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
// While a lease is silent, the coordinator asks all brokers for theirs. A lease that nobody names gets the evidence on
// its broker, which its ID tells. The IDs of older releases are random, and get the strongest evidence on any broker.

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

// leaseID replaces the low bits of a random number with a checksum of the other bits and the broker. It is never 0.
func leaseID(random uint64, broker api.BrokerID) uint64 {
	const checksumMask = 1<<24 - 1
	random &^= checksumMask
	checksum := crc32.ChecksumIEEE(fmt.Append(nil, random, broker))
	return random | uint64(checksum)&checksumMask | 1
}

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
}

type surveyResult struct {
	named []uint64
	// brokers has the evidence on the leases that each broker has not named.
	brokers map[api.BrokerID]presence.State
}

// stateOf returns the evidence on the broker of a silent lease. The result may be nil.
func (r *surveyResult) stateOf(lease uint64) presence.State {
	if r == nil || slices.Contains(r.named, lease) {
		return presence.Heard
	}
	var own []presence.State
	strongest := presence.Gone
	for broker, state := range r.brokers {
		strongest = max(strongest, state)
		if leaseID(lease, broker) == lease {
			own = append(own, state)
		}
	}
	if len(own) > 0 {
		return slices.Max(own)
	}
	return strongest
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
	result := &surveyResult{named: named, brokers: map[api.BrokerID]presence.State{}}
	for i, b := range brokers {
		result.brokers[b.ID] = states[i]
	}
	return result
}

// askForLease returns Gone for a broker that answers, because it has no clients under any other lease.
func (c *coordinator) askForLease(ctx context.Context, id api.BrokerID) (uint64, presence.State) {
	lease, err := methodLease.Call(ctx, c.Route.Peers, metadata.ServerAddress(id), struct{}{})
	if err != nil {
		return 0, c.Presence(id)
	}
	return lease, presence.Gone
}
