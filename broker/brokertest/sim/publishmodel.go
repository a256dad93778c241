package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// publishModel records what became of each published message. A message's ID and body are its index.
type publishModel struct {
	mu       sync.Mutex
	messages []publishedMessage
}

type publishedMessage struct {
	sender   any    // one run of a broker
	key      string // a queue, or fanout
	outcomes int
	err      error
	retried  bool // it has completed the retry cycle
}

func publishedID(body []byte) (uint64, error) {
	return strconv.ParseUint(string(bytes.TrimSpace(body)), 10, 64)
}

func (p *publishModel) add(sender any, key string) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.messages = append(p.messages, publishedMessage{sender: sender, key: key})
	return uint64(len(p.messages) - 1)
}

func (p *publishModel) Blocked(string) {}

func (p *publishModel) Stored(id uint64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.messages[id].outcomes++
	p.messages[id].err = err
}

// delivered checks the history of a message from workQueue, and says how to settle it.
func (p *publishModel) delivered(m *mq.Message) (mq.Verb, error) {
	counts := map[string]int64{}
	history, _ := m.Headers["x-death"].([]any)
	for _, v := range history {
		death, _ := v.(mq.Table)
		counts[fmt.Sprint(death["queue"], " ", death["reason"])], _ = mq.Integer(death["count"])
	}
	rounds := counts[workQueue+" rejected"]
	id, err := publishedID(m.Body)
	if err != nil || rounds > retryRounds || rounds != counts[waitQueue+" expired"] || len(history) > 2 {
		return mq.Ack, fmt.Errorf("message %q has the history %v", m.Body, history)
	}
	if rounds < retryRounds {
		return mq.Reject, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.messages[id].retried = true
	return mq.Ack, nil
}

// atRest requires one outcome for each message, and a completed retry cycle for each confirmed one that is not
// among those waiting in waitQueue.
func (p *publishModel) atRest(waiting []uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, m := range p.messages {
		if m.outcomes != 1 {
			return fmt.Errorf("message %d has %d outcomes", id, m.outcomes)
		}
		if m.err == nil && m.key == fanout && !m.retried && !slices.Contains(waiting, uint64(id)) {
			return fmt.Errorf("message %d has not completed its retry cycle", id)
		}
	}
	return nil
}

// check validates the logs of the queues.
func (p *publishModel) check(logs map[string][]uint64, checked func(string, int)) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for queue, keys := range map[string][]string{
		allQueue: {fanout, allQueue}, newestQueue: {fanout}, cappedQueue: {cappedQueue}, loopQueue: {loopQueue},
	} {
		if err := p.checkLog(logs[queue], keys, checked); err != nil {
			return fmt.Errorf("%s: %w", queue, err)
		}
	}
	want := slices.Sorted(slices.Values(logs[newestQueue][:max(len(logs[newestQueue])-lengthLimit, 0)]))
	if got := slices.Compact(slices.Sorted(slices.Values(logs[droppedQueue]))); !slices.Equal(got, want) {
		return fmt.Errorf("%s dropped %v, want %v", newestQueue, got, want)
	}
	checked("dropped heads", len(want))
	full := slices.ContainsFunc(p.messages, func(m publishedMessage) bool { return mq.RefusalOf(m.err) == mq.Full })
	if n := len(logs[cappedQueue]); full && n < lengthLimit {
		return fmt.Errorf("%s rejected a message while it had %d", cappedQueue, n)
	}
	return nil
}

// checkLog requires each sender's messages in order and at most once: all confirmed ones, and no rejected one.
func (p *publishModel) checkLog(log []uint64, keys []string, checked func(string, int)) error {
	last, stored := map[any]uint64{}, map[int]bool{}
	for _, id := range log {
		sender := p.messages[id].sender
		if before, ok := last[sender]; ok && id <= before {
			return fmt.Errorf("message %d follows %d of the same sender", id, before)
		}
		last[sender], stored[int(id)] = id, true
	}
	for id, m := range p.messages {
		switch routed, full := slices.Contains(keys, m.key), mq.RefusalOf(m.err) == mq.Full; {
		case stored[id] && (full || !routed):
			return fmt.Errorf("message %d is stored, but was rejected or meant for another queue", id)
		case !routed:
		case full:
			checked("rejected publishes", 1)
		case m.err == nil && !stored[id]:
			return fmt.Errorf("confirmed message %d is lost", id)
		case m.err == nil && m.retried && slices.Contains(keys, allQueue):
			checked("retry cycles", 1)
		case m.err == nil:
			checked("confirms", 1)
		}
	}
	return nil
}
