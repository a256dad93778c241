package durable

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// releaseWait is how long a chunk of due messages may keep the next one waiting.
	releaseWait = 5 * time.Second
	// releasesMax limits the chunks of one scheduler queue that are being published.
	releasesMax = 8
)

var errInFlight = fmt.Errorf("%w: a queue has yet to store a due message", queue.ErrUnfit)

// releaserKey names a partition of a scheduler queue during one term of its leader.
type releaserKey struct {
	topic mq.QueueID
	term  <-chan struct{}
}

// releaser publishes due messages. A slow chunk goes on in the background until the term ends. Its messages stay in the
// scheduler queue until they are stored. That queue's retries collect the outcomes and do not publish them again.
type releaser struct {
	slots chan struct{}

	mu       sync.Mutex
	outcomes map[record.Offset]error // not yet collected, or errInFlight
	// removed has the messages of slow chunks that have left the scheduler queue. Their outcomes stay until the end of
	// the next release, whose caller may have read the messages before they left.
	removed []record.Offset
}

func newReleaser() *releaser {
	return &releaser{slots: make(chan struct{}, releasesMax), outcomes: map[record.Offset]error{}}
}

// releaseDue is deadLetter for an mq.Scheduler.
func (s *Stores) releaseDue(ctx context.Context, q *mq.Queue, due []queue.Dead, move moves.Move) []error {
	key := releaserKey{q.TopicID, ctx.Done()}
	r, known := s.releasers.LoadOrStore(key, newReleaser())
	if !known {
		context.AfterFunc(ctx, func() { s.releasers.Delete(key) })
	}
	return r.(*releaser).release(due, move, func(chunk []queue.Dead, part moves.Move) (errs []error) {
		panicked := s.cfg.Route.Contain(q.Topic, func() { errs = s.deadLetter(ctx, q, chunk, part) })
		if panicked != nil {
			return slices.Repeat([]error{panicked}, len(chunk))
		}
		return errs
	})
}

// release publishes messages in the order of their due times. It returns an error or nil for each message.
func (r *releaser) release(due []queue.Dead, move moves.Move, publish func([]queue.Dead, moves.Move) []error) []error {
	claimed := r.claim(due)
	if len(claimed) == 0 {
		return r.collect(due)
	}
	slices.SortStableFunc(claimed, func(a, b int) int {
		first, _ := due[a].Record.ExpiresAt()
		second, _ := due[b].Record.ExpiresAt()
		return cmp.Compare(first, second)
	})
	chunk, part := make([]queue.Dead, len(claimed)), move.Part(claimed)
	for i, at := range claimed {
		chunk[i] = due[at]
	}
	done := make(chan []error, 1)
	r.slots <- struct{}{}
	go func() {
		errs := publish(chunk, part)
		r.finish(chunk, errs)
		<-r.slots
		done <- errs
	}()
	select {
	case <-done:
	case <-time.After(releaseWait):
		end := move.Extend()
		go func() {
			defer end()
			r.remove(chunk, part, moves.Stored(<-done))
		}()
	}
	return r.collect(due)
}

// remove takes the stored messages of a slow chunk out of the scheduler queue, without waiting for its next retry.
func (r *releaser) remove(chunk []queue.Dead, move moves.Move, stored []int) {
	removed := move.Report(stored, nil)
	if !removed {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, i := range stored {
		r.removed = append(r.removed, chunk[i].Record.Offset)
	}
}

// claim returns the indexes of the messages that have yet to be published.
func (r *releaser) claim(due []queue.Dead) (indexes []int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, d := range due {
		if _, claimed := r.outcomes[d.Record.Offset]; !claimed {
			r.outcomes[d.Record.Offset] = errInFlight
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func (r *releaser) finish(chunk []queue.Dead, errs []error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, d := range chunk {
		r.outcomes[d.Record.Offset] = errs[i]
	}
}

func (r *releaser) collect(due []queue.Dead) []error {
	r.mu.Lock()
	defer r.mu.Unlock()
	errs := make([]error, len(due))
	for i, d := range due {
		err, claimed := r.outcomes[d.Record.Offset]
		if !claimed || err == errInFlight {
			errs[i] = errInFlight
			continue
		}
		errs[i] = err
		delete(r.outcomes, d.Record.Offset)
	}
	for _, offset := range r.removed {
		delete(r.outcomes, offset)
	}
	r.removed = nil
	return errs
}
