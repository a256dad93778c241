package sim

import (
	"errors"
	"fmt"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// The queues of transacted sessions. Each message of the first is moved to both others.
const inputQueue, leftQueue, rightQueue = "commits-input", "commits-left", "commits-right"

// parcel is a message in one queue.
type parcel struct {
	queue string
	id    int64
}

// sighting is a delivery of a parcel.
type sighting struct {
	parcel
	sentBy int64 // the transaction
	token  mq.Token
}

// localCommit is a transaction with the outcome that its client was told.
type localCommit struct {
	id    int64
	sends []parcel
	acks  []sighting
	err   error
}

// commitHistory is what transacted sessions have done and seen.
type commitHistory struct {
	mu      sync.Mutex
	commits []localCommit
	seen    []sighting
}

func (h *commitHistory) note(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

// check applies the rules once all queues are empty.
func (h *commitHistory) check() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	last, visible := map[parcel]sighting{}, map[int64]bool{}
	for _, s := range h.seen {
		before, ok := last[s.parcel]
		if ok && before.token.Offset != s.token.Offset {
			return fmt.Errorf("a message is stored twice: %+v and %+v", before, s)
		}
		if visible[s.sentBy] = true; s.token.Turn >= before.token.Turn {
			last[s.parcel] = s
		}
	}
	acknowledged := map[sighting]bool{}
	for _, c := range h.commits {
		rolledBack := c.err != nil && !errors.Is(c.err, mq.ErrOutcomeUnknown)
		if rolledBack && visible[c.id] {
			return fmt.Errorf("transaction %d was rolled back, and its messages were delivered: %w", c.id, c.err)
		}
		committed := c.err == nil || visible[c.id]
		for _, p := range c.sends {
			if committed && last[p].sentBy != c.id {
				return fmt.Errorf("transaction %d was committed without its message %+v", c.id, p)
			}
		}
		for _, s := range c.acks {
			if committed && last[s.parcel] != s {
				return fmt.Errorf("%+v was redelivered after transaction %d acknowledged it", s, c.id)
			}
			acknowledged[s] = acknowledged[s] || committed || !rolledBack && len(c.sends) == 0
		}
	}
	for _, s := range last {
		if !acknowledged[s] {
			return fmt.Errorf("%+v has left its queue without a commit", s)
		}
	}
	return nil
}
