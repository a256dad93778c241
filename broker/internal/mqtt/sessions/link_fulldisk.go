package sessions

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// When the disk's reserve is used up, the coordinator can replicate no batch. The link keeps its lease and repeats the
// batch, so that subscribers stay connected. The clients that wait for an answer get an error instead. Their commands
// stay in the queue and may still apply, as they do after a timeout.

// fullDiskWait is how long a call waits for the coordinator to move to a broker with space.
const fullDiskWait = 2 * time.Second

var errNoSpace = api.Errorf(api.CodeStorageFull, "the disk is full: MQTT sessions cannot change until there is space")

func isDiskFull(err error) bool { return api.CodeOf(err) == api.CodeStorageFull }

// failWaiting answers the requests of the batch in flight, those in the queue, and the messages in outboxes. Only
// link.run may call it.
func (l *link) failWaiting(sent []request) {
	l.diskFull.Store(true)
	callbacks := takeCallbacks(sent)
	callbacks = append(callbacks, l.takeQueuedCallbacks()...)
	for _, done := range callbacks {
		done(result{err: errNoSpace})
	}
	for ticket := range l.tickets.Range {
		l.redeem(ticket.(uint64), errNoSpace)
	}
}

func (l *link) takeQueuedCallbacks() []func(result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return takeCallbacks(l.queue)
}

// takeCallbacks leaves those of deliveries, which go on when there is space.
func takeCallbacks(requests []request) (callbacks []func(result)) {
	for i, r := range requests {
		if _, delivery := r.Change.(*state.Progress); !delivery && r.done != nil {
			callbacks = append(callbacks, r.done)
			requests[i].done = nil
		}
	}
	return callbacks
}

// checkSpace causes a batch if messages wait in outboxes. A coordinator without space cannot replicate their refusal,
// so only a refused batch tells of it.
func (l *link) checkSpace() {
	if l.staged.Load() > 0 {
		wake.Up(l.work)
	}
}
