package registry

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// The stored formats, in the encoding of package wire:
//
//	log entry    format, count, commands
//	checkpoint   format, version, count, entries in key order; the slots of a lease follow its entry
//
// The lower half of the format byte is its version. A partition accepts commands that begin with 0x80 to 0xEF.
const format = 0xB1

func putEntry(b []byte, e Entry) []byte {
	b = wire.PutStrings(append(b, byte(e.Kind)), e.VHost, e.Name, e.Destination, e.RoutingKey, e.Arguments, e.Value)
	b = wire.PutInt(append(b, e.ID[:]...), int64(e.Owner.Broker))
	b = wire.PutUint(wire.PutUint(b, e.Owner.Epoch), e.Owner.Serial)
	return append(wire.PutBool(b, e.AutoDelete), e.Revision)
}

func readEntry(r *wire.Reader) (e Entry) {
	e.Kind = readEnum(r, Lease, kinds)
	for _, s := range []*string{&e.VHost, &e.Name, &e.Destination, &e.RoutingKey, &e.Arguments, &e.Value} {
		*s = r.Str()
	}
	for i := range e.ID {
		e.ID[i] = r.Byte()
	}
	e.Owner.Broker, e.Owner.Epoch, e.Owner.Serial = api.BrokerID(r.Int32()), r.Uint(), r.Uint()
	e.AutoDelete, e.Revision = r.Bool(), r.Byte()
	return e
}

// readEnum reads a value from first to before end.
func readEnum[T ~uint8](r *wire.Reader, first, end T) T {
	v := T(r.Byte())
	if v < first {
		r.Fail("a value below its range")
	} else if v >= end {
		r.FailWith(fmt.Errorf("%w: %T %d", wire.ErrNewerFormat, v, v))
	}
	return v
}

func putCommand(b []byte, c Command) []byte {
	return putEntry(wire.PutUint(wire.PutUint(append(b, byte(c.Verb), c.slot), c.epoch), c.sequence), c.Entry)
}

func readCommand(r *wire.Reader) Command {
	c := Command{Verb: readEnum(r, Create, verbs), slot: readEnum[uint8](r, 0, slots), epoch: r.Uint(),
		sequence: r.Uint(), Entry: readEntry(r)}
	if (c.Kind == Lease) != (c.Verb >= beginLease) || c.Kind == Lease && c.Key != leaseKey(c.Owner.Broker) ||
		c.Verb == Put && !c.Kind.replaceable() {
		r.Fail("a verb that does not apply to its entry")
	}
	return c
}

func joinCommands(commands [][]byte) []byte {
	return wire.PutList([]byte{format}, commands, func(b, c []byte) []byte { return append(b, c...) })
}

func parseCommands(b []byte) ([]Command, error) {
	r := wire.NewReader(b)
	readEnum[uint8](&r, format, format+1)
	commands := wire.List(&r, 1, func() Command { return readCommand(&r) })
	return commands, r.End()
}

func putChange(b []byte, c Change) []byte { return putEntry(wire.PutBool(b, c.Removed), c.Entry) }

func parseChanges(b []byte) ([]Change, error) {
	var out []Change
	r := wire.NewReader(b)
	for r.More() {
		out = append(out, Change{Removed: r.Bool(), Entry: readEntry(&r)})
	}
	return out, r.End()
}

// Peer calls to the leader.
var (
	methodPoll = calls.Method[poll, update]{Number: peercall.RoutingPoll, Request: pollFields,
		Response: updateFields}
	methodSnapshot = calls.Method[struct{}, update]{Number: peercall.RoutingSnapshot, Request: calls.Nothing,
		Response: updateFields}
	methodSubmit = calls.Method[[]byte, result]{Number: peercall.RoutingSubmit, Request: calls.Bytes,
		Response: resultFields}
	methodBarrier = calls.Method[uint64, struct{}]{Number: peercall.RoutingBarrier, Request: calls.Uint[uint64],
		Response: calls.Nothing}
)

type poll struct {
	epoch, version uint64
	wait           bool
}

func pollFields(f *calls.Fields, p *poll) {
	calls.Uint(f, &p.epoch)
	calls.Uint(f, &p.version)
	calls.Bool(f, &p.wait)
}

type update struct {
	version uint64
	changes []byte
	behind  bool // the follower needs a snapshot
	renewed bool // the copy is current for currentFor, counted from the sending of the poll
}

func updateFields(f *calls.Fields, u *update) {
	calls.Uint(f, &u.version)
	calls.Bytes(f, &u.changes)
	calls.Bool(f, &u.behind)
	calls.Bool(f, &u.renewed)
}

type result struct {
	outcome Outcome
	version uint64
}

func resultFields(f *calls.Fields, r *result) {
	outcome := uint16(r.outcome)
	calls.Uint(f, &outcome)
	r.outcome = Outcome(outcome)
	calls.Uint(f, &r.version)
}
