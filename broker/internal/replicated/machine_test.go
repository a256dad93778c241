package replicated

import (
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/wire"
)

// sum adds up decimal numbers. The command "newer" is of a later release.
var sum = &Definition[int, int]{
	Name: "the sum",
	New:  func() *int { return new(0) },
	Parse: func(command []byte) (int, error) {
		if string(command) == "newer" {
			return 0, wire.ErrNewerFormat
		}
		return strconv.Atoi(string(command))
	},
	Step: func(total *int, n int) any {
		*total += n
		return *total
	},
	Encode: func(total *int) []byte { return []byte(strconv.Itoa(*total)) },
	Decode: func(checkpoint []byte) (*int, error) {
		total, err := strconv.Atoi(string(checkpoint))
		return &total, err
	},
}

func apply(m *Machine[int, int], command string) any { return m.Apply([]byte(command), time.Time{}, 0) }

func TestUnreadableInputChangesNothing(t *testing.T) {
	var changes []int
	m := New(sum, func(total *int) { changes = append(changes, *total) })
	apply(m, "2")
	if err, _ := apply(m, "two").(error); !errors.Is(err, strconv.ErrSyntax) {
		t.Errorf("a malformed command returned %v", err)
	}
	if err := m.Restore([]byte("two")); !errors.Is(err, strconv.ErrSyntax) {
		t.Errorf("a malformed checkpoint returned %v", err)
	}
	if got := apply(m, "3"); got != 5 {
		t.Errorf("the next command returned %v", got)
	}
	if err := errors.Join(m.Rewrite(func(total *int) { *total = 9 }), m.Restore(nil)); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(changes, []int{2, 5, 9, 0}) {
		t.Errorf("the machine reported the changes %v", changes)
	}
}

func TestACommandOfALaterReleaseStopsTheMachine(t *testing.T) {
	m := New(sum, nil)
	apply(m, "2")
	good, _ := m.Checkpoint()
	first, _ := apply(m, "newer").(error)
	next, _ := apply(m, "3").(error)
	_, checkpoint := m.Checkpoint()
	for name, err := range map[string]error{
		"the command": first, "the next command": next, "Checkpoint": checkpoint, "Err": m.Err(),
		"Read":    m.Read(func(*int) error { return errors.New("called") }),
		"Rewrite": m.Rewrite(func(total *int) { *total = 9 }),
	} {
		if !errors.Is(err, wire.ErrNewerFormat) {
			t.Errorf("%s returned %v", name, err)
		}
	}
	var total int
	m.Peek(func(s *int) { total = *s })
	if total != 2 {
		t.Errorf("the stopped machine has the state %d", total)
	}
	if err := m.Restore(good); err != nil {
		t.Fatal(err)
	}
	if got := apply(m, "3"); got != 5 {
		t.Errorf("after a restore, a command returned %v", got)
	}
}
