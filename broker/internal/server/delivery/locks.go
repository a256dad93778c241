package delivery

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// settleMax bounds the settlements of one call to the queue.
const settleMax = 10_000

// Settle applies settlements to the messages with the given names, and returns their outcomes. A message stays in the
// window if its lock was extended, or if its outcome is retriable.
func (w *Window[K]) Settle(
	ctx context.Context, b api.Queues, queue api.QueueRef, keys []K, list []api.Settlement,
) ([]error, error) {
	outcomes, err := b.SettleMessages(ctx, queue, list)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, err := range outcomes {
		switch {
		case !slices.Equal(w.messages[keys[i]].Token, list[i].Token): // settled or delivered again meanwhile
		case err == nil:
			w.settled(keys[i], list[i])
		case !api.CodeOf(err).Retriable():
			w.settled(keys[i], Lost)
		}
	}
	return outcomes, nil
}

// KeepLocked renews the locks of all unsettled messages until ctx is done. It is for protocols whose clients hold a
// message for as long as they are connected. lock is the positive duration with which the messages are received.
// Renewals run three times per lock, so one of them may fail.
func (w *Window[K]) KeepLocked(ctx context.Context, b api.Queues, queue api.QueueRef, lock time.Duration) {
	for wait(ctx, time.After(lock/3), nil) {
		var keys []K
		var list []api.Settlement
		w.mu.Lock()
		for key, m := range w.messages {
			keys, list = append(keys, key), append(list, api.Settlement{Token: m.Token, Verb: api.SettleExtend, Lock: lock})
		}
		w.mu.Unlock()
		for part := range slices.Chunk(list, settleMax) {
			_, _ = w.Settle(ctx, b, queue, keys[:len(part)], part)
			keys = keys[len(part):]
		}
	}
}

// Requeue releases the messages of a client that has disconnected. The client may have seen them, so the delivery
// counts. If Requeue fails, the messages become available when their locks expire.
func Requeue(ctx context.Context, b api.Queues, queue api.QueueRef, messages []Unsettled) {
	for part := range slices.Chunk(messages, settleMax) {
		list := make([]api.Settlement, len(part))
		for i, m := range part {
			list[i] = api.Settlement{Token: m.Token, Verb: api.SettleRelease, Strict: true}
		}
		_, _ = b.SettleMessages(ctx, queue, list)
	}
}
