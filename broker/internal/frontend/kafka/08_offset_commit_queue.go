package kafka

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/calloption"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
)

// A consumer that commits asynchronously sends its next commit before the last one has its answer. If each waited for a
// quorum write of its own, the commits would fall ever further behind, and so would the heartbeats between them. So the
// commits that arrive during one write share the next:
//
//  1. One goroutine stores a connection's commits, in their order.
//  2. It merges consecutive commits of one member. The last offset of each partition counts, so the result is that of
//     storing them one by one.
//  3. No commit is answered before its offsets, or those that replace them, are on a quorum.
//  4. If a refusal may be due to one of the merged commits, each is stored alone and gets its own outcome.
//  5. The waiting commits are stored even if the client has gone. conn.beginCommit keeps later ones behind them.

// queuedCommitMax is the size of the largest request that is queued, in bytes. It has about 800 partitions.
const queuedCommitMax = 16 << 10

// commitQueue belongs to conn.process, which starts its goroutine at the first commit and ends it with close.
type commitQueue struct {
	waiting chan queuedCommit
	running sync.WaitGroup
}

type queuedCommit struct {
	request *request
	answer  *answer
}

func (q queuedCommit) message() *kmsg.OffsetCommitRequest {
	return q.request.msg.(*kmsg.OffsetCommitRequest)
}

// queueCommit returns false if the request is large, or if the broker has no memory to spare. It is then served alone.
func (c *conn) queueCommit(r *request) bool {
	if r.size > queuedCommitMax {
		return false
	}
	if taken := r.memory.TryAcquire(r.decoded); !taken {
		return false
	}
	r.charged += r.decoded
	c.overlap(r.key)
	if c.commits.waiting == nil {
		c.commits.waiting = make(chan queuedCommit, c.s.opts.MaxInflight)
		c.commits.running.Go(c.storeCommits)
	}
	c.commits.waiting <- queuedCommit{r, c.newAnswer(r)} // there is room: inflight has as many places
	return true
}

func (q *commitQueue) close() {
	if q.waiting != nil {
		close(q.waiting)
		q.running.Wait()
	}
}

// storeCommits also sends the answers. Only commits are in flight meanwhile, so conn.write is idle.
func (c *conn) storeCommits() {
	for first := range c.commits.waiting {
		queued := []queuedCommit{first}
		for range len(c.commits.waiting) {
			queued = append(queued, <-c.commits.waiting)
		}
		for len(queued) > 0 {
			n := ofOneMember(queued)
			c.storeRun(queued[:n])
			queued = queued[n:]
		}
	}
}

// ofOneMember counts the leading commits that have the same caller, member and generation.
func ofOneMember(queued []queuedCommit) int {
	caller, member := queued[0].answer.service, memberOf(queued[0].message())
	n := slices.IndexFunc(queued, func(q queuedCommit) bool {
		return q.answer.service != caller || memberOf(q.message()) != member
	})
	if n < 0 {
		return len(queued)
	}
	return n
}

// storeRun stores and answers the commits of one member.
func (c *conn) storeRun(run []queuedCommit) {
	s := run[0].answer.service
	if len(run) > 1 {
		merged := false
		returned := c.contain("OffsetCommit", func() { merged = s.commitMerged(run) })
		if merged || !returned {
			c.answerCommits(run...)
			return
		}
	}
	for _, q := range run {
		c.contain("OffsetCommit", func() { q.answer.reply = c.call(s, q.request) })
		c.answerCommits(q)
	}
}

func (c *conn) answerCommits(run ...queuedCommit) {
	answers := make([]*answer, len(run))
	for i, q := range run {
		q.answer.closing = q.answer.reply == nil // it has panicked
		c.release(q.request)
		answers[i] = q.answer
	}
	c.deliver(answers)
}

// commitMerged stores commits as one, and sets their replies. If it returns false, it has done neither.
func (s *service) commitMerged(run []queuedCommit) bool {
	merged := mergedOffsets{at: map[api.TopicPartition]int{}}
	responses, places := make([]*kmsg.OffsetCommitResponse, len(run)), make([]commitPlaces, len(run))
	for i, q := range run {
		req := q.message()
		responses[i], places[i] = req.ResponseKind().(*kmsg.OffsetCommitResponse), commitPlaces{}
		if added := merged.add(s.toCommits(req, math.MinInt64, responses[i], places[i])); !added {
			return false
		}
	}
	if len(merged.offsets) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(s.aborting, callTimeout)
	defer cancel()
	for _, q := range run {
		ctx = calloption.WithRetention(ctx, q.message().RetentionTimeMillis)
	}
	err := s.broker.CommitOffsets(ctx, memberOf(run[0].message()), merged.offsets)
	if err != nil && dependsOnOffsets(err) {
		return false
	}
	for i, q := range run {
		if err != nil {
			fail(merged.offsets, places[i], codeOf(err, group))
		}
		q.answer.reply = responses[i]
	}
	return true
}

// dependsOnOffsets reports whether a commit was refused for a reason that a part of its offsets might not have. Any
// other error concerns the member or the coordinator, or leaves the outcome unknown.
func dependsOnOffsets(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeStaleMemberEpoch, api.CodePolicyViolation, api.CodeInvalidRequest, api.CodeMessageTooLarge:
		return true
	}
	return partitionOf(err) != nil || errors.Is(err, pool.ErrFull)
}

// mergedOffsets has the last offset of each partition.
type mergedOffsets struct {
	offsets []api.OffsetCommit
	at      map[api.TopicPartition]int
}

// add returns false for a reset, and for an offset that differs from its predecessor in what the coordinator checks.
func (m *mergedOffsets) add(offsets []api.OffsetCommit) bool {
	for _, o := range offsets {
		i, replaces := m.at[o.TopicPartition]
		switch {
		case o.Offset < 0:
			return false
		case !replaces:
			m.at[o.TopicPartition] = len(m.offsets)
			m.offsets = append(m.offsets, o)
		case m.offsets[i].Metadata == o.Metadata && m.offsets[i].PartitionID == o.PartitionID:
			m.offsets[i] = o
		default:
			return false
		}
	}
	return true
}
