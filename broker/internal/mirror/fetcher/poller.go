package fetcher

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// pollWait is how long the source may hold a fetch, and so how long a new partition waits to be included.
	pollWait = 250 * time.Millisecond
	// busyWait replaces pollWait while a partition is left out because its copier is behind.
	busyWait = 5 * time.Millisecond
	// idleWake is how often the copier of an idle partition gets a chunk, with which it repeats a postponed trim.
	idleWake = 5 * time.Second
	// A poller does not fetch while its copiers hold pendingBytes, nor for a copier that holds pendingChunks.
	pendingBytes  = 2 * fetchBytes
	pendingChunks = 2
	// unansweredMax is how many responses in a row may omit a partition. Kafka omits all when it throttles a client.
	unansweredMax = 20
)

// poller fetches from one source broker for all subscribed partitions.
type poller struct {
	link   *link
	broker int32
	news   chan struct{}

	mu     sync.Mutex
	subs   []*subscription
	served uint64 // counts the chunks with batches
}

// subscription delivers consecutive chunks of a partition, up to the first error. The poller's mu guards its fields.
type subscription struct {
	chunks chan chunk // never blocks the poller

	position
	progress        *progress
	start           record.Offset // of the last chunk
	held, heldBytes int           // delivered and not yet released
	served          uint64
	delivered       time.Time
	unanswered      int
	failed          bool
}

func (p *poller) subscribe(from position, progress *progress) *subscription {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &subscription{position: from, progress: progress, chunks: make(chan chunk, pendingChunks)}
	p.subs = append(p.subs, s)
	wake.Up(p.news)
	return s
}

func (p *poller) unsubscribe(s *subscription) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.subs = slices.DeleteFunc(p.subs, func(other *subscription) bool { return other == s })
	wake.Up(p.news)
}

// release makes room for another chunk.
func (p *poller) release(s *subscription, c chunk) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.held, s.heldBytes = s.held-1, s.heldBytes-c.bytes
	wake.Up(p.news)
}

func (p *poller) run() {
	var session fetchSession
	for l := p.link; l.ctx.Err() == nil; {
		req := kmsg.NewPtrFetchRequest()
		req.MaxBytes = l.throttle.wait(l.ctx, fetchBytes)
		subs, positions, wait := p.ready()
		if len(subs) == 0 {
			select {
			case <-p.news:
			case <-l.ctx.Done():
			}
			continue
		}
		req.MaxWaitMillis = int32(wait.Milliseconds())
		began := time.Now()
		if !p.deliver(subs, l.fetch(l.ctx, l.polls.Broker(int(p.broker)), &session, req, positions)) {
			wake.Pause(l.ctx, busyWait-time.Since(began)) // in case the source does not wait
		}
	}
}

// ready selects the partitions of the next fetch. The source fills a response in the order of the request, so those
// that got batches longest ago come first.
func (p *poller) ready() (subs []*subscription, positions []position, wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	slices.SortStableFunc(p.subs, func(a, b *subscription) int { return cmp.Compare(a.served, b.served) })
	held, wait := 0, pollWait
	subs, positions = make([]*subscription, 0, len(p.subs)), make([]position, 0, len(p.subs))
	included := make(map[partitionName]bool, len(p.subs)) // a request can name a partition only once
	for _, s := range p.subs {
		held += s.heldBytes
		switch key := s.name(); {
		case s.failed:
		case s.held == pendingChunks || included[key]:
			wait = busyWait
		default:
			subs, positions, included[key] = append(subs, s), append(positions, s.position), true
		}
	}
	if held >= pendingBytes {
		return nil, nil, 0
	}
	return subs, positions, wait
}

// deliver reports whether any partition has advanced.
func (p *poller) deliver(subs []*subscription, chunks []chunk) (advanced bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, s := range subs {
		c := chunks[i]
		if s.unanswered++; errors.Is(c.err, errUnanswered) && s.unanswered < unansweredMax {
			continue
		}
		s.unanswered = 0
		switch {
		case c.err != nil:
			s.failed = true
		case len(c.batches) > 0 && c.last.Next() > s.offset:
			p.served++
			s.offset, s.served, advanced = c.last.Next(), p.served, true
		case c.at.Sub(s.delivered) < pollWait/2: // a busy partition must not wake all idle copiers each time
			continue
		case s.idleAt(&c):
			if confirmed := s.progress.confirm(c.sample); confirmed {
				continue
			}
		}
		s.held, s.heldBytes, s.delivered = s.held+1, s.heldBytes+c.bytes, c.at
		s.start = c.start
		s.chunks <- c
	}
	return advanced
}

// idleAt reports whether the copier has recently dealt with all that a chunk without batches says.
func (s *subscription) idleAt(c *chunk) bool {
	return s.held == 0 && s.offset == c.end && s.start == c.start && c.at.Sub(s.delivered) < idleWake
}
