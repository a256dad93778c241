package dispatch

import (
	"hash/crc32"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// Changes come in bursts, and each round of watch looks at the topic names of all queues. Its pause bounds the CPU that
// this takes.
const watchPause, watchPausePerQueue = 10 * time.Millisecond, 10 * time.Microsecond

// revisitsMax is about how many queues are visited after a periodic check, while all links work.
const revisitsMax = 1000

// movedTopics collects the topics whose queues the next round of watch has to visit.
type movedTopics struct {
	added chan struct{} // wakes watch

	mu    sync.Mutex // no other lock is taken while it is held
	names map[string]bool
}

func (m *movedTopics) add(topic string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.names[topic] = true
	wake.Up(m.added)
}

func (m *movedTopics) take() map[string]bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	names := m.names
	m.names = map[string]bool{}
	return names
}

func (d *Dispatcher) startWatching() { d.watching.Do(func() { d.spawn(d.watch) }) }

// watch follows leader changes and runs the periodic checks. A round visits the queues whose topic has changed, or has
// a local replica with news. After each periodic check it visits all queues, which also retries what has failed. If
// they are many and no link is failing, they take turns.
func (d *Dispatcher) watch() {
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	d.route.Replicas().WatchMoves(func(tp api.TopicPartition) { d.moved.add(tp.Topic) })
	seen, checks, turns := d.route.Metadata.Latest(), 0, 1 // turns is 0 unless a check has just run
	for pause := watchPause; wake.Pause(d.ctx, pause); {
		changed := d.route.Metadata.Changed()
		state, topics := d.route.Metadata.Latest(), d.moved.take()
		for _, t := range state.ChangedTopics(seen) {
			if t != nil {
				topics[t.Name] = true
			}
		}
		queues, total := d.durableQueues(func(q *mq.Queue) bool {
			return topics[q.Topic] || turns > 0 && hasTurn(q.ID, checks, turns)
		})
		for _, q := range queues {
			d.visit(q)
		}
		seen, turns = state, 0
		pause = watchPause + time.Duration(total)*watchPausePerQueue
		select {
		case <-d.moved.added:
		case <-changed:
		case <-tick.C:
			checks++
			turns = 1
			if failing := d.sweep(); !failing {
				turns += total / revisitsMax
			}
		case <-d.ctx.Done():
		}
	}
}

// hasTurn is true for one of any so many consecutive checks.
func hasTurn(id mq.QueueID, check, turns int) bool {
	return (int(crc32.ChecksumIEEE(id[:])>>1)+check)%turns == 0
}

// durableQueues returns the parts that are wanted, and the number of all parts.
func (d *Dispatcher) durableQueues(wanted func(*mq.Queue) bool) (queues []*mq.Queue, total int) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for _, q := range d.durable {
		if wanted(q) {
			queues = append(queues, q)
		}
	}
	return queues, len(d.durable)
}

// visit brings the parts, the home and the proxy of a durable queue in line with its topic.
func (d *Dispatcher) visit(q *mq.Queue) {
	if q.Partition == 0 {
		d.followGrowth(q)
	}
	d.homeOf(q.ID) // also unused queues expire and have locks to requeue
	if p := lookup(d, d.proxies, q.ID); p != nil {
		p.follow()
	}
}
