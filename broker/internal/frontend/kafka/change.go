package kafka

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker/api"
)

const (
	// changeWait bounds how long a client may wait for topics to change, and how long a change may take. It is the
	// patience of Kafka's own admin client.
	changeWait = time.Minute
	// changesAtOnce bounds the topics of one request that change at the same time. Most of that is waiting.
	changesAtOnce = 128
	// changeMemory is the least that a request which changes topics counts for in Server.memory, in bytes: its
	// goroutines take memory, too.
	changeMemory = 64 << 10
)

// changeTopics creates, grows or deletes the n topics of a request, many at the same time. It returns when all are
// done, or when the client's time (ms) is up. As in Kafka, what is not done by then goes on without the client.
//
// change makes the answer for topic i, and late the answer for a topic whose change has not ended in time.
func changeTopics[T any](
	s *service, r *request, ms int32, n int, change func(ctx context.Context, i int) T, late func(i int) T,
) []T {
	s.beforeChange(r, ms)
	inTime, cancel := context.WithTimeout(s.aborting, min(time.Duration(ms)*time.Millisecond, changeWait))
	defer cancel()
	answers := make([]chan T, n)
	for i := range answers {
		answers[i] = make(chan T, 1)
	}
	size := int64(max(r.size, changeMemory))
	if r.memory.TryAcquire(size) || r.memory.Acquire(inTime, size) == nil {
		s.front.Go(func() {
			defer r.memory.Release(size)
			ctx, cancel := context.WithTimeout(s.aborting, changeWait)
			defer cancel()
			var g errgroup.Group
			g.SetLimit(changesAtOnce)
			for i := range n {
				g.Go(func() error {
					if !r.conn.contain("topic change", func() { answers[i] <- change(ctx, i) }) {
						close(answers[i]) // the response is never sent
					}
					return nil
				})
			}
			_ = g.Wait()
		})
	}
	out := make([]T, n)
	for i := range out {
		select {
		case out[i] = <-answers[i]:
		case <-inTime.Done():
			select {
			case out[i] = <-answers[i]:
			default:
				out[i] = late(i)
			}
		}
	}
	return out
}

const (
	// tooLate is what clients are told of a change that has not ended in time.
	tooLate    = "the request timed out, but the operation may still complete: check again shortly"
	topicTwice = "the topic appears more than once in the request"
)

// errLeaderless is nil if all partitions of a topic that was created, or has grown, have leaders or are about to elect
// them: clients wait for an election by themselves. Otherwise it says what keeps partitions from having a leader.
func errLeaderless(d *api.TopicDescription) error {
	n, first := 0, ""
	for _, p := range d.Partitions {
		if p.Leader != api.NoBroker || p.Problem == "" {
			continue
		}
		if n++; n == 1 {
			first = fmt.Sprintf("partition %d: %s", p.Partition, p.Problem)
		}
	}
	if n == 0 {
		return nil
	}
	return api.Errorf(api.CodeRequestTimedOut, "topic %q exists, but %d of its %d partitions have no leader (%s)",
		d.Name, n, len(d.Partitions), first)
}
