package shim

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// The tests TestRaft... show what hashicorp/raft does by itself. One that fails after an upgrade of raft says that a
// workaround has become needless: README.md has the whole list.

var errDisk = errors.New("the disk has failed")

// disk is a log and a vote store that can fail.
type disk struct {
	*raft.InmemStore
	noTerm, noEntry, noWrite bool
}

func (d *disk) SetUint64(key []byte, v uint64) error {
	if d.noTerm && string(key) == termKey {
		return errDisk
	}
	return d.InmemStore.SetUint64(key, v)
}

func (d *disk) GetLog(index uint64, out *raft.Log) error {
	if d.noEntry && index == 1 {
		return errDisk
	}
	return d.InmemStore.GetLog(index, out)
}

func (d *disk) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

func (d *disk) StoreLogs(logs []*raft.Log) error {
	if d.noWrite {
		return errDisk
	}
	return d.InmemStore.StoreLogs(logs)
}

var alone = raft.Configuration{Servers: []raft.Server{{ID: "1", Address: "1"}}}

// bootstrapped is the disk of the only voter of a group, with an entry behind the configuration.
func bootstrapped(t *testing.T) *disk {
	t.Helper()
	d := &disk{InmemStore: raft.NewInmemStore()}
	if err := errors.Join(d.SetUint64([]byte(termKey), 1), d.StoreLogs([]*raft.Log{
		{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(alone)},
		{Index: 2, Term: 1, Type: raft.LogNoop},
	})); err != nil {
		t.Fatal(err)
	}
	return d
}

func config() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.NoLegacyTelemetry = "1", hclog.NewNullLogger(), true
	return c
}

func start(d *disk, votes raft.StableStore) (*raft.Raft, error) {
	_, trans := raft.NewInmemTransport("1")
	return raft.NewRaft(config(), &raft.MockFSM{}, d, votes, raft.NewInmemSnapshotStore(), trans)
}

func TestRaftPanics(t *testing.T) {
	for name, fail := range map[string]func(*disk){
		"no term":  func(d *disk) { d.noTerm = true },
		"no entry": func(d *disk) { d.noEntry = true },
	} {
		d := bootstrapped(t)
		fail(d)
		panicked := func() (p any) {
			defer func() { p = recover() }()
			_, err := start(d, d)
			t.Logf("%s: NewRaft returned %v", name, err)
			return nil
		}()
		if panicked == nil {
			t.Errorf("%s: raft does not panic any more: see README.md", name)
		}
	}
}

// With Votes, raft's goroutine ends instead, and whoever started it goes on.
func TestVotesEndTheGoroutine(t *testing.T) {
	d := bootstrapped(t)
	d.noTerm = true
	if Apart(func() { _, _ = start(d, Votes{d}) }) {
		t.Error("raft runs without having stored its term")
	}
	if err := (Votes{d}).SetUint64([]byte("another key"), 1); err != nil {
		t.Error(err)
	}
	if !Apart(func() {}) {
		t.Error("a function that returns is said to have been ended")
	}
}

// leading runs f with raft that leads. Time is virtual.
func leading(t *testing.T, f func(d *disk, r *raft.Raft)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		d := bootstrapped(t)
		r, err := start(d, d)
		if err != nil {
			t.Fatal(err)
		}
		if !<-r.LeaderCh() {
			t.Fatal("the only voter does not lead")
		}
		f(d, r)
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	})
}

func TestRaftKeepsALostConfiguration(t *testing.T) {
	leading(t, func(d *disk, r *raft.Raft) {
		if err := r.Barrier(time.Minute).Error(); err != nil {
			t.Fatal(err)
		}
		d.noWrite = true
		if err := r.AddNonvoter("2", "2", 0, time.Minute).Error(); !errors.Is(err, errDisk) {
			t.Fatalf("a configuration on a disk that fails: %v", err)
		}
		synctest.Wait() // raft answers first, and takes the configuration afterwards
		if n := len(r.GetConfiguration().Configuration().Servers); n != 2 {
			t.Errorf("raft does not go on with a configuration that it could not store: see README.md (%d servers)", n)
		}
	})
}

func TestRaftRefusesForAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := bootstrapped(t)
		_, trans := raft.NewInmemTransport("1")
		r, err := raft.NewRaft(config(), &raft.MockFSM{}, d, d, raft.NewInmemSnapshotStore(), trans)
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		d.noWrite = true
		_, leader := raft.NewInmemTransport("2")
		leader.Connect("1", trans)
		req := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3, Addr: []byte("2")}, Term: 1,
			PrevLogEntry: 2, PrevLogTerm: 1,
			Entries: []*raft.Log{{Index: 3, Term: 1}}}
		var resp raft.AppendEntriesResponse
		if err := leader.AppendEntries("1", "1", req, &resp); err != nil || resp.Success || resp.NoRetryBackoff {
			t.Errorf("raft does not just say no any more when it cannot write: see README.md (%+v, %v)", resp, err)
		}
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	})
}

func TestRaftRefusesAnInterruptedBootstrap(t *testing.T) {
	d := &disk{InmemStore: raft.NewInmemStore(), noWrite: true}
	_, trans := raft.NewInmemTransport("1")
	bootstrap := func() error {
		return raft.BootstrapCluster(config(), d, d, raft.NewInmemSnapshotStore(), trans, alone)
	}
	if err := bootstrap(); err == nil {
		t.Fatal("bootstrapped without a disk")
	}
	d.noWrite = false
	if err := bootstrap(); !errors.Is(err, raft.ErrCantBootstrap) {
		t.Errorf("raft completes an interrupted bootstrap by itself: see README.md (%v)", err)
	}
	if stored, err := CompleteBootstrap(d, d, alone); !stored || err != nil {
		t.Errorf("the bootstrap is not complete: %v, %v", stored, err)
	}
	if stored, err := CompleteBootstrap(d, d, alone); stored || err != nil {
		t.Errorf("completed again: %v, %v", stored, err)
	}
}

func TestRaftRemainsACandidateAfterLosing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		_, trans := raft.NewInmemTransport("1")
		voters := []raft.Server{{ID: "1", Address: "1"}, {ID: "2", Address: "2"}, {ID: "3", Address: "3"}}
		must(raft.BootstrapCluster(config(), store, store, snapshots, trans, raft.Configuration{Servers: voters}))
		r, err := raft.NewRaft(config(), &raft.MockFSM{}, store, store, snapshots, trans)
		must(err)
		defer func() { must(r.Shutdown().Error()) }()
		_, winner := raft.NewInmemTransport("2")
		winner.Connect("1", trans)
		header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("2"), Addr: []byte("2")}

		must(winner.TimeoutNow("1", "1", &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{}))
		synctest.Wait()
		if leader, _ := r.LeaderWithID(); leader != "" || r.State() != raft.Candidate {
			t.Fatalf("before anybody has won, raft is a %s with the leader %q", r.State(), leader)
		}

		term := r.CurrentTerm()
		req := &raft.AppendEntriesRequest{RPCHeader: header, Term: term, PrevLogEntry: 1, PrevLogTerm: 1,
			Entries: []*raft.Log{{Index: 2, Term: term, Type: raft.LogNoop}}, LeaderCommitIndex: 2}
		var resp raft.AppendEntriesResponse
		must(winner.AppendEntries("1", "1", req, &resp))
		if !resp.Success || r.CommitIndex() != 2 {
			t.Fatalf("the winner's entry is not committed: %+v, commit index %d", resp, r.CommitIndex())
		}
		if got := r.State(); got != raft.Candidate {
			t.Errorf("raft becomes a %s by itself: see README.md", got)
		}
		if leader, _ := r.LeaderWithID(); leader != "2" {
			t.Errorf("after another has won, the leader is %q", leader)
		}
	})
}
