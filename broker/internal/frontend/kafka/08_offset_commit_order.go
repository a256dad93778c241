package kafka

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// A client may close a connection on which commits still wait. They must be stored, because they may be its last. They
// must not replace what it commits on another connection afterwards. So a commit waits for the other connections of
// its committer:
//
//  1. It waits until those that the client has closed have served all their requests.
//  2. If it is the committer's first on its connection, it also waits for the commits that the open ones have begun.
//     The client may have closed one of them without the broker's knowledge.
//  3. A connection does not begin to wait once another one waits for its end. So no two wait for each other.
//
// The members of a group never wait for one another, because the coordinator refuses the commits of a former member.

const (
	// committersMax bounds the committers that a connection is listed for. Beyond it, the oldest is dropped.
	committersMax = 16
	// closedWait is how long a closed connection is still read and answered while a commit waits for it. It may be stuck
	// in a JoinGroup, or behind its quota.
	closedWait = 5 * time.Second
)

// committer is who commits. It includes the principal, so that no user can delay another.
type committer struct {
	principal     api.Principal
	group, member uint64 // hashes, because the coordinator has not checked the lengths yet
}

var committerSeed = maphash.MakeSeed()

// committers has the connections of each committer. A slice in it is replaced, and never changed.
type committers struct {
	mu    sync.Mutex
	conns map[committer][]*conn
}

// commitOrder is a connection's part in the order of commits.
type commitOrder struct {
	listed  []committer // belongs to conn.process
	awaited bool        // guarded by committers.mu
	// latest is closed when all the commits that the connection has begun have an outcome.
	latest atomic.Pointer[chan struct{}]
	// ended is closed when the connection will store no more commits.
	ended chan struct{}
}

// beginCommit waits for the commits that must precede a request. conn.release ends what it begins.
//
// It returns false for the first commit of a connection that has failed. No other connection has waited for this one,
// so the client may have stored a later offset already.
func (c *conn) beginCommit(r *request, req *kmsg.OffsetCommitRequest) (inOrder bool) {
	wasListed := len(c.order.listed) > 0
	who := committer{c.session.Principal, maphash.String(committerSeed, req.Group),
		maphash.String(committerSeed, req.MemberID)}
	conns, first := c.s.committers.add(c, who)
	var closed []*conn
	var begun []chan struct{}
	for _, other := range conns {
		switch latest := other.order.latest.Load(); {
		case other == c:
		case other.hungUp(first):
			closed = append(closed, other)
		case first && latest != nil:
			begun = append(begun, *latest)
		}
	}
	c.awaitClosed(closed)
	c.awaitBegun(begun)
	committed := make(chan struct{})
	r.committed = committed
	c.order.latest.Store(&committed)
	if wasListed {
		return true
	}
	c.awaitAnswers()
	defer c.inflight.Release(1) // the request takes its place later
	return !c.writesEnded
}

// hungUp reports whether the client has gone. Unless exact is set, it saves the system call while read would notice.
func (c *conn) hungUp(exact bool) bool {
	if c.present.Err() != nil {
		return true
	}
	return (exact || !c.listening.Load()) && server.HungUp(c.nc)
}

func (c *conn) awaitClosed(closed []*conn) {
	if len(closed) == 0 {
		return
	}
	if allowed := c.s.committers.beginWait(c, closed); !allowed {
		return
	}
	ctx, cancel := context.WithTimeout(c.s.aborting, closedWait)
	defer cancel()
	for _, other := range closed {
		select {
		case <-other.order.ended:
		case <-ctx.Done():
			other.close()
			<-other.order.ended // only its calls to the broker remain, and each has a timeout
		}
	}
}

func (c *conn) awaitBegun(begun []chan struct{}) {
	if len(begun) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(c.s.aborting, callTimeout)
	defer cancel()
	for _, committed := range begun {
		select {
		case <-committed:
		case <-ctx.Done():
		}
	}
}

// add lists a connection for a committer, and returns all that are listed. first says that this one is new.
func (t *committers) add(c *conn, who committer) (conns []*conn, first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.Contains(c.order.listed, who) {
		return t.conns[who], false
	}
	if len(c.order.listed) == committersMax {
		t.unlist(c, c.order.listed[0])
		c.order.listed = slices.Delete(c.order.listed, 0, 1)
	}
	if t.conns == nil {
		t.conns = map[committer][]*conn{}
	}
	c.order.listed = append(c.order.listed, who)
	t.conns[who] = append(slices.Clip(t.conns[who]), c)
	return t.conns[who], true
}

// beginWait reports whether c may wait for the end of other connections, and notes that it does.
func (t *committers) beginWait(c *conn, others []*conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.order.awaited {
		return false
	}
	for _, other := range others {
		other.order.awaited = true
	}
	return true
}

// remove is called once, when a connection has served all its requests.
func (t *committers) remove(c *conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, who := range c.order.listed {
		t.unlist(c, who)
	}
	close(c.order.ended)
}

func (t *committers) unlist(c *conn, who committer) {
	t.conns[who] = slices.DeleteFunc(slices.Clone(t.conns[who]), func(other *conn) bool { return other == c })
	if len(t.conns[who]) == 0 {
		delete(t.conns, who)
	}
}
