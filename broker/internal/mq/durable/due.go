package durable

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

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
// scheduler queue, whose retries collect the outcomes and do not publish them again.
type releaser struct {
	slots chan struct{}

	mu       sync.Mutex
	outcomes map[record.Offset]error // not yet collected, or errInFlight
}

func newReleaser() *releaser {
	return &releaser{slots: make(chan struct{}, releasesMax), outcomes: map[record.Offset]error{}}
}

// releaseDue is deadLetter for an mq.Scheduler.
func (s *Stores) releaseDue(ctx context.Context, q *mq.Queue, due []queue.Dead) []error {
	key := releaserKey{q.TopicID, ctx.Done()}
	r, known := s.releasers.LoadOrStore(key, newReleaser())
	if !known {
		context.AfterFunc(ctx, func() { s.releasers.Delete(key) })
	}
	return r.(*releaser).release(due, func(chunk []queue.Dead) (errs []error) {
		panicked := s.cfg.Route.Contain(q.Topic, func() { errs = s.deadLetter(ctx, q, chunk) })
		if panicked != nil {
			return slices.Repeat([]error{panicked}, len(chunk))
		}
		return errs
	})
}

// release publishes messages in the order of their due times. It returns an error or nil for each message.
func (r *releaser) release(due []queue.Dead, publish func([]queue.Dead) []error) []error {
	chunk := r.claim(due)
	if len(chunk) == 0 {
		return r.collect(due)
	}
	slices.SortStableFunc(chunk, func(a, b queue.Dead) int {
		first, _ := a.Record.ExpiresAt()
		second, _ := b.Record.ExpiresAt()
		return cmp.Compare(first, second)
	})
	done := make(chan struct{})
	r.slots <- struct{}{}
	go func() {
		defer close(done)
		r.finish(chunk, publish(chunk))
		<-r.slots
	}()
	select {
	case <-done:
	case <-time.After(releaseWait):
	}
	return r.collect(due)
}

// claim returns the messages that have yet to be published.
func (r *releaser) claim(due []queue.Dead) (chunk []queue.Dead) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range due {
		if _, claimed := r.outcomes[d.Record.Offset]; !claimed {
			r.outcomes[d.Record.Offset] = errInFlight
			chunk = append(chunk, d)
		}
	}
	return chunk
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
	return errs
}
