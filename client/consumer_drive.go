package client

import (
	"cmp"
	"errors"
	"time"
)

// drive is the consumer's goroutine: it gives partitions that are not being fetched to the stream of their leader,
// after looking up where to begin.
func (k *Consumer) drive() {
	timer := time.NewTimer(idle)
	defer timer.Stop()
	for k.ctx.Err() == nil {
		changed := k.client.meta.changedChan()
		k.mu.Lock()
		now := time.Now()
		wake := alarm{now: now}
		hunting := false
		for topic := range k.topics {
			k.follow(topic)
		}
		for _, fs := range k.parts {
			k.checkReplica(fs, now, &wake)
			hunting = k.start(fs, now, &wake) || hunting
		}
		silent := k.leaveSilent(now, &wake)
		k.closeIdle()
		following := len(k.topics) > 0
		k.mu.Unlock()
		if !hunting && !silent && !following {
			changed = nil
		}
		timer.Reset(wake.in())
		select {
		case <-k.ctx.Done():
		case <-k.wake:
		case <-timer.C:
		case <-changed:
		}
	}
	k.mu.Lock()
	for _, st := range k.streams {
		st.cancel()
	}
	k.mu.Unlock()
}

const (
	// silentAfter is how long a stream may bring nothing before the client looks whether others lead its partitions by
	// now. Most often there is nothing to bring, so it looks ever less often, down to once in silentMax.
	silentAfter = time.Second
	silentMax   = 10 * time.Second
)

// leaveSilent takes partitions off streams that bring nothing, if the stream's broker does not lead them any more. A
// broker that is frozen or cut off does not say so itself. It returns true while some stream is silent. mu is held.
func (k *Consumer) leaveSilent(now time.Time, wake *alarm) (silent bool) {
	for addr, st := range k.streams {
		if len(st.attached) == 0 {
			continue
		}
		if st.heard.IsZero() {
			st.heard, st.patience = now, silentAfter
		}
		if due := st.heard.Add(silentAfter); now.Before(due) {
			wake.set(due)
			continue
		}
		silent = true
		for _, fs := range st.attached {
			if leader, ok := k.client.meta.leader(fs.tp); ok && leader.Address != addr && fs.replica.addr == "" {
				k.detach(fs)
				wakeUp(k.wake) // to attach it elsewhere
			}
		}
		if due := st.asked.Add(st.patience); now.Before(due) {
			wake.set(due)
			continue
		}
		k.client.pool.doubt(addr)
		k.client.meta.requestRefresh()
		st.asked, st.patience = now, min(2*st.patience, silentMax)
		wake.set(now.Add(st.patience))
	}
	return silent
}

// start gets one partition going if it can be, and returns true if it waits for a leader. mu is held.
func (k *Consumer) start(fs *fetchState, now time.Time, wake *alarm) (hunting bool) {
	if fs.paused || fs.stopped || fs.stream != nil || fs.busy {
		return false
	}
	if fs.atEnd() {
		return false
	}
	k.identify(fs)
	leader, epoch, ok := k.client.meta.leadership(fs.tp)
	if now.Before(fs.retryAt) && !(ok && fs.position != unresolved && fs.hunt.another(leader, epoch)) {
		wake.set(fs.retryAt)
		if fs.hunt.since.IsZero() {
			return false
		}
		fs.hunt.ask(now, k.client.meta, wake)
		return true
	}
	if fs.position == unresolved {
		fs.busy = true
		tp, p, session := fs.tp, fs.start, fs.session
		k.wg.Go(func() { k.lookUp(tp, p, session) })
		return false
	}
	if !ok {
		k.noteUnknown(fs, now)
		fs.hunt.ask(now, k.client.meta, wake)
		k.explainFetch(fs, noLeader("Fetch", fs.tp))
		return true
	}
	fs.hunt.tries(leader, epoch)
	fs.replica.since = now
	k.attach(fs, cmp.Or(fs.replica.addr, leader.Address))
	return false
}

// identify finds out which partition has the name now. If it is not the one that the position is in, the topic was
// deleted and made anew. The consumer has seen nothing of the new one, and begins at its beginning. mu is held.
//
// A broker confirms an ID when it answers a lookup or a fetch. If none has confirmed the old ID, it most likely came
// from old metadata, and the consumer never was in the old topic. It keeps its start then, unless it was to begin at
// the beginning anyway.
func (k *Consumer) identify(fs *fetchState) {
	id := k.client.meta.id(fs.tp)
	replaced := fs.id != 0 && id > fs.id // a lower one is from metadata that lag
	if replaced && (fs.sure || fs.start.kind <= posEarliest) {
		k.client.cfg.logger.Warn("the topic was deleted and recreated, starting over", "partition", fs.tp,
			"offset", fs.position)
		k.moveTo(fs, Earliest())
	}
	fs.id = max(fs.id, id)
}

// noteUnknown tells Poll, now and then, of a topic that is not there.
func (k *Consumer) noteUnknown(fs *fetchState, now time.Time) {
	n, known := k.client.meta.count(fs.tp.Topic)
	if !k.client.meta.unknown(fs.tp.Topic) && !(known && fs.tp.Partition >= n) {
		return
	}
	if fs.reportAt.IsZero() {
		fs.reportAt = now.Add(unknownTopicWait)
	}
	if now.After(fs.reportAt) {
		fs.reportAt = now.Add(unknownReport)
		k.fail(&Error{
			Op: "Fetch", Code: CodeUnknownTopicOrPartition, Message: "there is no such partition", Retriable: true,
			Topic: fs.tp.Topic, Partition: fs.tp.Partition,
		})
	}
}

// lookUp resolves a partition's start; it runs on a goroutine of its own.
func (k *Consumer) lookUp(tp TopicPartition, p Position, session uint64) {
	if k.lookup.Acquire(k.ctx, 1) != nil {
		return
	}
	if k.cfg.readCommitted {
		p = p.Committed()
	}
	at, err := k.client.position(k.ctx, tp, p)
	k.lookup.Release(1)
	k.mu.Lock()
	defer k.mu.Unlock()
	fs := k.parts[tp]
	if fs == nil || fs.session != session || k.ctx.Err() != nil {
		return
	}
	fs.busy = false
	if err == nil {
		fs.position, fs.fetch, fs.began, fs.failures = at.Offset, at.Offset, at.Offset, 0
		if !fs.sure && at.partition != 0 {
			fs.id, fs.sure = at.partition, true
		}
		if fs.atEnd() {
			wakeUp(k.notify)
		}
	} else {
		k.failed(fs, err)
	}
	wakeUp(k.wake)
}

// failed decides what an error means for a partition that is not on a stream any more. mu is held.
func (k *Consumer) failed(fs *fetchState, err error) {
	fs.failures++
	fs.retryAt = time.Now().Add(backoffFor(fs.failures-1, k.client.cfg.backoffMin, k.client.cfg.backoffMax))
	switch {
	case errors.Is(err, CodeOffsetOutOfRange) && k.cfg.reset.kind != posUnset:
		reset, at, failures := k.cfg.reset, fs.retryAt, fs.failures
		if e := new(Error); errors.As(err, &e) && fs.fetch < e.LogStartOffset {
			reset = Earliest() // all that is left of what it was to read
		}
		if e, ok := errors.AsType[*Error](err); ok && k.cfg.onReset != nil {
			k.cfg.onReset(fs.tp, fs.position, e.LogStartOffset)
		}
		k.client.cfg.logger.Warn("offset out of range, starting over", "partition", fs.tp, "offset", fs.fetch, "at", reset)
		k.discard(fs)
		k.moveTo(fs, reset)
		if fs.failures = failures; failures > 1 {
			fs.retryAt = at
		}
	case errors.Is(err, CodeNotLeader):
		if k.client.follow(fs.tp, err) && fs.failures == 1 {
			fs.retryAt = time.Time{}
		}
		fs.hunt.lost(time.Now(), k.client.meta)
		k.explainFetch(fs, err)
	case errors.Is(err, CodeUnknownTopicOrPartition):
		k.client.meta.requestRefresh()
		if fs.failures%8 == 0 {
			k.fail(err)
		}
	case errors.Is(err, CodeAuthenticationFailed): // the next token may be better
		k.fail(err)
	case IsRetriable(err):
		fs.hunt.lost(time.Now(), k.client.meta)
		k.explainFetch(fs, err)
	default:
		fs.stopped = true
		k.fail(err)
	}
	wakeUp(k.wake)
}
