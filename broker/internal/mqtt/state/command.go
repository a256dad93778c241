package state

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Batch is one entry of the Raft log.
type Batch struct {
	// Lease is 0 for the leader's own commands, which are idempotent. Sequence 1 opens a lease.
	Lease, Sequence uint64
	// Acknowledged counts the events that the broker has handled.
	Acknowledged uint64
	NowMs        int64
	Commands     []Command
}

// Command is a change on behalf of the lease's connection with a number, or of the leader.
type Command struct {
	Conn   uint64
	Change Change
}

// Change is a pointer to one of the types in changes.
type Change interface {
	fields(*Codec)
	apply(step) Outcome
}

// step is what a change applies to.
type step struct {
	*State
	nowMs   int64
	conn    Conn
	session *Session
}

// Outcome is the result of a command. The values are stored.
type Outcome byte

// The outcomes.
const (
	Done      Outcome = iota
	Present           // the session or packet ID existed
	Fenced            // the connection does not own a session
	NotOwner          // the session belongs to another user
	Full              // a limit was reached
	NoSpace           // the partition's disk is full
	Queued            // the connection waits for earlier ones of its client ID
	Crowded           // too many connections wait
	Congested         // the outboxes are full for now
	Mirrored          // the session is in use in another cluster
)

// EventKind says what an Event reports. The values are stored.
type EventKind byte

// The kinds of event.
const (
	TakenOver EventKind = iota // Conn has lost its session
	Stored                     // the publication with ticket ID has ended, with Refusal
	Assigned                   // Conn is to deliver the message at Ref for the group ID, with Options
	Yield                      // Conn is to finish its work and close, because a successor waits
	Turn                       // Conn is to repeat its Claim
	CaughtUp                   // the session of Conn is no longer Behind
	Blocked                    // the session of Conn stays Behind, because of Refusal
	Moved                      // Conn has lost its session to another cluster
)

// Event is news for a broker.
type Event struct {
	Kind     EventKind
	Conn, ID uint64
	Ref      Ref
	Options  mqtt.Subscription // without the filter
	Refusal  Refusal
}

// Refusal says why a partition did not store a message. Without a text, it did.
type Refusal struct {
	Code api.Code
	Text string
}

// DiskFull is the refusal of a stalled outbox, which may still store the message.
var DiskFull = Refusal{api.CodeStorageFull, "the disk is full: publish the message again once there is space"}

// Apply returns an outcome for each command, which must not be changed. ok is false if the lease has ended, or has
// gone past the batch.
func (s *State) Apply(b *Batch) (outcomes []Outcome, ok bool) {
	s.clearTouched()
	l := s.Leases[b.Lease]
	switch {
	case b.Lease == 0:
		l = &Lease{}
	case l == nil && b.Sequence == 1:
		l = &Lease{}
		s.Leases[b.Lease] = l
	case l != nil && b.Sequence == l.Sequence:
		return l.Outcomes, true
	case l == nil || b.Sequence != l.Sequence+1:
		return nil, false
	}
	if n := b.Acknowledged - l.Acknowledged; n <= uint64(len(l.Events)) {
		l.Events, l.Acknowledged = l.Events[n:], b.Acknowledged
	}
	outcomes = make([]Outcome, len(b.Commands))
	for i, c := range b.Commands {
		at, tag := step{s, b.NowMs, Conn{b.Lease, c.Conn}, l.sessions[c.Conn]}, tagOf(c.Change)
		allowed := at.session != nil
		if tag >= firstLeaderTag {
			allowed = b.Lease == 0
		} else if tag == connectTag || tag == claimTag || tag == withdrawTag {
			allowed = b.Lease != 0 && at.session == nil
		} else if tag == refuseTag {
			allowed = b.Lease != 0
		}
		if outcomes[i] = Fenced; allowed {
			outcomes[i] = c.Change.apply(at)
		}
	}
	for _, o := range s.Outboxes {
		o.seal()
	}
	l.Sequence, l.Outcomes = b.Sequence, outcomes
	return outcomes, true
}

// EndLease disconnects the clients of a broker that is gone.
type EndLease struct{ Lease uint64 }

func (c *EndLease) apply(s step) Outcome {
	s.endLease(c.Lease, s.nowMs)
	return Done
}

// DropTenant removes the state of a deleted tenant.
type DropTenant struct{ Tenant tenancy.Key }

func (c *DropTenant) apply(s step) Outcome {
	s.dropTenant(c.Tenant, s.nowMs)
	return Done
}

// Adopt sets the base of a partition that has none.
type Adopt struct{ Base Ref }

func (c *Adopt) apply(s step) Outcome {
	if _, ok := s.Bases[c.Base.Partition]; !ok {
		s.Bases[c.Base.Partition] = c.Base.Offset
	}
	return Done
}

// Forget removes the base of a partition that no longer serves MQTT, and its outbox if that is empty.
type Forget struct{ Partition api.PartitionID }

func (c *Forget) apply(s step) Outcome {
	delete(s.Bases, c.Partition)
	if o := s.Outboxes[c.Partition]; o != nil && len(o.Entries) == 0 {
		delete(s.Outboxes, c.Partition)
	}
	return Done
}
