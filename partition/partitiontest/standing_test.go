package partitiontest_test

import (
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/partitiontest"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// TestFollowersReplaceALeaderThatIsHeard has a leader whose claims go on while its disk hangs.
func TestFollowersReplaceALeaderThatIsHeard(t *testing.T) {
	for name, tell := range map[string]func(*transport.Transport, raft.ServerAddress){
		"it commits nothing": func(tr *transport.Transport, _ raft.ServerAddress) { tr.DeposeStalledLeaders(true) },
		"its broker is sick": func(tr *transport.Transport, leader raft.ServerAddress) {
			tr.SetStandings(map[raft.ServerAddress]transport.Standing{leader: transport.Hung})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := partitiontest.New(t, partitiontest.Options{})
			l := newLog(t, c, 1)
			l.must(3)
			c.WaitReplicated(1)
			sick, held := c.Leader(1), make(chan struct{})
			release := sync.OnceFunc(func() { close(held) })
			defer release()
			sick.Disk.Add(vfs.Rule{Op: vfs.OpSync, Until: held})
			_ = l.try(sick, 2*time.Second) // the followers commit it, unless the machine is very busy
			time.Sleep(time.Second)        // transport.Config.LeaderLag
			if l.try(sick, 200*time.Millisecond) == nil {
				t.Fatal("a leader whose disk lags beyond the limit has acknowledged a record")
			}
			for _, b := range c.Brokers {
				tell(b.Transport, sick.Addr)
			}
			l.must(3, c.Others(sick)...)
			release()
			l.verify()
		})
	}
}
