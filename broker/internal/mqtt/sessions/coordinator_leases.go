package sessions

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// A lease does not name its broker. So while one is silent, the coordinator asks all brokers for theirs. An answer
// renews the lease that it names. The silent lease may belong to any broker that does not answer, and therefore lasts
// as long as the strongest evidence on those brokers allows.

const (
	// absentTimeout is how long a lease lasts without a renewal if its broker is dead, cut off or has restarted.
	absentTimeout = 8 * time.Second
	surveyTimeout = time.Second
	// namedFor is how long a broker names its lease after the coordinator's last answer. A broker that can be called
	// but cannot call thus loses its lease after presence.HeardTimeout.
	namedFor = presence.HeardTimeout - absentTimeout
)

// methodLease asks a broker for the ID of its lease, which is 0 without one. Older releases lack it.
var methodLease = calls.Method[struct{}, uint64]{Number: peercall.MQTTLease, Request: calls.Nothing,
	Response: calls.Uint[uint64]}

func (s *Service) onLease(context.Context, struct{}) (uint64, error) {
	if s.Route.SelfUnavailable() {
		return 0, nil
	}
	if l, _ := s.parts(); l != nil && l.ctx.Err() == nil && l.sinceAnswer() < namedFor {
		return l.opened.Load(), nil
	}
	return 0, nil
}

// survey is the coordinator's search for the brokers of silent leases.
type survey struct {
	running  atomic.Bool
	evidence atomic.Uint32 // the strongest presence.State of the brokers that did not answer the last round
}

// holderState returns the evidence on the broker of a silent lease, and starts another round of the survey.
func (c *coordinator) holderState(ctx context.Context) presence.State {
	busy := c.survey.running.Swap(true)
	if !busy {
		c.term.Go(func() {
			defer c.survey.running.Store(false)
			c.survey.evidence.Store(uint32(c.askForLeases(ctx)))
		})
	}
	return presence.State(c.survey.evidence.Load())
}

func (c *coordinator) askForLeases(ctx context.Context) presence.State {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	brokers := c.Route.Metadata.Latest().SortedBrokers()
	states := make([]presence.State, len(brokers))
	var asking panics.WaitGroup
	for i, b := range brokers {
		asking.Go(func() { states[i] = c.askForLease(ctx, b.ID) })
	}
	asking.Wait()
	return slices.Max(append(states, presence.Absent))
}

// askForLease returns Absent for a broker that answers, because no other lease can be its own.
func (c *coordinator) askForLease(ctx context.Context, id api.BrokerID) presence.State {
	lease, err := methodLease.Call(ctx, c.Route.Peers, metadata.ServerAddress(id), struct{}{})
	if err != nil && !errors.Is(err, transport.ErrNoHandler) {
		return c.Presence(id)
	}
	if lease != 0 {
		c.heard.Store(lease, true)
	}
	return presence.Absent
}
