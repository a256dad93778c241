package partitiontest_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/partitiontest"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog"
)

type statelessMachine struct{}

func (statelessMachine) Apply([]byte, time.Time, raftlog.Index) any { return nil }
func (statelessMachine) Checkpoint() ([]byte, error)                { return nil, nil }
func (statelessMachine) Restore([]byte) error                       { return nil }

func TestPayloadsStayOffThePriorityConnection(t *testing.T) {
	for _, payloads := range []bool{false, true} {
		var asked atomic.Bool // the transport asks only for groups with priority
		c := partitiontest.New(t, partitiontest.Options{
			Configure: func(_ *partitiontest.Broker, cfg *partition.Config) {
				cfg.Machine, cfg.OnlyMachine, cfg.CarriesPayloads = statelessMachine{}, true, payloads
			},
			ConfigureTransport: func(cfg *transport.Config) {
				cfg.MayPrioritize = func() bool {
					asked.Store(true)
					return true
				}
			},
		})
		c.Leader(1) // it has replicated its first entry
		if asked.Load() == payloads {
			t.Errorf("with payloads %t, the use of the priority connection is %t", payloads, asked.Load())
		}
	}
}
