package partition

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// soleVoter runs raft as a replica does, over a log that only this one votes on; the guard does not know it yet.
func soleVoter(t *testing.T, log *raftlog.Log) (*raft.Raft, *logGuard) {
	t.Helper()
	cfg, err := Config{Dir: "/log", Name: "orders/0", LocalID: "1", LocalAddr: "1", Transport: &transport.Transport{},
		Stable: raft.NewInmemStore()}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	_, trans := raft.NewInmemTransport("1")
	guard := &logGuard{Log: log, readBacklog: func(read func()) { read() }}
	r, err := raft.NewRaft(raftConfig(cfg, cfg.Logger), &raft.MockFSM{}, guard, cfg.Stable, log.Snapshots(), trans)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "1", Address: "1"}}}).Error(); err != nil {
		t.Fatal(err)
	}
	return r, guard
}

// What a leader has applied and does not have in memory any more, it reads for followers that lack it, without the data
// of what is large; a replica that does not lead reads it whole.
func TestLeaderReadsHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, err := raftlog.Open(raftlog.Options{FS: vfs.NewMem(), Dir: "/log", TailCacheBytes: 150 << 10})
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		r, guard := soleVoter(t, log)
		defer func() { _ = r.Shutdown().Error() }()
		if !<-r.LeaderCh() {
			t.Fatal("the only voter does not lead")
		}
		data := bytes.Repeat([]byte("x"), 60<<10)
		for range 10 {
			if err := r.Apply(data, 0).Error(); err != nil {
				t.Fatal(err)
			}
		}
		held := func() (bytes int) {
			for i := uint64(1); i <= r.LastIndex(); i++ {
				var e raft.Log
				if err := guard.GetLog(i, &e); err != nil || e.Index != i {
					t.Errorf("entry %d: %d, %v", i, e.Index, err)
				}
				bytes += len(e.Data)
			}
			return bytes
		}
		if n := held(); n < 10*len(data) {
			t.Errorf("before raft is known %d bytes were read, of %d", n, 10*len(data))
		}
		guard.Started(r)
		if n := held(); n > 150<<10 {
			t.Errorf("%d bytes were read for a follower at once", n)
		}
	})
}

// A leader with nothing to do leaves the disk alone.
func TestIdleLeaderReadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewFaulty(vfs.NewMem())
		log, err := raftlog.Open(raftlog.Options{FS: disk, Dir: "/log", TailCacheBytes: -1})
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		r, _ := soleVoter(t, log)
		defer func() { _ = r.Shutdown().Error() }()
		if !<-r.LeaderCh() {
			t.Fatal("the only voter does not lead")
		}
		if err := r.Barrier(0).Error(); err != nil {
			t.Fatal(err)
		}
		disk.Add(vfs.Rule{Op: vfs.OpRead, Err: errors.New("it was read")})
		time.Sleep(time.Minute)
		if n := disk.Hits(); n > 0 {
			t.Errorf("%d reads in a minute", n)
		}
	})
}

func TestMissingEntryFailsOnlyTheReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		log, err := raftlog.Open(raftlog.Options{FS: vfs.NewMem(), Dir: "/log"})
		check(err)
		defer log.Close()
		check(log.StoreLogs([]*raft.Log{{Index: 1, Term: 1, Type: raft.LogNoop}, {Index: 2, Term: 1, Type: raft.LogNoop}}))
		cfg, err := Config{Dir: "/log", Name: "orders/0", LocalID: "1", LocalAddr: "1", Transport: &transport.Transport{},
			Stable: raft.NewInmemStore()}.withDefaults()
		check(err)
		_, follower := raft.NewInmemTransport("1")
		_, leader := raft.NewInmemTransport("2")
		leader.Connect("1", follower)
		guard := &logGuard{Log: log}
		r, err := raft.NewRaft(raftConfig(cfg, cfg.Logger), &raft.MockFSM{}, guard, cfg.Stable, log.Snapshots(), follower)
		check(err)
		defer func() { _ = r.Shutdown().Error() }()
		guard.Started(r)

		check(log.DeleteRange(2, 2)) // raft does not learn of it, as after a snapshot that it has not restored
		commit := raft.AppendEntriesRequest{Term: 1, LeaderCommitIndex: 2,
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("2"), Addr: []byte("2")}}
		var answer raft.AppendEntriesResponse
		check(leader.AppendEntries("1", "1", &commit, &answer))
		if answer.Success {
			t.Error("the follower reports success")
		}
		if !errors.Is(log.Err(), raftlog.ErrOutOfStep) {
			t.Errorf("the log has failed with %v", log.Err())
		}
	})
}
