package kafka

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// A client may close a connection on which commits still wait. They are stored, because they may be its last, unless
// it commits on another connection first:
//
//  1. A commit on an open connection supersedes its partitions in the commits that its committer's closed connections
//     have not begun yet. Those commits lose these partitions, and keep their others.
//  2. It follows the commits that those connections have begun. A committer's first commit on a connection also follows
//     the commits that its open connections have begun, because the client may have given one of them up.
//
// A close does not arrive through a full socket. The commits in that socket can replace a later one, as in Kafka.
// The members of a group do not affect one another, because the coordinator refuses the commits of a former member.

const (
	// committersMax bounds the committers that a connection is listed for. Beyond it, the oldest is dropped.
	committersMax = 16
	// supersededMax bounds the partitions that a source remembers as superseded. At that number, all are.
	supersededMax = 1024
)

// committer is who commits. It includes the principal, so that no user can supersede another.
type committer struct {
	principal     api.Principal
	group, member uint64 // hashes, because the coordinator has not checked the lengths yet
}

var committerSeed = maphash.MakeSeed()

// committers has the sources of each committer. A slice in it is replaced, and never changed.
type committers struct {
	mu      sync.Mutex
	sources map[committer][]*commitSource
}

// commitSource stands for the commits of one committer on one connection.
type commitSource struct {
	conn *conn
	who  committer

	mu         sync.Mutex
	superseded map[uint64]bool // by partitionHash
	latest     chan struct{}   // closed when all the commits that were begun have an outcome; nil before the first
}

// beginCommit returns false if a commit must be dropped, because it could replace a later one. Its client has gone
// then. conn.release ends what beginCommit begins.
func (c *conn) beginCommit(r *request, req *kmsg.OffsetCommitRequest) (inOrder bool) {
	if len(c.commitSources) == 0 && c.writeFailed() { // the connection was not listed, so nothing could supersede it
		return false
	}
	who := committer{c.session.Principal, maphash.String(committerSeed, req.Group),
		maphash.String(committerSeed, req.MemberID)}
	own, all, first := c.s.committers.add(c, who)
	var begun []chan struct{}
	for _, other := range all {
		if other == own {
			continue
		}
		closed := other.conn.hungUp(first)
		if closed && !c.hungUp(true) {
			other.supersede(req)
		}
		if closed || first {
			begun = other.appendLatest(begun)
		}
	}
	c.awaitBegun(begun)
	r.committed = make(chan struct{})
	return own.begin(req, r.committed)
}

// writeFailed waits for the earlier answers, and reports whether one of them could not be sent.
func (c *conn) writeFailed() bool {
	c.awaitAnswers()
	defer c.inflight.Release(1)
	return c.writesEnded
}

// hungUp reports whether the client has gone. Unless exact is set, it saves the system call while read would notice.
func (c *conn) hungUp(exact bool) bool {
	if c.present.Err() != nil {
		return true
	}
	return (exact || !c.listening.Load()) && server.HungUp(c.nc)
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

// partitionHash identifies a partition of a commit, whose topic name can have any length.
func partitionHash(t *kmsg.OffsetCommitRequestTopic, partition int32) uint64 {
	topic := maphash.String(committerSeed, t.Topic) ^ maphash.Bytes(committerSeed, t.TopicID[:])
	return topic + uint64(partition)
}

func (s *commitSource) supersede(later *kmsg.OffsetCommitRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.superseded == nil {
		s.superseded = map[uint64]bool{}
	}
	for _, t := range later.Topics {
		for _, p := range t.Partitions {
			if len(s.superseded) < supersededMax {
				s.superseded[partitionHash(&t, p.Partition)] = true
			}
		}
	}
}

// removeSuperseded takes the superseded partitions out of a commit, and reports whether any is left. It needs s.mu.
func (s *commitSource) removeSuperseded(req *kmsg.OffsetCommitRequest) (left bool) {
	if len(s.superseded) == 0 {
		return true
	}
	if len(s.superseded) == supersededMax {
		return false
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		t.Partitions = slices.DeleteFunc(t.Partitions, func(p kmsg.OffsetCommitRequestTopicPartition) bool {
			return s.superseded[partitionHash(t, p.Partition)]
		})
		left = left || len(t.Partitions) > 0
	}
	return left
}

func (s *commitSource) appendLatest(begun []chan struct{}) []chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == nil {
		return begun
	}
	return append(begun, s.latest)
}

// begin is called after a commit has waited for others, so no two commits wait for each other.
func (s *commitSource) begin(req *kmsg.OffsetCommitRequest, committed chan struct{}) (allowed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := s.removeSuperseded(req)
	if !left {
		return false
	}
	s.latest = committed
	return true
}

// add lists a connection for a committer, and returns its source among all. first says that the source is new.
func (t *committers) add(c *conn, who committer) (own *commitSource, all []*commitSource, first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range c.commitSources {
		if s.who == who {
			return s, t.sources[who], false
		}
	}
	if len(c.commitSources) == committersMax {
		t.unlist(c.commitSources[0])
		c.commitSources = slices.Delete(c.commitSources, 0, 1)
	}
	if t.sources == nil {
		t.sources = map[committer][]*commitSource{}
	}
	own = &commitSource{conn: c, who: who}
	c.commitSources = append(c.commitSources, own)
	t.sources[who] = append(slices.Clip(t.sources[who]), own)
	return own, t.sources[who], true
}

// remove is called once, when a connection has served all its requests.
func (t *committers) remove(c *conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range c.commitSources {
		t.unlist(s)
	}
}

func (t *committers) unlist(s *commitSource) {
	rest := slices.DeleteFunc(slices.Clone(t.sources[s.who]), func(other *commitSource) bool { return other == s })
	t.sources[s.who] = rest
	if len(rest) == 0 {
		delete(t.sources, s.who)
	}
}
