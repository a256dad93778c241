package queue

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/proto/record"
)

const shapeSize = 30_000

// opening opens messages from an offset on. With keyed, each has a key of its own.
func opening(from record.Offset, keyed bool) *Take {
	ev := &Take{Next: from, UpTo: from + shapeSize}
	for o := from; o < ev.UpTo; o++ {
		ev.Give = append(ev.Give, Give{Offset: o, LockMs: 1000})
		if keyed {
			ev.Facts = append(ev.Facts, facts{key: key(2*o + 1)})
		}
	}
	return ev
}

func accepting(n record.Offset) *Settle {
	ev := &Settle{}
	for o := range n {
		ev.Items = append(ev.Items, Item{Offset: o, Turn: 1, Verb: Accept})
	}
	return ev
}

// remembering adds IDs whose times count up from a number.
func remembering(from, forget int64) *Take {
	ev := &Take{Next: record.Offset(from), UpTo: record.Offset(from + shapeSize), Forget: forget}
	for at := from; at < from+shapeSize; at++ {
		id := Seen{At: at}
		binary.BigEndian.PutUint64(id.ID[:], uint64(at+1))
		ev.Seen = append(ev.Seen, id)
	}
	return ev
}

func TestWorstShapes(t *testing.T) {
	var sliding []Event
	for i := range int64(8) {
		sliding = append(sliding, remembering(i*shapeSize, i*shapeSize))
	}
	for name, events := range map[string][]Event{
		"open messages":            {opening(0, false)},
		"a key for each":           {opening(0, true)},
		"just before they shrink":  {opening(0, true), accepting(shapeSize * 7 / 10)},
		"most messages are gone":   {opening(0, true), accepting(shapeSize * 9 / 10)},
		"IDs":                      {remembering(0, 0)},
		"a sliding window of IDs":  sliding,
		"most IDs have expired":    {remembering(0, shapeSize*9/10)},
		"a copy of a subscription": {opening(0, true), remembering(shapeSize, 0), &Copy{Group: "copy"}},
	} {
		t.Run(name, func(t *testing.T) {
			pooltest.CheckCharge(t, func() (any, int64) {
				memory, m := NewMemoryPool(1<<30, hclog.NewNullLogger()), NewMachine(nil)
				m.account = memory.Open("jobs")
				for _, ev := range events {
					if err, failed := m.Apply(encoded(ev), time.Now(), 1).(error); failed {
						t.Fatal(err)
					}
				}
				used, _ := memory.Usage()
				return m, used
			})
		})
	}
}

func TestChargeFollowsTheState(t *testing.T) {
	memory, m := NewMemoryPool(1, hclog.NewNullLogger()), NewMachine(nil)
	m.account = memory.Open("jobs")
	expect := func(what string, least, most int64) {
		t.Helper()
		if used, _ := memory.Usage(); used < least || used > most {
			t.Fatalf("%s: %d bytes are charged, want %d to %d", what, used, least, most)
		}
	}
	m.Apply(encoded(opening(0, true)), time.Now(), 1)
	expect("far beyond the limit", shapeSize*200, shapeSize*300)
	checkpoint, err := m.Checkpoint()
	if err != nil {
		t.Fatal(err)
	}
	m.Apply(encoded(accepting(shapeSize)), time.Now(), 2)
	expect("all is settled", groupCharge, groupCharge)
	if err := m.Restore(checkpoint); err != nil {
		t.Fatal(err)
	}
	expect("restored", shapeSize*200, shapeSize*300)
	m.account.Close()
	m.Apply(encoded(opening(shapeSize, true)), time.Now(), 3)
	expect("closed", 0, 0)
}
