package queue

import (
	"fmt"
	"testing"
	"time"

	pulsar "github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
)

type cursors struct{ *pulsar.Machine }

func (cursors) Leading(bool) {}

// A restore commits transaction 3 of producer 7, in whichever of the two machines has it.
func TestRestoreEndsTheTransactionsOfBothMachines(t *testing.T) {
	for _, in := range []struct{ queue, companion bool }{{true, false}, {false, true}, {true, true}} {
		c := cursors{pulsar.NewMachine()}
		j := &joined{NewMachine(nil), c}
		apply := func(command []byte) {
			if err, failed := j.Apply(command, time.UnixMilli(100), 1).(error); failed {
				t.Fatal(err)
			}
		}
		apply(encoded(&Take{UpTo: 1, Give: []Give{{0, pinHeld}}}))
		apply(pulsar.Encode(pulsar.Event{Kind: pulsar.Put, Name: "s"}))
		if in.queue {
			apply(encoded(&Prepare{Transaction{7, 3}, []Item{{Offset: 0, Turn: 1}}}))
		}
		if in.companion {
			apply(pulsar.Encode(pulsar.PrepareEvent("s", pulsar.Transaction{Producer: 7, Number: 3},
				pulsar.Pending{Acked: pulsar.Before(1)})))
		}
		committed := func(producer int64, number uint64) bool { return producer == 7 && number == 3 }
		apply(j.EndTransactions(committed))
		got := fmt.Sprint(len(j.groups[""].open) == 0, c.Cursors()["s"].First() == 1, j.EndTransactions(committed))
		if want := fmt.Sprint(in.queue, in.companion, []byte{}); got != want {
			t.Errorf("%+v: got %s, want %s", in, got, want)
		}
	}
}
