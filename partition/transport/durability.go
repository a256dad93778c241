package transport

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A leader's raft counts its own copy of an entry as soon as that is written. So it may see a follower's answer only
// when the count can do no harm: the leader's log is durable up to there, or the other voters that have answered are a
// majority by themselves. "Who waits for the disk" in the README of package partition has the whole argument.

// defaultLeaderLag covers the usual pauses of a disk. Behind a disk that hangs or cannot keep up, it bounds the
// unsynced data, and it stops the commits, which is how followers notice such a leader (standing.go).
const defaultLeaderLag = time.Second

// durability is what a leader knows about the disks of its group.
type durability struct {
	lagMax time.Duration // Config.LeaderLag

	mu      sync.Mutex
	changed sync.Cond // released, term or err has changed
	err     error     // final: a flush has failed, or the group is closed
	termDurability
}

// termDurability is of one term, because entries may be replaced between two terms of the same leader.
type termDurability struct {
	term     uint64
	released uint64 // raft may see answers up to this index

	others   []voterDisk // the voters besides the leader; empty while they are not known
	majority int         // of all voters

	// The leader's own disk has one flush under way if flushed < sent. That flush ends at flushing.
	flushed, flushing, sent uint64
	// oldest and next are when the first entries after flushed and after flushing were sent, in the transport's clock.
	oldest, next time.Duration
}

// voterDisk is how far a voter has acknowledged the leader's log.
type voterDisk struct {
	id      raft.ServerID
	durable uint64
}

// enter moves on to a term, and reports whether it is the latest. mu is held.
func (d *durability) enter(term uint64) (latest bool) {
	if term > d.term {
		d.termDurability = termDurability{term: term}
		d.changed.Broadcast()
	}
	return term == d.term
}

// SetVoters lets the leader of a term commit without its own disk, on a majority of these voters. It needs
// GroupOptions.ServerID. With no voters, as at the start of each term, every commit waits for the leader's disk.
//
// A leader must withdraw the voters before it stores a configuration, and must sync that entry before raft uses it.
func (g *Group) SetVoters(term uint64, voters []raft.ServerID) {
	g.durability.setVoters(term, g.opts.ServerID, voters)
}

func (d *durability) setVoters(term uint64, leader raft.ServerID, voters []raft.ServerID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	latest := d.enter(term)
	if !latest {
		return
	}
	d.majority = len(voters)/2 + 1
	d.others = nil
	for _, id := range voters {
		if id != leader {
			d.others = append(d.others, voterDisk{id: id})
		}
	}
}

// noteSent notes that the entries up to an index are on their way. It reports whether the caller must begin a flush.
func (d *durability) noteSent(term, index uint64, now time.Duration) (begin bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	latest := d.enter(term)
	if !latest || index <= d.sent {
		return false
	}
	begin = d.flushed == d.sent
	if begin {
		d.flushing = index
		d.oldest = now
	} else if d.flushing == d.sent {
		d.next = now
	}
	d.sent = index
	return begin
}

// noteFlushed ends the flush that is under way. Unless it returns 0, the caller must begin one up to that index.
func (d *durability) noteFlushed(term uint64, now time.Duration) (next uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if term != d.term {
		return 0
	}
	d.flushed = d.flushing
	d.release(d.flushed)
	if d.flushed == d.sent {
		return 0
	}
	d.flushing = d.sent
	d.oldest = d.next
	d.release(d.withoutLeader(now))
	return d.flushing
}

// noteAnswer notes that a server's log is durable up to an index. It reports whether that has released more answers.
func (d *durability) noteAnswer(term uint64, id raft.ServerID, index uint64, now time.Duration) (released bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	i := slices.IndexFunc(d.others, func(v voterDisk) bool { return v.id == id })
	if term != d.term || i < 0 {
		return false
	}
	d.others[i].durable = max(d.others[i].durable, index)
	return d.release(d.withoutLeader(now))
}

// withoutLeader is the last index that may be committed without the leader's disk, or 0. mu is held.
func (d *durability) withoutLeader(now time.Duration) (index uint64) {
	if d.flushed == 0 { // the disk may have been hanging since an earlier term
		return 0
	}
	if d.flushed < d.sent && now-d.oldest >= d.lagMax {
		return 0
	}
	for _, candidate := range d.others {
		copies := 0
		for _, v := range d.others {
			if v.durable >= candidate.durable {
				copies++
			}
		}
		if copies >= d.majority {
			index = max(index, candidate.durable)
		}
	}
	return index
}

// release lets raft see the answers up to an index, and reports whether that is more than before. mu is held.
func (d *durability) release(index uint64) (more bool) {
	if index <= d.released {
		return false
	}
	d.released = index
	d.changed.Broadcast()
	return true
}

// await returns when raft may see an answer that ends at an index, which was passed to noteSent.
func (d *durability) await(term, index uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.err == nil && d.term == term && d.released < index {
		d.changed.Wait()
	}
	if d.err == nil && d.term != term {
		return raft.ErrLeadershipLost
	}
	return d.err
}

// fail ends all waits, now and later.
func (d *durability) fail(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.err = cmp.Or(d.err, err)
	d.changed.Broadcast()
}

// sentAppend is an append request, as far as the disks are concerned.
type sentAppend struct {
	g           *Group
	server      raft.ServerID
	term, index uint64
	// syncs says that the leader waits for disks, and that the follower's answer is to be taken for a sync.
	syncs bool
}

func (g *Group) newSentAppend(server raft.ServerID, args *raft.AppendEntriesRequest) sentAppend {
	syncs := g.opts.Flush != nil && (g.opts.Syncs == nil || g.opts.Syncs())
	return sentAppend{g: g, server: server, term: args.Term, index: lastIndex(args), syncs: syncs}
}

// beginFlush has the leader's disk work while the follower's does (Raft dissertation, section 10.2.1).
func (a sentAppend) beginFlush() {
	if !a.syncs {
		return
	}
	begin := a.g.durability.noteSent(a.term, a.index, a.g.t.now())
	if begin {
		pendingFlush{a.g, a.term, a.index}.begin()
		return
	}
	a.g.prepareShared(a.index) // so that the next flush does not wait for entries that are written until then
}

// answered takes the follower's response. The connection's reader calls it, because the sender may be waiting.
func (a sentAppend) answered(response any) {
	resp, ok := response.(*raft.AppendEntriesResponse)
	if !a.syncs || !ok || !resp.Success || resp.Term > a.term {
		return
	}
	released := a.g.durability.noteAnswer(a.term, a.server, a.index, a.g.t.now())
	if released {
		a.g.t.followerCommits.Add(1)
	}
}

// awaitDisks returns when raft may see the answer.
func (a sentAppend) awaitDisks() error {
	if !a.syncs {
		return a.g.flush(a.index)
	}
	return a.g.durability.await(a.term, a.index)
}

// FollowerCommits is how often followers have formed a majority before their leader on this broker had synced.
func (t *Transport) FollowerCommits() uint64 { return t.followerCommits.Load() }
