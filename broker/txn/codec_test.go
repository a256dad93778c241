package txn

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// oneOfEach has all fields of all events set.
func oneOfEach() []Event {
	parts := []Participant{
		{TopicPartition: api.TopicPartition{Topic: "t", Partition: 3}, ID: 1 << 50},
		{TopicPartition: api.TopicPartition{Topic: "__consumer_offsets", Partition: 0}, ID: 2},
	}
	return []Event{
		&Init{"x", 60_000, 1 << 40, 7, 9},
		&Register{"x", 1 << 40, epochMax, parts},
		&End{"x", 5, 6, true, true, -1, 0, false},
		&Abort{"x", 3, 9},
		&Done{"x", 4},
		&Forget{1 << 41},
		&ForgetID{"x", 1 << 41},
	}
}

func TestCommandRoundTrip(t *testing.T) {
	want := oneOfEach()
	if len(want) != int(kindForgetID) {
		t.Fatalf("oneOfEach has %d events of %d kinds", len(want), kindForgetID)
	}
	b := EncodeCommand(Limits{StateBytesMax: 1 << 40}, want...)
	limits, got, err := DecodeCommand(b)
	if err != nil || limits.StateBytesMax != 1<<40 || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v %+v %v", limits, got, err)
	}
	for n := range b {
		if _, _, err := DecodeCommand(b[:n]); !errors.Is(err, wire.ErrMalformed) {
			t.Fatalf("%d of %d bytes: %v", n, len(b), err)
		}
	}
	if _, _, err := DecodeCommand(append(b, 0)); !errors.Is(err, wire.ErrMalformed) {
		t.Fatalf("a byte too many: %v", err)
	}
	clear(b) // as the log's cache may
	if !reflect.DeepEqual(got, want) {
		t.Fatal("events changed with the command's bytes")
	}
}

// TestNewerCommandStopsTheMachine: going on without a command that others applied would make replicas differ.
func TestNewerCommandStopsTheMachine(t *testing.T) {
	newerVersion := EncodeCommand(Limits{}, &Done{ID: "x"})
	newerVersion[0]++
	newerKind := encodeCommand(Limits{}, [][]byte{{200, 0}})
	for name, cmd := range map[string][]byte{"version": newerVersion, "event kind": newerKind} {
		t.Run(name, func(t *testing.T) {
			m := NewMachine(nil)
			if err, ok := m.Apply(cmd, time.Now(), 1).(error); !ok || !errors.Is(err, wire.ErrNewerFormat) {
				t.Fatalf("apply: %v", err)
			}
			if _, err := m.Checkpoint(); !errors.Is(err, wire.ErrNewerFormat) {
				t.Fatalf("checkpoint: %v", err)
			}
			if _, ok := m.Apply(EncodeCommand(Limits{}, &Done{ID: "x"}), time.Now(), 2).(error); !ok {
				t.Fatal("it went on")
			}
			if err := m.Restore(nil); err != nil || m.err() != nil {
				t.Fatalf("restore: %v, %v", err, m.err())
			}
		})
	}
}

// busy is a machine with a producer in every state.
func busy(t testing.TB) *Machine {
	m := NewMachine(nil)
	apply := func(events ...Event) {
		for _, res := range m.Apply(EncodeCommand(Limits{}, events...), time.UnixMilli(5), 1).([]Result) {
			if res.Err != nil || res.NeedsSpare {
				t.Fatalf("%+v", res)
			}
		}
	}
	parts := oneOfEach()[1].(*Register).Partitions
	for i, id := range []string{"empty", "ongoing", "preparing", "complete"} {
		pid := int64(i)
		apply(&Init{id, 60_000, -1, -1, pid})
		if i > 0 {
			apply(&Register{id, pid, 0, parts})
		}
		if i > 1 {
			apply(&End{id, pid, 0, true, true, -1, 0, false})
		}
		if i > 2 {
			apply(&Done{id, 1})
		}
	}
	return m
}

func TestCheckpoint(t *testing.T) {
	m := busy(t)
	b, err := m.Checkpoint()
	if err != nil {
		t.Fatal(err)
	}
	again := NewMachine(nil)
	if err := again.Restore(b); err != nil {
		t.Fatal(err)
	}
	for id := range m.producers { // each broker hears of a transaction at its own time
		m.producers[id].heard, again.producers[id].heard = time.Time{}, time.Time{}
	}
	if !reflect.DeepEqual(m.producers, again.producers) || m.bytes != again.bytes {
		t.Fatal("the restored state is another one")
	}
	for n := 1; n < len(b); n++ {
		if err := NewMachine(nil).Restore(b[:n]); !errors.Is(err, wire.ErrMalformed) {
			t.Fatalf("%d of %d bytes: %v", n, len(b), err)
		}
	}
	if b, err := NewMachine(nil).Checkpoint(); err != nil || len(b) > 0 {
		t.Fatalf("an empty machine has %d bytes, %v", len(b), err)
	}
}

// TestRoom: what would outgrow the limit is refused, retriably, and what exists can be ended.
func TestRoom(t *testing.T) {
	m := busy(t)
	full := Limits{StateBytesMax: m.bytes + 10}
	for _, c := range []struct {
		ev   Event
		want api.Code
	}{
		{&Init{"new", 1, -1, -1, 50}, api.CodeStorageFull},
		{&Register{"empty", 0, 0, oneOfEach()[1].(*Register).Partitions}, api.CodeStorageFull},
		{&End{"ongoing", 1, 0, true, true, -1, 0, false}, 0},
	} {
		res := m.Apply(EncodeCommand(full, c.ev), time.Now(), 1).([]Result)[0]
		if c.want == 0 && res.Err != nil || c.want != 0 && api.CodeOf(res.Err) != c.want {
			t.Errorf("%+v: %v", c.ev, res.Err)
		}
	}
}

func FuzzCommand(f *testing.F) {
	f.Add(EncodeCommand(Limits{StateBytesMax: 1}, oneOfEach()...))
	f.Fuzz(func(t *testing.T, b []byte) {
		limits, events, err := DecodeCommand(b)
		if err != nil {
			return
		}
		if _, again, err := DecodeCommand(EncodeCommand(limits, events...)); err != nil || !reflect.DeepEqual(again, events) {
			t.Fatalf("%v: %+v, then %+v", err, events, again)
		}
		m := busy(t)
		m.Apply(b, time.UnixMilli(9), 2)
		checkpoint, err := m.Checkpoint()
		if err != nil {
			t.Fatal(err)
		}
		if err := NewMachine(nil).Restore(checkpoint); err != nil {
			t.Fatalf("the state after %+v cannot be restored: %v", events, err)
		}
	})
}

func FuzzCheckpoint(f *testing.F) {
	b, err := busy(f).Checkpoint()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		m := NewMachine(nil)
		if m.Restore(b) != nil {
			return
		}
		first, _ := m.Checkpoint()
		if err := m.Restore(first); err != nil {
			t.Fatal(err)
		}
		if second, _ := m.Checkpoint(); !bytes.Equal(first, second) {
			t.Fatal("equal states give other bytes")
		}
	})
}
