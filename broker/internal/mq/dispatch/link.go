package dispatch

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// methodExchange carries a batch.
const methodExchange = peercall.MessagingDispatch

var errNotReceived = errors.New("the peer did not accept the batch")

// link carries frames between this broker and one peer, which may be this broker itself. Within a session, frames
// arrive once and in order: one batch is in flight, and it is retried until the peer has it or counts as lost.
type link struct {
	d    *Dispatcher
	peer api.BrokerID
	work chan struct{}
	gaps atomic.Uint64
	// failing says that the last attempt to reach the peer failed.
	failing atomic.Bool

	mu      sync.Mutex
	frames  []frame
	bytes   int             // of frames
	pinged  bool            // send a batch even if it is empty
	drained []func()        // called when there is room again
	flushes []chan struct{} // see flush

	// Only the sending goroutine uses these.
	sent         uint64
	to           uint64
	refusedSince time.Time

	receiving sync.Mutex
	remote    atomic.Pointer[session] // changed with receiving held
	retired   uint64                  // the peer's previous process
	received  uint64
	heard     time.Time
}

func (d *Dispatcher) linkTo(peer api.BrokerID) *link {
	if l := lookup(d, d.links, peer); l != nil {
		return l
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.links[peer] == nil {
		l := &link{d: d, peer: peer, work: make(chan struct{}, 1)}
		l.remote.Store(&session{})
		d.links[peer] = l
		d.spawn(l.run)
	}
	return d.links[peer]
}

// send queues a frame. It does not block.
func (l *link) send(f frame) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytes += f.size()
	if n := len(l.frames); n > 0 && l.frames[n-1].absorb(&f) {
		l.bytes -= new(frame).size()
	} else {
		l.frames = append(l.frames, f)
	}
	wake.Up(l.work)
}

// flush returns a channel that is closed when the frames queued so far have been delivered or dropped.
func (l *link) flush() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	done := make(chan struct{})
	l.flushes = append(l.flushes, done)
	wake.Up(l.work)
	return done
}

func (l *link) takeFlushes() []chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	flushes := l.flushes
	l.flushes = nil
	return flushes
}

// ping finds out whether the peer has restarted or dropped frames.
func (l *link) ping() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pinged = true
	wake.Up(l.work)
}

// congested reports whether too many bytes are waiting. If so, it arranges for a call of drained.
func (l *link) congested(drained func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bytes >= linkBytes {
		l.drained = append(l.drained, drained)
	}
	return l.bytes >= linkBytes
}

// next removes frames of about limit bytes. It returns false if there is nothing to send.
func (l *link) next(limit int) (frames []frame, size int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for ; n < len(l.frames) && size < limit; n++ {
		size += l.frames[n].size()
	}
	frames, l.frames = l.frames[:n:n], l.frames[n:]
	ok, l.pinged = n > 0 || l.pinged, false
	l.bytes -= size
	if l.bytes < linkBytes/2 && l.drained != nil {
		drained := l.drained
		l.drained = nil
		l.d.spawn(func() {
			for _, f := range drained {
				f()
			}
		})
	}
	return frames, size, ok
}

func (l *link) run() {
	var flushes []chan struct{}
	for l.d.ctx.Err() == nil {
		flushes = append(flushes, l.takeFlushes()...)
		frames, size, ok := l.next(batchBytes)
		switch {
		case !ok && len(flushes) == 0:
			select {
			case <-l.work:
			case <-l.d.ctx.Done():
			}
		case !ok:
		case l.peer == l.d.route.ID:
			l.dispatch(frames)
		case !l.transmit(frames, size) && l.d.ctx.Err() == nil:
			l.abandon()
			wake.Pause(l.d.ctx, 20*time.Millisecond)
		}
		clear(frames)
		if size < batchBytes { // the batch had all frames that were queued
			for _, done := range flushes {
				close(done)
			}
			flushes = nil
		}
	}
}

// transmit retries a batch until the peer has it. It returns false if the peer counts as lost.
func (l *link) transmit(frames []frame, size int) bool {
	l.sent++
	began := time.Now()
	for pause := time.Millisecond; ; pause = min(2*pause, 200*time.Millisecond) {
		err := l.exchange(frames, size)
		l.failing.Store(err != nil && !errors.Is(err, errNotReceived))
		if err == nil {
			l.refusedSince = time.Time{}
			return true
		}
		if l.hasExited(err) || time.Since(began) > l.patience() || !wake.Pause(l.d.ctx, pause) {
			l.d.route.Logger.Debug("queue consumers lost contact with a broker", "broker", l.peer, "error", err)
			return false
		}
	}
}

// patience is how long a batch is retried. A sick broker that has closed its listeners has no consumers to wait for,
// although it may keep its lease.
func (l *link) patience() time.Duration {
	if r := l.d.route; r.Closed != nil && r.LinkFailed != nil && r.Closed(l.peer) && r.LinkFailed(l.peer) {
		return 0
	}
	return peerTimeout
}

func (l *link) session() session { return session{l.d.process, l.gaps.Load()} }

func (l *link) exchange(frames []frame, size int) error {
	ctx, cancel := context.WithTimeout(l.d.ctx, l.d.route.CallTimeout*time.Duration(1+size/batchBytes))
	defer cancel()
	known := l.remote.Load()
	request := encodeBatch(&batch{from: l.session(), to: l.to, number: l.sent, frames: frames}, size)
	response, err := l.d.route.Peers.Call(ctx, metadata.ServerAddress(l.peer), methodExchange, request)
	if err != nil {
		return err
	}
	reply, err := decodeBatch(response)
	if err != nil {
		return err
	}
	l.to = reply.from.process
	if reply.from != *known {
		l.receiving.Lock()
		defer l.receiving.Unlock()
		if l.remote.Load() == known { // otherwise the reply may be from the previous process
			l.observe(reply.from)
		}
	}
	if reply.number != l.sent {
		return errNotReceived
	}
	return nil
}

// hasExited reports whether an error shows that the peer's process is gone, which is known long before its lease
// expires. The transport repeats an old refusal for a while, so a later call from the peer overrules it.
func (l *link) hasExited(err error) bool {
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return false
	}
	if l.refusedSince.IsZero() {
		l.refusedSince = time.Now()
	}
	l.receiving.Lock()
	defer l.receiving.Unlock()
	return l.heard.Before(l.refusedSince) || time.Since(l.heard) > 2*sweepEvery
}

// abandon drops all frames, and all attachments that use the link. The peer learns of it from the new session.
func (l *link) abandon() {
	l.receiving.Lock()
	defer l.receiving.Unlock()
	dropped, _, _ := l.next(math.MaxInt)
	clear(dropped)
	l.gaps.Add(1)
	l.interrupt(true)
}

// interrupt tells homes and proxies that frames are missing. With lost, the peer's consumers lose their locks.
func (l *link) interrupt(lost bool) {
	for _, h := range snapshot(l.d, l.d.homes) {
		h.linkInterrupted(l, lost)
	}
	for _, p := range snapshot(l.d, l.d.proxies) {
		p.linkInterrupted(l)
	}
}

// observe notes the peer's current session. The caller holds receiving.
func (l *link) observe(s session) {
	known := *l.remote.Load()
	if s.process == known.process && s.gaps <= known.gaps {
		return
	}
	l.remote.Store(&s)
	if s.process != known.process {
		l.retired, l.received = known.process, 0
	}
	switch {
	case s.process != known.process && known.process != 0:
		for _, h := range snapshot(l.d, l.d.homes) {
			h.peerRestarted(l)
		}
		l.interrupt(false)
	case s.gaps > 0:
		l.interrupt(false)
	}
}

func (d *Dispatcher) onExchange(_ context.Context, from raft.ServerAddress, request []byte) ([]byte, error) {
	peer, ok := metadata.ParseServerAddress(from)
	if !ok {
		return nil, fmt.Errorf("%q is not a broker", from)
	}
	b, err := decodeBatch(request)
	if err != nil {
		return nil, err
	}
	reply := d.linkTo(peer).receive(&b)
	return encodeBatch(&reply, 0), nil
}

func (l *link) receive(b *batch) (reply batch) {
	l.receiving.Lock()
	defer l.receiving.Unlock()
	reply.from, l.heard = l.session(), time.Now()
	if b.to != l.d.process {
		return reply
	}
	if b.from.process == l.retired {
		l.ping() // the response shows which process is running
		return reply
	}
	l.observe(b.from)
	if b.number > l.received {
		l.received = b.number
		l.dispatch(b.frames)
	}
	reply.number = l.received
	return reply
}

// dispatch passes frames to their homes and proxies. A home delivers only after all its consecutive frames, so that it
// uses their credit together.
func (l *link) dispatch(frames []frame) {
	for len(frames) > 0 {
		f, n := &frames[0], 1
		if f.kind >= kindRecall {
			l.toProxy(f)
		} else {
			for n < len(frames) && frames[n].queue == f.queue && frames[n].kind < kindRecall {
				n++
			}
			if h := l.d.homeOf(f.queue); h == nil || !h.receive(l, frames[:n]) {
				for i := range n {
					l.turnAway(&frames[i], nil)
				}
			}
		}
		frames = frames[n:]
	}
}

func (l *link) toProxy(f *frame) {
	p := lookup(l.d, l.d.proxies, f.queue)
	switch {
	case f.kind == kindRecall:
		if p != nil {
			p.recall(l, f.term)
		}
		l.send(frame{kind: kindClaimed, queue: f.queue, number: f.number})
	case p != nil:
		p.receive(f)
	case f.kind != kindMoved && f.kind != kindClosed:
		l.send(frame{kind: kindDetach, queue: f.queue, attachment: f.attachment})
	}
}

// turnAway answers a proxy's frame that no home can take. Without a refusal, the proxy tries again.
func (l *link) turnAway(f *frame, refusal *mq.Error) {
	if f.kind == kindDetach || f.kind == kindClaimed {
		return
	}
	reply := frame{kind: kindMoved, queue: f.queue, attachment: f.attachment, refusal: refusal}
	if refusal != nil {
		reply.kind = kindClosed
	}
	l.send(reply)
}
