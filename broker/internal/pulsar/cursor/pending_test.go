package cursor

import (
	"fmt"
	"testing"
	"time"
)

// Later releases must read these commands. The first has a Prepare of transaction 2 of producer 7 for the offsets 4 and
// 5 of cursor "a", with the owner 9. The second commits it.
const (
	prepareExample = "\xb1\x01\x08\x01a\x01\x04\x02\x05\x07\x02\x00\x09\x06"
	resolveExample = "\xb1\x01\x09\x00\x00\x03\x07\x02\x01"
)

// prepared returns a machine that has gone through a checkpoint with pending acknowledgements.
func prepared(t *testing.T) *Machine {
	m, restored := NewMachine(), NewMachine()
	m.Apply(example, time.Time{}, 1)
	m.Apply([]byte(prepareExample), time.Time{}, 2)
	checkpoint, _ := m.Checkpoint()
	if err := restored.Restore(checkpoint); err != nil {
		t.Fatal(err)
	}
	return restored
}

func describePending(m *Machine) string {
	held, _ := m.Held()
	owned, all := m.PendingSize(9)
	return fmt.Sprint(m.Cursors()["a"].Acked, held, owned, all)
}

func TestPendingAcknowledgements(t *testing.T) {
	own := Transaction{7, 2}
	restore := func(commit bool) []byte {
		return prepared(t).EndTransactions(func(producer int64, number uint64) bool {
			return commit && own == Transaction{producer, number}
		})
	}
	for name, c := range map[string]struct {
		command []byte
		want    string
	}{
		"another transaction": {Encode(ResolveEvent(Transaction{7, 1}, true)), "[{0 4} {7 9}] 4 9 9"},
		"commit":              {[]byte(resolveExample), "[{0 6} {7 9}] 6 0 0"},
		"abort":               {Encode(ResolveEvent(own, false)), "[{0 4} {7 9}] 4 0 0"},
		"seek":                {Encode(Event{Kind: Put, Name: "a"}, ResolveEvent(own, true)), "[] 0 0 0"},
		"committed restore":   {restore(true), "[{0 6} {7 9}] 6 0 0"},
		"aborted restore":     {restore(false), "[{0 4} {7 9}] 4 0 0"},
		"malformed":           {Encode(Event{Kind: Resolve}, ResolveEvent(own, true)), "[{0 4} {7 9}] 4 9 9"},
	} {
		m := prepared(t)
		m.Apply(c.command, time.Time{}, 3)
		if got := describePending(m); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestCommitsAreFound(t *testing.T) {
	var found []Transaction
	abort := string(Encode(ResolveEvent(Transaction{8, 1}, false)))
	for _, command := range []string{prepareExample, resolveExample, abort} {
		NewMachine().EachCommit([]byte(command), func(p int64, n uint64) { found = append(found, Transaction{p, n}) })
	}
	if fmt.Sprint(found) != "[{7 2}]" {
		t.Errorf("found %v", found)
	}
}
