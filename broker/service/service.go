// Package service is the contract and the runtime of services. A service runs on a partition, and is for what needs
// replicated state, deadlines and callers who wait: consumer groups (group), transactions (txn), queues (queue).
//
// A service has two halves. Its Machine is part of the partition's replicated state machine and runs on every replica.
// The other half begins and ends with this broker's leadership of the partition (LeaderStart, LeaderStop): it answers
// callers, proposes events, and keeps what need not survive a failover.
//
// The package is also the runtime that services share:
//
//   - Leadership has terms follow one another, so that nothing of one can leak into the next.
//   - Term is one period of leadership: its number, its context, its goroutines.
//   - Queue combines events that wait into one command, proposes it, and gives each caller its result.
//   - Timers are deadlines by name, in one heap, with one goroutine.
//   - Joint lets several services share one partition.
//
// broker/group is the example to follow. Package broker decides which partition gets which service (coordinators.go).
package service

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/raftlog"
)

// Service is one service on one partition, as the owner of the partition's replica sees it.
type Service interface {
	// Machine is the service's part of the replicated state machine. It is the same one at each call.
	Machine() Machine
	// LeaderStart begins to serve. It is called when this broker leads the partition and all that was committed before
	// is applied. It does not wait for anything. The error says that the leadership is over already.
	LeaderStart() error
	// LeaderStop ends service: calls that wait fail, and all goroutines have ended when it returns. It may be called at
	// any time, also twice. It is called when leadership is lost, and before the replica is closed.
	LeaderStop()
	// TopicsChanged is called when topics came, grew or went, and when settings of this partition's topic or of groups
	// were altered. It does not block.
	TopicsChanged()
}

// PayloadCarrier is a coordinator whose commands hold clients' messages. See partition.Config.CarriesPayloads.
type PayloadCarrier interface {
	Service
	CarriesPayloads()
}

// Machine is a replicated state machine: a partition.Machine, whose contract it shares. Its methods are called from one
// goroutine at a time, and must be deterministic.
type Machine interface {
	// Apply applies a command. at never goes back, unless the Machine is a partition.Rewinder. What Apply returns goes
	// to whoever proposed the command, if that was on this broker.
	Apply(cmd []byte, at time.Time, index raftlog.Index) any
	// Checkpoint encodes the whole state.
	Checkpoint() ([]byte, error)
	// Restore replaces the state by one that Checkpoint encoded; no bytes mean an empty state.
	Restore([]byte) error
}

// Partition is what a service needs of the partition that it runs on. Its methods may be called from any goroutine.
type Partition interface {
	// Name is for messages: "__consumer_offsets/3".
	Name() string
	// Propose replicates a command and returns what Machine.Apply returned for it on this broker. It returns when ctx
	// ends or leadership is lost. An error that is an *api.Error keeps its code for the service's callers (see Queue).
	Propose(ctx context.Context, cmd []byte) (any, error)
	// Term is the Raft term in which this broker leads the partition and has applied all that was committed before; 0
	// while that is not so. It is cheap: services ask before each call and each proposal, as a leadership may be lost,
	// or lost and won again, before LeaderStop tells.
	Term() uint64
}

// Container is a Partition that survives a panic in a goroutine of its service.
type Container interface {
	// Contain calls f. If f panics, Contain returns an error, and the partition's owner replaces the service.
	Contain(f func()) error
}
