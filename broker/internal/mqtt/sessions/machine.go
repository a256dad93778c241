package sessions

import (
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/mirroring"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/replicated"
	"github.com/flotilla-log/flotilla/broker/wake"
)

var definition = &replicated.Definition[state.State, *state.Batch]{
	Name: "the MQTT coordinator",
	New:  state.New,
	Parse: func(command []byte) (*state.Batch, error) {
		b := &state.Batch{}
		return b, state.Decode(command, b)
	},
	Step: func(s *state.State, b *state.Batch) any {
		if outcomes, ok := s.Apply(b); ok {
			return outcomes
		}
		return errLeaseEnded
	},
	Encode: func(s *state.State) []byte { return state.Encode(s) },
	Decode: func(checkpoint []byte) (*state.State, error) {
		s := state.New()
		return s, state.Decode(checkpoint, s)
	},
}

// machine is the replicated state machine of MQTT. Its Apply returns an outcome for each command, or an error.
type machine struct {
	*replicated.Machine[state.State, *state.Batch]
	applied wake.Notifier
	journal mirroring.Journal
}

func newMachine() *machine {
	m := &machine{}
	m.Machine = replicated.New(definition, func(s *state.State) {
		m.journal.Record(s.Touched())
		m.applied.Notify()
	})
	return m
}

// read calls f, which must not block. If the machine has stopped, read returns the reason instead. The coordinator's
// own loops ignore that error, because they then have nothing to do.
func (m *machine) read(f func(*state.State)) error {
	return m.Read(func(s *state.State) error {
		f(s)
		return nil
	})
}
