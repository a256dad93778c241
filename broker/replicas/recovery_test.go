package replicas

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
)

func TestLastCopyIsNotDeleted(t *testing.T) {
	for name, tt := range map[string]struct {
		down, damaged bool
		recovery      *metadata.Recovery
		voter         *metadata.Broker
		forced        *metadata.Forced
		kept          bool
	}{
		"the voter is alive":         {},
		"the voter is down":          {down: true, kept: true},
		"the voter has a new disk":   {voter: &metadata.Broker{ID: 2, Incarnation: "new"}, kept: true},
		"during a recovery":          {recovery: &metadata.Recovery{Phase: metadata.RecoveryStarted}, kept: true},
		"intact, after a recovery":   {forced: &metadata.Forced{Generation: 1}},
		"corrupt before a recovery":  {damaged: true, forced: &metadata.Forced{Generation: 1}, kept: true},
		"corrupt since the recovery": {damaged: true, forced: &metadata.Forced{}},
	} {
		m, fs, d := removalFixture(t)
		close(fs.result)
		m.cfg.Alive = func(api.BrokerID) bool { return !tt.down }
		d.damaged = tt.damaged
		s := onTheMove()
		p := s.Topics["orders"].Partitions[0]
		p.Replicas, p.Settled, p.Forced, s.Recovery = p.Voters, p.Revision, tt.forced, tt.recovery
		if tt.voter != nil {
			s.Brokers[2] = tt.voter
		}
		m.clean(s, []replicaDir{d}, nil)
		m.removals.wg.Wait()
		if _, err := os.Stat(filepath.Join(m.dir, d.name)); (err == nil) != tt.kept {
			t.Errorf("%s: the directory: %v", name, err)
		}
	}
}

func TestHoldingsNameCorruptCopiesAndContinueAnEarlierCall(t *testing.T) {
	m, _, d := removalFixture(t)
	if err := os.Mkdir(filepath.Join(m.dir, "orders-1.8-1.damaged-5"), 0o750); err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := m.Holdings(ended); !errors.Is(err, context.Canceled) {
		t.Errorf("after the end of the context: %v", err)
	}
	m.tails.byDir.Store(d.name, partition.Tail{LastIndex: 9})
	got, err := m.Holdings(t.Context())
	if err != nil || len(got) != 2 || got[0].LastIndex != 9 || got[0].Corrupt || !got[1].Corrupt {
		t.Errorf("%+v, %v", got, err)
	}
	m.passed = 1
	if got, err := m.Holdings(t.Context()); err != nil || got[0].LastIndex != 0 {
		t.Errorf("with current metadata: %+v, %v", got, err)
	}
}
