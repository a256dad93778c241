package registry

import (
	"bytes"
	"encoding/hex"
	"errors"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// fixture is a machine in which broker 1 has the lease of epoch 1.
type fixture struct {
	*Machine
	t        testing.TB
	sequence uint64
}

// current returns the state, which a test with one goroutine may use without the lock.
func (m *Machine) current() (current *state) {
	m.Peek(func(s *state) { current = s })
	return current
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{Machine: newMachine(), t: t}
	f.run(leaseCommand(beginLease, mq.Owner{Broker: 1}, mq.QueueID{}))
	return f
}

func (f *fixture) run(command []byte) Outcome {
	return f.Apply(joinCommands([][]byte{command}), time.Time{}, 0).([]result)[0].outcome
}

func (f *fixture) command(verb Verb, e Entry) []byte {
	f.sequence++
	return putCommand(nil, Command{Verb: verb, Entry: e, epoch: 1, sequence: f.sequence, slot: uint8(f.sequence % 2)})
}

func (f *fixture) expect(want Outcome, command []byte) {
	f.t.Helper()
	if got := f.run(command); got != want {
		f.t.Fatalf("outcome %d, want %d", got, want)
	}
}

func entry(kind Kind, name, destination string) Entry {
	return Entry{Key: Key{Kind: kind, VHost: "/", Name: name, Destination: destination}}
}

func TestLateCopiesOfCommandsChangeNothing(t *testing.T) {
	f, x := newFixture(t), entry(Exchange, "x", "")
	create := f.command(Create, x)
	f.expect(Done, create)
	f.expect(Done, f.command(Delete, x))
	if err := f.Restore(f.current().encode()); err != nil {
		t.Fatal(err)
	}
	f.expect(Done, create)
	f.expect(Done, f.command(Delete, entry(Exchange, "other", ""))) // reuses the slot
	f.expect(expired, create)
	f.expect(Conflict, leaseCommand(beginLease, mq.Owner{Broker: 1}, mq.QueueID{}))
	if f.version() != 3 || f.current().entries[x.Key] != nil {
		t.Fatalf("version %d, entries %v", f.version(), f.current().entries)
	}
}

func TestTheEndOfALeaseCascades(t *testing.T) {
	f, owner := newFixture(t), mq.Owner{Broker: 1, Epoch: 1}
	volatile, inner, outer := entry(Queue, "v", ""), entry(Exchange, "inner", ""), entry(Exchange, "outer", "")
	volatile.Owner, inner.AutoDelete, outer.AutoDelete = owner, true, true
	for _, e := range []Entry{volatile, inner, outer, entry(QueueBinding, "inner", "v"),
		entry(ExchangeBinding, "outer", "inner"), entry(Queue, "d", ""), entry(QueueBinding, "amq.topic", "d")} {
		f.expect(Done, f.command(Create, e))
	}
	f.expect(InUse, f.command(DeleteUnused, outer))
	f.expect(Done, leaseCommand(beginLease, owner, mq.QueueID{1}))
	f.expect(expired, f.command(Create, volatile))
	if f.current().counts != [kinds]int{Lease: 1, Queue: 1, QueueBinding: 1} {
		t.Fatalf("left: %v", f.current().entries)
	}
}

func TestLimits(t *testing.T) {
	for kind, limit := range map[Kind]int{Policy: MaxPolicies, Exchange: MaxBytes>>20 - 1} {
		f, e := newFixture(t), entry(kind, "", "")
		if kind == Exchange {
			e.Value = strings.Repeat("x", 1<<20)
		}
		for i := range limit {
			e.Name = strconv.Itoa(i)
			f.expect(Done, f.command(Create, e))
		}
		e.Name = "last"
		f.expect(Full, f.command(Create, e))
		f.expect(Done, f.command(Delete, entry(kind, "0", "")))
		f.expect(Done, f.command(Create, e))
		if u, _ := f.since(1); u.behind != (kind == Exchange) {
			t.Errorf("kind %d: behind = %t with %d bytes of history", kind, u.behind, f.current().history.bytes)
		}
	}
}

func (f *fixture) draw(rng *rand.Rand) []byte {
	name := func() string { return strconv.Itoa(rng.IntN(3)) }
	holder := mq.Owner{Broker: api.BrokerID(2 + rng.IntN(2))}
	if l := f.current().entries[leaseKey(holder.Broker)]; l != nil {
		holder = l.Owner
	}
	e := entry(Lease+Kind(rng.IntN(int(kinds-Lease))), name(), "")
	e.VHost, e.AutoDelete, e.Revision = []string{"/", "v"}[rng.IntN(2)], rng.IntN(2) == 0, uint8(rng.IntN(2))
	switch e.Kind {
	case Lease:
		return leaseCommand(beginLease+Verb(rng.IntN(2)), holder, mq.QueueID{})
	case VHost:
		e.Name = ""
	case Queue:
		e.Owner, e.ID[0] = holder, byte(rng.IntN(2))
	case QueueBinding, ExchangeBinding:
		e.Destination = name()
	}
	if e.Kind.replaceable() && rng.IntN(5) == 0 {
		return f.command(Put, e)
	}
	return f.command([]Verb{Create, Create, Create, Delete, DeleteUnused}[rng.IntN(5)], e)
}

// A replica that restarts after every command, and a copy that follows by changes or snapshots, agree with the leader.
// Restore also checks that no entry has lost one that it depends on.
func TestReplicasAndCopiesAgree(t *testing.T) {
	rng, f, replica := rand.New(rand.NewPCG(1, 2)), newFixture(t), newFixture(t)
	copied, version := map[Key]*Entry{}, uint64(0)
	for i := range 4000 {
		command := f.draw(rng)
		replica.expect(f.run(command), command)
		checkpoint := replica.current().encode()
		if err := replica.Restore(checkpoint); err != nil || !bytes.Equal(checkpoint, f.current().encode()) ||
			replica.current().bytes != f.current().bytes {
			t.Fatalf("step %d: the replicas differ: %v", i, err)
		}
		if rng.IntN(10) > 0 {
			continue
		}
		u, _ := f.since(version)
		changes, err := parseChanges(u.changes)
		if rng.IntN(2) == 0 {
			changes, err = parseChanges(f.snapshot().changes)
			changes = difference(copied, changes)
		}
		for _, c := range changes {
			if copied[c.Key] = &c.Entry; c.Removed {
				delete(copied, c.Key)
			}
		}
		version = u.version
		if err != nil || !maps.EqualFunc(copied, f.current().entries, func(a, b *Entry) bool { return *a == *b }) {
			t.Fatalf("step %d: the copy differs: %v", i, err)
		}
	}
}

func TestStoredFormats(t *testing.T) {
	zeros := func(n int) string { return strings.Repeat("00", n) }
	queue := "05012f01710000000176" + "07" + zeros(15) + "0201090102"
	lease := "0100013100000000" + zeros(16) + "0201000000"
	f, e := newFixture(t), entry(Queue, "q", "")
	e.Value, e.ID[0], e.Owner, e.AutoDelete, e.Revision = "v", 7, mq.Owner{Broker: 1, Epoch: 1, Serial: 9}, true, 2
	command := f.command(Create, e)
	f.expect(Done, command)
	if got := hex.EncodeToString(joinCommands([][]byte{command})); got != "b10101010101"+queue {
		t.Errorf("command %s", got)
	}
	if got := hex.EncodeToString(f.current().encode()); got != "b10202"+lease+"00000100"+zeros(60)+queue {
		t.Errorf("checkpoint %s", got)
	}
	f.Apply([]byte{format + 1}, time.Time{}, 0)
	if _, err := f.Checkpoint(); !errors.Is(err, wire.ErrNewerFormat) {
		t.Errorf("after a command of a later release: %v", err)
	}
}

func FuzzCodec(f *testing.F) {
	rng, seed := rand.New(rand.NewPCG(3, 4)), newFixture(f)
	for range 20 {
		command := seed.draw(rng)
		f.Add(seed.current().encode(), joinCommands([][]byte{command}))
		seed.run(command)
	}
	f.Fuzz(func(t *testing.T, checkpoint, commands []byte) {
		_, _ = parseChanges(commands)
		m := newMachine()
		if m.Restore(checkpoint) == nil && len(checkpoint) > 0 && !bytes.Equal(m.current().encode(), checkpoint) {
			t.Fatal("the checkpoint has two encodings")
		}
		before := m.version()
		m.Apply(commands, time.Time{}, 0)
		if _, err := parseState(m.current().encode()); err != nil && m.version() >= before {
			t.Fatal(err)
		}
	})
}
