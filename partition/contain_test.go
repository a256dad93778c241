package partition

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/raftlog"
)

var errInjectedPanic = errors.New("injected panic")

type panickingMachine struct{ Machine }

func (panickingMachine) Apply([]byte, time.Time, raftlog.Index) any { panic(errInjectedPanic) }
func (panickingMachine) Checkpoint() ([]byte, error)                { return nil, nil }

// A half-applied entry must reach neither a checkpoint nor a comparison with other replicas.
func TestPanicInApplyFailsTheReplica(t *testing.T) {
	var failure error
	f := &fsm{
		state: &state{host: panickingMachine{}}, log: boundaries{{Index: 3, Term: 1}}, checkpointBytes: 1,
		save:    func(raftlog.Checkpoint) { t.Error("a checkpoint was saved") },
		applied: func(applySummary) { t.Error("it went on") }, failed: func(err error) { failure = err },
		contain: func(_ Task, f func()) (err error) {
			defer func() { err, _ = recover().(error) }()
			f()
			return nil
		},
	}
	out := f.ApplyBatch([]*raft.Log{entry(2, stamped(0)), entry(3, []byte{machineCommandMin}), entry(4, stamped(1))})
	if last, _ := out[2].(error); !errors.Is(failure, errInjectedPanic) || !errors.Is(last, errInjectedPanic) {
		t.Errorf("the failure is %v, and the answers are %v", failure, out)
	}
	if err := f.saveIdleBoundaries(4); err != nil {
		t.Error(err)
	}
	if _, ok := f.state.sum(); ok {
		t.Error("the state has a digest")
	}
}
