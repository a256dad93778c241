package sessions

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/machinetest"
	"github.com/flotilla-log/flotilla/proto/record"
)

// TestTraces plays the stories in testdata. "->" gives the outcome of a command, and "*" an event for a broker. CONN is
// LEASE/NUMBER: a broker's lease, and one of its connections. All messages use one partition. Times are in seconds.
//
// A broker's commands:
//
//	claim CONN CLIENT        asks for a session. connect is the older command, which waits for nobody
//	    [user=U] [tenant=T] [expiry=S] [will=TOPIC] [delay=S] [clean]
//	withdraw CONN CLIENT     stops waiting for a session
//	close CONN [graceful]    the connection has ended. graceful: with a DISCONNECT, which discards the will
//	closing CONN graceful    the same, but the broker still waits for the connection's appends
//	subscribe CONN FILTER from=OFFSET, unsubscribe CONN FILTER
//	send CONN OFFSET packet=N qos=N     is about to send a PUBLISH to the client
//	received CONN PACKET, complete CONN PACKET     the client's PUBREC, and its PUBACK or PUBCOMP
//	publish CONN TOPIC [payload=P] [packet=N] [retain] [expiry=S]
//	release CONN PACKET      the client's PUBREL
//	settle CONN OFFSET, decline CONN OFFSET        for a message of the shared subscription
//	resend LEASE SEQUENCE    a copy of an earlier batch reaches the log
//
// The coordinator's commands, besides those of mirrorChange:
//
//	wait S                   time passes, and the coordinator expires what is due
//	end-lease LEASE, evict CONN CLIENT, delete CLIENT, drop-tenant T
//	adopt OFFSET, forget     the partition begins to serve MQTT at an offset, or no longer does
//	route-wills              moves the wills that are due to the outbox
//	set-producer ID          gives the outbox a producer ID
//	appended OFFSET, refused, disk-full   what became of the outbox's batch. [epoch=N] names an earlier batch
//	assign OFFSET CONN, discard OFFSET    for a message of the shared subscription
func TestTraces(t *testing.T) {
	subject := machinetest.Subject[*machine]{New: newMachine, Describe: describe, Derived: derived}
	machinetest.Play(t, subject, func(s *machinetest.Story[*machine]) func(*machinetest.Event) []string {
		return (&tracer{Story: s, batches: map[uint64][][]byte{}, seen: map[uint64]uint64{}}).play
	})
}

const tracePartition api.PartitionID = 1

// tracer stands in for the brokers and the coordinator.
type tracer struct {
	*machinetest.Story[*machine]
	nowMs   int64
	tickets uint64
	batches map[uint64][][]byte // by lease
	seen    map[uint64]uint64   // counts the shown events of each lease
}

// current returns the state, which a test with one goroutine may use without the lock.
func (m *machine) current() (current *state.State) {
	m.Peek(func(s *state.State) { current = s })
	return current
}

func (tr *tracer) play(e *machinetest.Event) []string {
	var answer []string
	if e.Verb == "resend" {
		batches := tr.batches[uint64(e.Number(e.Next()))]
		answer = describeResult(tr.Apply(batches[e.Number(e.Next())-1]))
	} else if changes, ok := tr.coordinatorChanges(e); ok {
		answer = tr.propose(changes)
	} else {
		c := connOf(e)
		answer = tr.submit(c, tr.brokerChange(e, c))
	}
	return append(answer, tr.newEvents()...)
}

// propose shows only outcomes other than Done, because the coordinator's loops do not look at them.
func (tr *tracer) propose(changes []state.Change) []string {
	b := state.Batch{NowMs: tr.nowMs}
	for _, change := range changes {
		b.Commands = append(b.Commands, state.Command{Change: change})
	}
	outcomes := tr.Apply(state.Encode(&b)).([]state.Outcome)
	if cmp.Or(outcomes...) == state.Done {
		return nil
	}
	return describeResult(outcomes)
}

// submit opens a new lease with an empty batch, as a link does.
func (tr *tracer) submit(c state.Conn, change state.Change) []string {
	send := func(commands ...state.Command) any {
		encoded := state.Encode(&state.Batch{Lease: c.Lease, Sequence: uint64(len(tr.batches[c.Lease]) + 1),
			Acknowledged: tr.seen[c.Lease], NowMs: tr.nowMs, Commands: commands})
		tr.batches[c.Lease] = append(tr.batches[c.Lease], encoded)
		return tr.Apply(encoded)
	}
	if tr.batches[c.Lease] == nil {
		send()
	}
	return describeResult(send(state.Command{Conn: c.Number, Change: change}))
}

func (tr *tracer) newEvents() (lines []string) {
	leases := tr.Machine.current().Leases
	for _, id := range sortedKeys(leases) {
		l := leases[id]
		for _, event := range l.Events[min(tr.seen[id]-l.Acknowledged, uint64(len(l.Events))):] {
			lines = append(lines, "* "+describeEvent(id, event))
		}
		tr.seen[id] = l.Acknowledged + uint64(len(l.Events))
	}
	return lines
}

func connOf(e *machinetest.Event) state.Conn {
	lease, number := e.Pair(e.Next(), "/")
	return state.Conn{Lease: uint64(lease), Number: uint64(number)}
}

func refOf(e *machinetest.Event) state.Ref {
	return state.Ref{Partition: tracePartition, Offset: record.Offset(e.Number(e.Next()))}
}

// shareOf refers to the story's only shared subscription.
func (tr *tracer) shareOf(e *machinetest.Event) state.Share {
	return state.Share{Group: cmp.Or(sortedKeys(tr.Machine.current().Groups)...), Ref: refOf(e)}
}

func connectOf(e *machinetest.Event) *state.Connect {
	c := &state.Connect{Terms: state.Terms{
		Key: state.Key{Name: e.Next(), Tenant: tenancy.Key(e.Option("tenant"))}, User: e.Option("user"),
		Expiry: uint32(e.Number(e.Option("expiry"))), WillDelay: uint32(e.Number(e.Option("delay"))), ReceiveMaximum: 10,
	}, CleanStart: e.Flag("clean")}
	if topic := e.Option("will"); topic != "" {
		c.Will = &mqtt.Message{Topic: topic, ClientID: c.Key.Name}
	}
	return c
}

func (tr *tracer) brokerChange(e *machinetest.Event, c state.Conn) state.Change {
	x := cmp.Or(tr.Machine.current().SessionOf(c), &state.Session{})
	switch e.Verb {
	case "connect":
		return connectOf(e)
	case "claim":
		return &state.Claim{Connect: *connectOf(e)}
	case "withdraw":
		return &state.Withdraw{Client: state.Key{Name: e.Next()}}
	case "close":
		return &state.Close{DiscardWill: e.Flag("graceful"), Expiry: x.Expiry}
	case "closing":
		return &state.Closing{Close: state.Close{DiscardWill: e.Flag("graceful"), Expiry: x.Expiry}}
	case "subscribe":
		return &state.Subscribe{Subscription: state.Subscription{Subscription: mqtt.Subscription{Filter: e.Next(), QoS: 2},
			Since: state.Positions{tracePartition: record.Offset(e.Number(e.Option("from")))}}}
	case "unsubscribe":
		return &state.Unsubscribe{Filter: e.Next()}
	case "send":
		f := state.Flight{Ref: refOf(e), PacketID: uint16(e.Number(e.Option("packet"))), QoS: byte(e.Number(e.Option("qos")))}
		return &state.Progress{Sent: []state.Flight{f}, Positions: state.Positions{tracePartition: f.Ref.Offset + 1}}
	case "received":
		return &state.Progress{Released: []uint16{uint16(e.Number(e.Next()))}}
	case "complete":
		return &state.Progress{Completed: []uint16{uint16(e.Number(e.Next()))}}
	case "publish":
		return tr.publishOf(e, x.Key.Name)
	case "release":
		return &state.Release{PacketID: uint16(e.Number(e.Next()))}
	case "settle":
		return &state.Progress{Settled: []state.Share{tr.shareOf(e)}}
	case "decline":
		return &state.Decline{Share: tr.shareOf(e)}
	}
	e.Fail("unknown verb")
	return nil
}

func (tr *tracer) publishOf(e *machinetest.Event, clientID string) state.Change {
	m := &mqtt.Message{Topic: e.Next(), Payload: []byte(e.Option("payload")), Retain: e.Flag("retain"),
		Expiry: uint32(e.Number(e.Option("expiry"))), ClientID: clientID, Time: time.UnixMilli(tr.nowMs)}
	m.Expires = m.Expiry > 0
	tr.tickets++
	return &state.OrderedPublish{Publish: state.Publish{To: tracePartition, Message: m, Ticket: tr.tickets,
		PacketID: uint16(e.Number(e.Option("packet")))}}
}

// coordinatorChanges returns false if the event is not the coordinator's.
func (tr *tracer) coordinatorChanges(e *machinetest.Event) (changes []state.Change, ok bool) {
	s := tr.Machine.current()
	change := mirrorChange(e)
	switch e.Verb {
	case "wait":
		tr.nowMs += 1000 * e.Number(e.Next())
		changes = []state.Change{&state.Expire{UntilMs: tr.nowMs}, &state.ExpireRetained{UntilMs: tr.nowMs}}
		return changes, true
	case "route-wills":
		for _, id := range sortedKeys(s.Wills) {
			changes = append(changes, &state.RouteWill{ID: id, To: tracePartition})
		}
		return changes, true
	case "adopt":
		change = &state.Adopt{Base: refOf(e)}
	case "forget":
		change = &state.Forget{Partition: tracePartition}
	case "end-lease":
		change = &state.EndLease{Lease: uint64(e.Number(e.Next()))}
	case "evict":
		change = &state.Evict{Conn: connOf(e), Client: state.Key{Name: e.Next()}}
	case "delete":
		change = &state.Delete{Client: state.Key{Name: e.Next()}}
	case "drop-tenant":
		change = &state.DropTenant{Tenant: tenancy.Key(e.Next())}
	case "assign":
		change = &state.Assign{Share: tr.shareOf(e), To: connOf(e)}
	case "discard":
		change = &state.Discard{Share: tr.shareOf(e)}
	case "set-producer", "appended", "refused", "disk-full":
		change = outboxChange(e, s.Outboxes[tracePartition].Producer)
	}
	return []state.Change{change}, change != nil
}

func outboxChange(e *machinetest.Event, producer api.ProducerID) state.Change {
	if epoch := e.Option("epoch"); epoch != "" {
		producer.Epoch = int16(e.Number(epoch))
	}
	switch e.Verb {
	case "set-producer":
		return &state.SetProducer{Partition: tracePartition, Old: producer, New: api.ProducerID{ID: e.Number(e.Next())}}
	case "appended":
		return &state.Appended{At: refOf(e), Producer: producer}
	case "refused":
		return &state.Appended{At: state.Ref{Partition: tracePartition}, Producer: producer, Split: true,
			Refusal: state.Refusal{Code: api.CodeInvalidRecord, Text: "invalid record"}}
	}
	return &state.Stall{Partition: tracePartition, Producer: producer}
}

var outcomeNames = map[state.Outcome]string{state.Done: "done", state.Present: "present", state.Fenced: "fenced",
	state.NotOwner: "not the owner", state.Full: "full", state.NoSpace: "no space", state.Queued: "queued",
	state.Crowded: "crowded", state.Congested: "congested", state.Mirrored: "mirrored"}

func describeResult(result any) (lines []string) {
	outcomes, ok := result.([]state.Outcome)
	if !ok {
		return []string{fmt.Sprint("-> ", result)}
	}
	for _, outcome := range outcomes {
		lines = append(lines, "-> "+outcomeNames[outcome])
	}
	return lines
}
