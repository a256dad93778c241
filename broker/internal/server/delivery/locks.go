package delivery

import (
	"context"
	"slices"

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
