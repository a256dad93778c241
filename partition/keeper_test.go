package partition

import (
	"syscall"
	"testing"

	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// TestCheckpointIsTriedAgain: in an idle partition no later checkpoint comes, with which the segment could go.
func TestCheckpointIsTriedAgain(t *testing.T) {
	for _, cause := range []error{raftlog.ErrNoSpace, syscall.EMFILE} {
		c := newCluster(t, 1)
		c.fill(10, 300)
		n := c.leader()
		r := n.rep
		r.keeper.work.close() // the test runs the keeper
		if _, err := r.DeleteRecords(testContext(t), -1); err != nil {
			t.Fatal(err)
		}
		n.disk.Add(vfs.Rule{Op: vfs.OpCreate, Glob: "*.ckpt*", Err: cause})
		r.keeper.run()
		if n.disk.Hits() == 0 || r.log.FirstOffset() != 0 {
			t.Fatalf("%v: %d faults, and the files begin at %d", cause, n.disk.Hits(), r.log.FirstOffset())
		}
		n.disk.Clear()
		r.keeper.run()
		if first := r.log.FirstOffset(); first != 10 {
			t.Errorf("%v is over, and the files begin at %d", cause, first)
		}
	}
}
