// Package machinetest plays the traces of package tracetest on a service.Machine.
//
// After the answer to an event, a trace shows the parts of the state that the event added (+), changed (=) or removed
// (-). At every step, a replica that is restored from a checkpoint must agree with one that never restarts.
package machinetest

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/tracetest"
)

// Subject describes a kind of machine.
type Subject[M service.Machine] struct {
	// New returns a machine with an empty state.
	New func() M
	// Describe returns one line for each part of the state, by the part's name. A line may be empty.
	Describe func(M) map[string]string
	// Derived returns the indexes and counters that a checkpoint does not store, in a form for reflect.DeepEqual.
	Derived func(M) any
}

// Story is one run of a machine, from an empty state.
type Story[M service.Machine] struct {
	// Machine is the replica that never restarts.
	Machine M

	t       *testing.T
	subject Subject[M]
	shown   map[string]string
}

// Play plays the traces in testdata. begin returns the function that plays one event of a story and answers it.
func Play[M service.Machine](t *testing.T, subject Subject[M], begin func(*Story[M]) func(*Event) []string) {
	t.Helper()
	tracetest.Play(t, func(t *testing.T) func(string) []string {
		s := &Story[M]{Machine: subject.New(), t: t, subject: subject}
		play := begin(s)
		return func(line string) []string {
			e := newEvent(t, line)
			answer := play(e)
			e.checkUsed()
			s.compare(s.restored(), "a restore after "+line)
			return append(answer, s.changes()...)
		}
	})
}

// Apply applies a command to the Machine and returns the result. A restored replica must apply it in the same way.
func (s *Story[M]) Apply(command []byte) any {
	other := s.restored()
	want := s.Machine.Apply(command, time.Time{}, 0)
	got := other.Apply(command, time.Time{}, 0)
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Fatalf("after a restore, command %x returns %v, want %v", command, got, want)
	}
	s.compare(other, fmt.Sprintf("a restore before command %x", command))
	return want
}

func (s *Story[M]) checkpoint(m M) []byte {
	checkpoint, err := m.Checkpoint()
	if err != nil {
		s.t.Fatal(err)
	}
	return checkpoint
}

func (s *Story[M]) restored() M {
	m := s.subject.New()
	if err := m.Restore(s.checkpoint(s.Machine)); err != nil {
		s.t.Fatal(err)
	}
	return m
}

func (s *Story[M]) compare(other M, cause string) {
	if got, want := s.subject.Describe(other), s.subject.Describe(s.Machine); !maps.Equal(got, want) {
		s.t.Fatalf("%s gives the state\n%q, want\n%q", cause, got, want)
	}
	if got, want := s.subject.Derived(other), s.subject.Derived(s.Machine); !reflect.DeepEqual(got, want) {
		s.t.Fatalf("%s gives the derived state\n%+v, want\n%+v", cause, got, want)
	}
	if got, want := s.checkpoint(other), s.checkpoint(s.Machine); !bytes.Equal(got, want) {
		s.t.Fatalf("%s gives the checkpoint\n%x, want\n%x", cause, got, want)
	}
}

// changes describes how the state differs from that of the previous call.
func (s *Story[M]) changes() (lines []string) {
	before := s.shown
	s.shown = s.subject.Describe(s.Machine)
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, kept := s.shown[name]; !kept {
			lines = append(lines, "- "+name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.shown)) {
		text := name
		if s.shown[name] != "" {
			text += ": " + s.shown[name]
		}
		if old, existed := before[name]; !existed {
			lines = append(lines, "+ "+text)
		} else if old != s.shown[name] {
			lines = append(lines, "= "+text)
		}
	}
	return lines
}
