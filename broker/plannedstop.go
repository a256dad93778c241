package broker

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// safeStopEvery is the time between two checks of a broker that waits to stop.
const safeStopEvery = 500 * time.Millisecond

// stopState is what a broker tells another that is about to stop. Older releases tell only Stopping.
type stopState struct {
	Stopping bool
	Waiting  bool // AwaitSafeStop has been called
	Behind   bool // its replicas have not caught up since its start, or its disk hangs
}

func stopStateFields(f *calls.Fields, s *stopState) {
	calls.Bool(f, &s.Stopping)
	calls.Bool(f, &s.Waiting)
	calls.Bool(f, &s.Behind)
}

func (b *Broker) onStopState(context.Context, struct{}) (stopState, error) {
	delay := b.catchUpDelay.Load()
	behind := delay == nil || *delay != "" || b.healthView().Of(b.cfg.ID).DiskHangs()
	return stopState{Stopping: b.stopping.Load(), Waiting: b.stopPlanned.Load(), Behind: behind}, nil
}

// AwaitSafeStop waits while a stop of this broker would cost the metadata or a partition its quorum, or until ctx ends.
// The broker serves as usual meanwhile. Call Shutdown next, because other brokers now expect this one to stop.
//
// It does not wait for a quorum that is already lost, for a group with fewer than three voters, or if all running
// brokers are about to stop. Of brokers that wait together, the one with the lowest ID goes first.
func (b *Broker) AwaitSafeStop(ctx context.Context) {
	b.stopPlanned.Store(true)
	if !isClosed(b.ready) {
		return
	}
	plan, logged := stopPlan{self: b.cfg.ID}, time.Time{}
	for {
		plan.before = plan.peers
		plan.peers = b.stopStates(ctx)
		if ctx.Err() != nil {
			b.log.Warn("stopping although that may cost a quorum: the wait for other brokers has ended")
			return
		}
		group, voters := b.quorumAtRisk(plan)
		if group == "" {
			return
		}
		if time.Since(logged) > notReadyAfter {
			b.log.Warn("waiting to stop, because that would cost a quorum", "of", group, "waits for", plan.missing(voters))
			logged = time.Now()
		}
		server.Pause(ctx, safeStopEvery)
	}
}

// stopStates asks the other brokers that run. One that does not answer counts as behind until gossip loses it.
func (b *Broker) stopStates(ctx context.Context) map[api.BrokerID]stopState {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Timing.CallTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	states := map[api.BrokerID]stopState{}
	for id := range b.node.Latest().Brokers {
		if id == b.cfg.ID || !b.isAlive(id) {
			continue
		}
		wg.Go(func() {
			state, err := methodStopping.Call(ctx, b.transport, metadata.ServerAddress(id), struct{}{})
			state.Behind = state.Behind || err != nil
			mu.Lock()
			defer mu.Unlock()
			if !state.Stopping {
				states[id] = state
			}
		})
	}
	wg.Wait()
	return states
}

// quorumAtRisk returns the name and the voters of a group that needs this broker. The name is empty if none does.
func (b *Broker) quorumAtRisk(plan stopPlan) (group string, voters []api.BrokerID) {
	voters, _ = b.metadataVoters()
	if plan.costsQuorum(voters) {
		return "the metadata", voters
	}
	for _, h := range b.replicas.All() {
		_, p := h.Assigned()
		voters = voters[:0]
		for _, r := range p.Voters {
			voters = append(voters, r.Broker)
		}
		if plan.costsQuorum(voters) {
			return fmt.Sprintf("%s/%d", p.Topic, p.Partition), voters
		}
	}
	return "", nil
}

// stopPlan has the other brokers that run and have not begun to stop, in this check and in the one before.
type stopPlan struct {
	self          api.BrokerID
	peers, before map[api.BrokerID]stopState
}

// costsQuorum reports whether this broker should wait for the sake of a group.
func (p stopPlan) costsQuorum(voters []api.BrokerID) bool {
	if len(voters) < 3 || !slices.Contains(voters, p.self) || p.allStop() {
		return false
	}
	running, quorum := 1, len(voters)/2+1
	for _, id := range voters {
		if _, runs := p.peers[id]; runs {
			running++
		}
	}
	return running >= quorum && len(voters)-1-len(p.missing(voters)) < quorum
}

func (p stopPlan) allStop() bool {
	for _, s := range p.peers {
		if !s.Waiting {
			return false
		}
	}
	return true
}

// missing returns the other voters that a quorum cannot count on. A waiting broker with a higher ID lets this one go
// first. That is certain only at the second check, since it may have decided just before this one began to wait.
func (p stopPlan) missing(voters []api.BrokerID) (missing []api.BrokerID) {
	for _, id := range voters {
		s, runs := p.peers[id]
		yields := id > p.self && p.before[id].Waiting
		stays := runs && (!s.Waiting || yields)
		if id != p.self && (!stays || s.Behind) {
			missing = append(missing, id)
		}
	}
	return missing
}
