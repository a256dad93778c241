package dispatch

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// lifetime decides when an auto-delete or idle queue is deleted. A new home restarts the idle time, so a queue may
// expire late, but never early.
type lifetime struct {
	used      time.Time
	timer     *time.Timer
	consumed  bool      // the queue has had a consumer
	marking   bool      // Directory.MarkConsumed has been called
	marked    bool      // and has succeeded
	removing  bool      // final: consumers and gets wait until the home closes
	cancelled []*member // wait for kindEnded

	draining time.Time // since when the deletion waits for dead letters, or zero
	drained  bool      // they have just been stored
}

func (l *lifetime) stopTimer() {
	if l.timer != nil {
		l.timer.Stop()
		l.timer = nil
	}
}

// markConsumed reports whether a consumer may be admitted. A durable auto-delete queue first records that it has one,
// because its leader and the consumer's broker may fail together.
func (h *home) markConsumed() bool {
	q := h.queue
	if !q.AutoDelete || q.Partition > 0 || q.Consumed || h.marked || h.volatile != nil {
		return true
	}
	if !h.marking {
		h.marking = true
		h.d.spawn(func() {
			if h.persist(func(ctx context.Context) error { return h.d.cfg.Directory.MarkConsumed(ctx, q) }) {
				h.do(func() { h.marked = true })
			}
		})
	}
	return false
}

func (h *home) checkLifetime() {
	q := h.queue
	unused := q.Partition == 0 && h.consumers == 0 && len(h.joiners) == 0 && len(h.getters) == 0
	abandoned := unused && q.AutoDelete && (h.consumed || q.Consumed)
	if unused && !h.removing && !h.recovering() && (abandoned || q.Settings.Expires > 0) {
		if h.isMirror() || h.volatile == nil && !h.consumed && h.d.route.Metadata.Latest().ExpiryPaused(q.Topic) {
			h.used, h.consumed, abandoned = time.Now(), false, false
		} else if h.unstored == 0 && (abandoned || h.hasExpired()) && h.drain() {
			h.removing = true
			h.d.spawn(func() { h.remove(q) })
		}
	}
	h.drained = false
	if !abandoned || !h.draining.IsZero() && time.Since(h.draining) > drainWait {
		for _, m := range h.cancelled {
			m.send(frame{kind: kindEnded})
		}
		h.cancelled = nil
	}
}

// isMirror reports whether the queue's topic is read-only. Its consumers are then in another cluster.
func (h *home) isMirror() bool {
	t := h.d.route.Metadata.Latest().Topic(h.queue.Topic)
	return t != nil && t.ReadOnly()
}

// isFollowing reports whether the queue's topic is copied from another cluster, and not merely demoted.
func (h *home) isFollowing() bool {
	t := h.d.route.Metadata.Latest().Topic(h.queue.Topic)
	return t != nil && t.Mirror != nil && t.Mirror.Mode == metadata.MirrorFollowing
}

// drain reports whether the queue has no dead letters left to store. Otherwise it starts to wait for that. Their target
// may be full for long, so the queue stays usable meanwhile.
func (h *home) drain() bool {
	if h.drained || h.volatile != nil || h.queue.Settings.DeadLetterExchange == nil {
		return true
	}
	if h.draining.IsZero() {
		h.draining = time.Now()
		h.d.spawn(h.awaitDeadLetters)
	}
	return false
}

func (h *home) awaitDeadLetters() {
	for pauses := wake.NewBackoff(time.Millisecond, sweepEvery); wake.Pause(h.ctx, pauses.NextBackOff()); {
		var rounds uint64
		h.do(func() { rounds = h.rounds })
		var dead int64
		err := h.d.contain(func() (err error) {
			dead, err = h.deadLetters()
			return err
		})
		if err == nil && dead == 0 {
			h.do(func() { h.draining, h.drained = time.Time{}, h.rounds == rounds }) // a later round may have rejected more
			return
		}
	}
}

// deadLetters counts those of all parts that are not stored yet.
func (h *home) deadLetters() (int64, error) {
	var q *mq.Queue
	h.do(func() { q = h.queue })
	if q == nil || h.d.partitions(q) == 1 {
		counts, err := h.store.Counts(h.ctx)
		return counts.Dead, err
	}
	status := h.d.Statuses(h.ctx, []*mq.Queue{q}, mq.Owner{}, false)[0]
	if status.Down {
		return 0, errHomesMissing
	}
	return status.Dead, nil
}

// hasExpired sets the timer if the queue has time left.
func (h *home) hasExpired() bool {
	left := h.queue.Settings.Expires - time.Since(h.used)
	if left > 0 && h.timer == nil {
		h.timer = time.AfterFunc(left, func() { h.do(h.stopTimer) })
	}
	return left <= 0
}

func (h *home) remove(q *mq.Queue) {
	h.persist(func(ctx context.Context) error {
		if h.replica != nil { // the consumers may have moved to a later leader
			if err := h.d.route.Confirm(ctx, h.replica, h.term); err != nil {
				return err
			}
		}
		return h.d.cfg.Directory.Remove(ctx, q)
	})
}

// persist retries a change until it succeeds or the home closes. A removal closes the home before it is complete, so
// an attempt does not end with the home.
func (h *home) persist(change func(context.Context) error) bool {
	for {
		ctx, cancel := context.WithTimeout(h.d.ctx, h.d.route.CallTimeout)
		err := h.d.contain(func() error { return change(ctx) })
		cancel()
		if err == nil || !h.pauseAfter(err) {
			return err == nil
		}
	}
}
