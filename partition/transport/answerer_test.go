package transport

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
)

// sharedDisk is the Flush of several groups. A sync waits until open is closed.
type sharedDisk struct {
	open               chan struct{}
	err                error
	prepared, flushing atomic.Int64
}

func newSharedDisk() *sharedDisk { return &sharedDisk{open: make(chan struct{})} }

// options are those of a group on the disk. With shared false, it needs a sync of its own.
func (d *sharedDisk) options(shared bool) GroupOptions {
	return GroupOptions{
		PrepareFlush: func(uint64) bool { d.prepared.Add(1); return shared },
		Flush: func(uint64) error {
			d.flushing.Add(1)
			<-d.open
			return d.err
		},
	}
}

func quickDisk() *sharedDisk {
	d := newSharedDisk()
	close(d.open)
	return d
}

// brokers are a leader's transport and a follower's.
type brokers struct {
	*fleet
	leader, follower *Transport
}

func twoBrokers(t *testing.T) brokers {
	f := newFleet(t)
	return brokers{f, f.start("1"), f.start("2")}
}

func (b brokers) groups(id GroupID, leader, follower GroupOptions) (_, _ *Group) {
	return b.group(b.leader, id, leader), b.group(b.follower, id, follower)
}

// appendAsync sends one command, and returns where the outcome arrives.
func appendAsync(leader *Group) <-chan error {
	done := make(chan error, 1)
	go func() {
		var resp raft.AppendEntriesResponse
		err := leader.AppendEntries("2", "2", entry(4, 100), &resp)
		if err == nil && !resp.Success {
			err = errors.New("refused")
		}
		done <- err
	}()
	return done
}

func accept(rpc raft.RPC) { respond(rpc, success, nil) }

func mustSucceed(t *testing.T, what string, done <-chan error) {
	t.Helper()
	within(t, what, func() {
		if err := <-done; err != nil {
			t.Errorf("%s: %v", what, err)
		}
	})
}

func mustBePending(t *testing.T, what string, done <-chan error) {
	t.Helper()
	if len(done) > 0 {
		t.Fatalf("%s was answered too early: %v", what, <-done)
	}
}

// Appends that arrive during a sync are all prepared before the next one, and one goroutine waits for it.
func TestAppendsOfManyGroupsShareARound(t *testing.T) {
	const groups = 20
	b, first, next := twoBrokers(t), newSharedDisk(), newSharedDisk()
	leader, follower := b.groups(100, GroupOptions{}, first.options(true))
	var blocker <-chan error
	eventually(t, "a sync on the answerer", func() bool { // on a busy machine, raft may be too slow for it
		blocker = appendAsync(leader)
		accept(<-follower.Consumer())
		eventually(t, "a sync", func() bool { return first.flushing.Load() > 0 })
		if first.prepared.Load() > 0 {
			return true
		}
		first.open <- struct{}{}
		first.flushing.Store(0)
		mustSucceed(t, "the append", blocker)
		return false
	})
	var outcomes []<-chan error
	for id := range GroupID(groups) {
		leader, follower := b.groups(id+1, GroupOptions{}, next.options(true))
		outcomes = append(outcomes, appendAsync(leader))
		accept(<-follower.Consumer())
		eventually(t, "the request in the queue", follower.isRunning)
	}
	mustBePending(t, "the first append", blocker)
	close(first.open)
	mustSucceed(t, "the first append", blocker)
	eventually(t, "the second sync", func() bool { return next.flushing.Load() > 0 })
	if prepared, flushing := next.prepared.Load(), next.flushing.Load(); prepared != groups || flushing != 1 {
		t.Errorf("%d groups are prepared and %d goroutines wait; want %d and 1", prepared, flushing, groups)
	}
	for _, done := range outcomes {
		mustBePending(t, "an append", done)
	}
	close(next.open)
	for _, done := range outcomes {
		mustSucceed(t, "an append", done)
	}
}

func TestAnswererPassesAGroupThatWaits(t *testing.T) {
	for _, waitsFor := range []string{"raft", "its own sync"} {
		t.Run(waitsFor, func(t *testing.T) {
			b, disk := twoBrokers(t), newSharedDisk()
			slowLeader, slow := b.groups(1, GroupOptions{}, disk.options(false))
			quickLeader, quick := b.groups(2, GroupOptions{}, quickDisk().options(true))
			serve(quick, accept)
			held := appendAsync(slowLeader)
			rpc := <-slow.Consumer()
			if waitsFor == "raft" {
				eventually(t, "the mark of a slow group", func() bool { return slow.slowUntil.Load() > 0 })
			} else {
				accept(rpc)
			}
			for range 20 {
				mustSucceed(t, "another group's append", appendAsync(quickLeader))
			}
			mustBePending(t, "the slow group's append", held)
			if waitsFor == "raft" {
				accept(rpc)
			}
			close(disk.open)
			mustSucceed(t, "the slow group's append", held)
		})
	}
}

func TestGroupWithoutSyncsPassesTheAnswerer(t *testing.T) {
	b, disk := twoBrokers(t), newSharedDisk()
	defer close(disk.open)
	durableLeader, durable := b.groups(1, GroupOptions{}, disk.options(true))
	unsynced := quickDisk().options(true)
	unsynced.Syncs, unsynced.Sync = func() bool { return false }, func() error { return nil }
	leader, follower := b.groups(2, GroupOptions{}, unsynced)
	serve(durable, accept)
	serve(follower, accept)
	appendAsync(durableLeader)
	eventually(t, "a sync", func() bool { return disk.flushing.Load() > 0 })
	mustSucceed(t, "the append that needs no sync", appendAsync(leader))
}

func TestFailedSharedSyncIsNotAcknowledged(t *testing.T) {
	for _, side := range []string{"leader", "follower"} {
		t.Run(side, func(t *testing.T) {
			disks := map[string]*sharedDisk{"leader": quickDisk(), "follower": quickDisk()}
			disks[side].err = errors.New("the disk has failed")
			leader, follower := twoBrokers(t).groups(1, disks["leader"].options(true), disks["follower"].options(true))
			serve(follower, accept)
			if err := <-appendAsync(leader); err == nil || !strings.Contains(err.Error(), "the disk has failed") {
				t.Errorf("got %v", err)
			}
		})
	}
}

// The leader's sync begins before the follower answers. Without other voters, raft hears the answer only after it.
func TestLeaderSyncsBesideItsFollower(t *testing.T) {
	for _, shared := range []bool{true, false} {
		disk := newSharedDisk()
		leader, follower := twoBrokers(t).groups(1, disk.options(shared), GroupOptions{})
		done := appendAsync(leader)
		rpc := <-follower.Consumer()
		eventually(t, "the leader's sync", func() bool { return disk.flushing.Load() == 1 })
		accept(rpc)
		eventually(t, "the answer", func() bool { return leader.t.Stats().FramesReceived > 0 })
		mustBePending(t, "the append", done)
		close(disk.open)
		mustSucceed(t, "the append", done)
	}
}

// A request that waits in the answerer keeps nothing from closing, and nothing stays accounted for.
func TestAnswererLetsGo(t *testing.T) {
	for name, end := range map[string]func(*Group){
		"the group closes":       func(g *Group) { g.Close() },
		"the connection is lost": func(g *Group) { g.t.PeerDown("1"); g.Close() },
		"the transport closes":   func(g *Group) { g.t.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			leader, follower := twoBrokers(t).groups(1, GroupOptions{}, quickDisk().options(true))
			done := appendAsync(leader)
			<-follower.Consumer()
			within(t, "closing", func() { end(follower) })
			within(t, "the append", func() {
				if err := <-done; err == nil {
					t.Error("the append was acknowledged")
				}
			})
			if n := follower.t.Stats().QueuedBytes; n != 0 {
				t.Errorf("%d bytes are still accounted for", n)
			}
		})
	}
}

// Every append gets its own answer while many groups share rounds, pipelined or not.
func TestSharedRoundsKeepAnswersApart(t *testing.T) {
	b := twoBrokers(t)
	var wg sync.WaitGroup
	for id := range uint64(16) {
		leader, follower := b.groups(GroupID(id+1), quickDisk().options(true), quickDisk().options(id%4 != 0))
		serve(follower, func(rpc raft.RPC) {
			last := lastIndex(rpc.Command.(*raft.AppendEntriesRequest))
			respond(rpc, &raft.AppendEntriesResponse{Term: 2, Success: true, LastLog: last}, nil)
		})
		wg.Go(func() {
			p, err := busy(leader).AppendEntriesPipeline("2", "2")
			if err != nil {
				t.Error(err)
				return
			}
			defer p.Close()
			for prev := id * 1000; prev < id*1000+200; prev++ {
				var resp raft.AppendEntriesResponse
				if id%2 == 0 {
					err = leader.AppendEntries("2", "2", entry(prev, 600), &resp)
				} else if _, err = p.AppendEntries(entry(prev, 600), &resp); err == nil {
					err = (<-p.Consumer()).Error()
				}
				if err != nil || resp.LastLog != prev+1 {
					t.Errorf("entry %d: %+v, %v", prev+1, resp, err)
					return
				}
			}
		})
	}
	wg.Wait()
}
