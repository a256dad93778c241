package partition

import (
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// trimAll deletes all records, and waits until the segments that had them are gone from these replicas.
func (c *cluster) trimAll(on ...*node) {
	c.t.Helper()
	start, err := c.leader().rep.DeleteRecords(c.t.Context(), -1)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, n := range on {
		c.eventually("the old segments are gone", func() bool {
			n.rep.keeper.work.wakeUp()
			segments := n.rep.log.Segments()
			return len(segments) == 0 || segments[0].BaseOffset == start
		})
	}
}

// failingMachine cannot be restored while fail is set.
type failingMachine struct {
	wordMachine
	fail *atomic.Bool
}

func (m *failingMachine) Restore(b []byte) error {
	if m.fail.Load() {
		return errors.New("the broker ends here")
	}
	return m.wordMachine.Restore(b)
}

// A follower ends when it has installed a snapshot, before it has answered. The leader sends the same snapshot again.
func TestInstalledSnapshotComesAgain(t *testing.T) {
	var fail atomic.Bool
	c := newCluster(t, 3, func(cfg *Config) { cfg.Machine = &failingMachine{fail: &fail} })
	c.fill(3, 100)
	c.waitReplicated()
	f := c.followers()[0]
	f.crash(nil)
	c.fill(3, 100)
	c.trimAll(c.running()...)
	fail.Store(true)
	f.start()
	c.eventually("the snapshot is installed", func() bool { return f.count(EventFailed) > 0 })
	f.crash(nil)
	fail.Store(false)
	f.start()
	c.fill(3, 100)
	c.ensureSame()
}

// A leader finds that a replica needs a snapshot by failing to read an entry. That is no fault.
func TestSendingASnapshotWarnsOfNothing(t *testing.T) {
	for name, fallBehind := range map[string]func(*cluster){
		"a new replica": func(c *cluster) {
			c.trimAll(c.running()...)
			added := c.addNode(1)
			added.start()
			c.reconcile([]raft.Server{c.nodes[0].server, c.nodes[1].server, c.nodes[2].server, added.server})
		},
		"a replica that was away": func(c *cluster) {
			away := c.followers()[0]
			away.stop()
			c.fill(3, 100)
			c.trimAll(c.running()...)
			away.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			logger := hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: io.Discard,
				Exclude: func(level hclog.Level, msg string, args ...any) bool {
					if level >= hclog.Warn && slices.Contains(args, any(raft.ErrLogNotFound)) {
						t.Errorf("logged: %s %v", msg, args)
					}
					return true
				}})
			c := newCluster(t, 3, func(cfg *Config) { cfg.Logger = logger })
			c.fill(3, 100)
			c.waitReplicated()
			fallBehind(c)
			c.fill(1, 100)
			c.ensureSame()
		})
	}
}

// A leader that has lost a follower's answers sends the entries again. The follower may have trimmed them meanwhile,
// and further than the leader: replicas end their segments at different places.
func TestTrimmedEntriesComeAgain(t *testing.T) {
	c := newCluster(t, 3)
	c.fill(3, 100)
	c.waitReplicated()
	l, f := c.leader(), c.followers()[0]
	last, term := l.rep.log.End()
	entries := func(from, to uint64) (list []*raft.Log) {
		for i := from; i <= to; i++ {
			list = append(list, new(raft.Log))
			if err := l.rep.log.GetLog(i, list[len(list)-1]); err != nil {
				t.Fatal(err)
			}
		}
		return list
	}
	l.disk.Add(vfs.Rule{Op: vfs.OpCreate, Err: raftlog.ErrNoSpace}) // the leader trims nothing
	c.trimAll(f)
	c.waitReplicated()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(l.server.ID),
		Addr: []byte(l.server.Address)}
	for _, to := range []uint64{last - 2, last - 1, last, last + 1} {
		req := &raft.AppendEntriesRequest{RPCHeader: header, Term: term, PrevLogEntry: last - 2,
			PrevLogTerm: term, Entries: entries(last-1, to)}
		var resp raft.AppendEntriesResponse
		if err := l.rep.group.AppendEntries(f.server.ID, f.server.Address, req, &resp); err != nil || !resp.Success {
			t.Errorf("entries %d to %d: %+v, %v", last-1, to, resp, err)
		}
	}
	if !f.rep.log.Holds(last-1, term) {
		t.Error("a snapshot of a trimmed entry would be refused")
	}
	l.disk.Clear()
	c.fill(1, 100)
	c.ensureSame()
}

// raft knows the term of the checkpoint that it has started with, and does not ask the log for it. So it does not
// notice that the next entry is trimmed, if that is the one after which the log begins.
func TestLogBeginsOneEntryBehindTheFollower(t *testing.T) {
	c := newCluster(t, 3)
	c.fill(3, 100)
	c.waitReplicated()
	first, second, behind := c.leader(), c.followers()[0], c.followers()[1]
	behind.stop()
	second.stop()
	second.start()
	c.fill(1, 100)
	c.waitReplicated()
	second.rep.roll()
	if err := first.rep.TransferLeadership(t.Context(), &second.server); err != nil {
		t.Fatal(err)
	}
	c.leader(second)
	c.trimAll(second)
	behind.start()
	c.fill(1, 100)
	c.ensureSame()
}
