package transport

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// pipelineIdle ends a pipeline that carries nothing: it costs two goroutines and two queues for each follower, and raft
// makes another one with the next entries.
const pipelineIdle = 10 * time.Second

// pipelineLag is how many committed entries a request may leave out before its follower needs a pipeline to keep up.
const pipelineLag = 16

// errLeft tells a sender that waits for room in a pipeline that raft reads no more answers from it.
var errLeft = errors.New("the pipeline closed after a rejected append")

// errIdle makes raft leave a pipeline that is no longer needed.
var errIdle = errors.New("the pipeline is idle")

// AppendEntriesPipeline implements raft.Transport. The pipeline lives on one connection and ends with it.
func (g *Group) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	if g.opts.MaxInflight < 2 || g.isFar(id) || g.quiet() {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	c, err := g.liveConn(target)
	if err != nil {
		return nil, g.failure("pipeline", target, err)
	}
	p := g.newPipeline(c, id, target)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ended {
		return nil, g.failure("pipeline", target, ErrGroupClosed)
	}
	g.wg.Add(1)
	go p.run()
	return p, nil
}

func (g *Group) newPipeline(c *conn, id raft.ServerID, target raft.ServerAddress) *pipeline {
	return &pipeline{
		g: g, c: c, server: id, target: target,
		win:   window{maxCount: g.opts.MaxInflight, maxBytes: g.opts.MaxInflightBytes},
		order: make(chan *part, g.opts.MaxInflight),
		ready: make(chan raft.AppendFuture, g.opts.MaxInflight),
		stop:  make(chan struct{}),
		done:  make(chan struct{}),

		answered: make(chan struct{}, 1),
		refused:  make(chan struct{}),
	}
}

// pipeline keeps several AppendEntries requests under way to one follower and hands their futures to raft in the
// order of sending. As a rule, the goroutine that completes a call also hands its future over. The pipeline's own
// goroutine does what may have to wait, and ends with Close or with the group.
type pipeline struct {
	g      *Group
	c      *conn
	server raft.ServerID
	target raft.ServerAddress
	win    window     // the frames under way
	order  chan *part // the same, in order of sending; never full, because win lets in no more
	// settling is held by whoever takes from order or sends to ready. Only run waits for it.
	settling sync.Mutex
	head     *part // taken from order, and not answered yet
	// answered wakes up run: a call is done, and nobody else could hand its future over.
	answered chan struct{}
	ready    chan raft.AppendFuture
	once     sync.Once
	stop     chan struct{}
	done     chan struct{}
	// refused is closed when a refusal or a failure is in ready. raft reads no answer behind that one, so ready
	// may fill up, and then the window never has room again.
	refused chan struct{}

	mu    sync.Mutex // orders a late AppendEntries and the end of run
	ended bool
}

// part is one frame of a request.
type part struct {
	f    *appendFuture
	call *call
	resp raft.AppendEntriesResponse
	size int64
	last bool
}

// AppendEntries implements raft.AppendPipeline. It waits while the window is full. args is not changed; when it is
// larger than appendLimit it travels in parts. It must not be called by two goroutines at a time; raft does not.
func (p *pipeline) AppendEntries(
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	p.g.grew(args)
	p.g.carries(p.target, args)
	if behind(args, pipelineSlack) {
		p.g.note(p.server, true)
		return nil, p.failure(errFar)
	}
	if len(args.Entries) == 0 && p.g.quiet() && p.allRead() {
		return nil, p.failure(errIdle)
	}
	f := newFuture(args, resp)
	if err := p.sendParts(f); err != nil {
		return nil, p.failure(err) // f is forgotten; nobody else has it
	}
	if p.g.opts.PipelineBytes > 0 && len(args.Entries) > 0 && p.g.quiet() {
		p.awaitAnswers()
	}
	return f, nil
}

// awaitAnswers waits until nothing is under way, so that the entries proposed meanwhile share the next request. It is
// for a pipeline that is no longer needed. raft cannot safely be made to leave one that is in use: it would not send
// again what it has put into it meanwhile.
func (p *pipeline) awaitAnswers() {
	all := p.win.maxBytes + 1 // enters only an empty window
	entered := p.win.enter(all, p.stop, p.refused)
	if entered {
		p.win.leave(1, all)
	}
}

// sendParts sends a future's request, in as many parts as it needs.
func (p *pipeline) sendParts(f *appendFuture) error {
	limit := p.c.appendLimit()
	if fitting(f.args.Entries, limit) == len(f.args.Entries) {
		f.whole = part{f: f, last: true}
		return p.send(&f.whole, f.args)
	}
	requests := split(f.args, limit)
	for i, r := range requests {
		if err := p.send(&part{f: f, last: i == len(requests)-1}, r); err != nil {
			return err
		}
	}
	return nil
}

// send sends one part. Without its last part a future is not the pipeline's to complete.
func (p *pipeline) send(pt *part, r *raft.AppendEntriesRequest) error {
	pt.size = entryBytes(r.Entries)
	if !p.win.enter(pt.size, p.stop, p.refused) { // the end of the connection fails all that is in the window
		return cmp.Or(p.c.failure(), errLeft)
	}
	// Without entries it is raft's periodic word about the commit index. Outside of a pipeline it is not: there a new
	// leader finds out how far a follower is.
	lazy := len(r.Entries) == 0 && !p.g.opts.Prompt
	cl := newCall(kindAppendReply, &pt.resp)
	cl.pipeline = p
	cl, err := p.g.sendAppend(p.c, p.server, r, cl, lazy, p.stop)
	if err != nil {
		p.win.leave(1, pt.size)
		return err
	}
	pt.call = cl
	done := cl.done
	if !p.enqueue(pt) {
		p.c.abandon(cl)
		cl.free()
		return errStopped
	}
	if len(done) > 0 { // answered before it was in order, where settle may have missed it
		p.callDone()
	}
	return nil
}

// callDone hands over the futures that are complete, or leaves that to run. It does not wait.
func (p *pipeline) callDone() {
	settled := p.trySettle()
	if !settled || isClosed(p.c.done) { // after the last answer of a lost connection, run has raft leave
		tell(p.answered)
	}
}

// trySettle is settle for a goroutine that must not wait. It returns false if it may have left something undone.
func (p *pipeline) trySettle() bool {
	locked := p.settling.TryLock()
	if !locked {
		return false
	}
	defer p.settling.Unlock()
	return p.settle(false)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (p *pipeline) enqueue(pt *part) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ended {
		p.order <- pt
	}
	return !p.ended
}

func (p *pipeline) failure(err error) error {
	select {
	case <-p.stop:
		return raft.ErrPipelineShutdown
	default:
	}
	if lost := p.c.failure(); err == errStopped && lost != nil {
		err = lost
	}
	return p.g.failure("append entries", p.target, err)
}

// carries notes a request that is worth a pipeline. The entries with which a leader begins its term are not: after a
// restart there are thousands of new leaders, and most have nothing else to send. For commands, see
// GroupOptions.PipelineBytes.
func (g *Group) carries(target raft.ServerAddress, args *raft.AppendEntriesRequest) {
	if !slices.ContainsFunc(args.Entries, func(l *raft.Log) bool { return l.Type == raft.LogCommand }) {
		return
	}
	large := entryBytes(args.Entries) >= int64(g.opts.PipelineBytes)
	lags := args.LeaderCommitIndex >= lastIndex(args)+pipelineLag
	if large || lags || !g.t.peer(target).claims.near() {
		g.busyUntil.Store(int64(g.t.now() + pipelineIdle))
	}
}

// quiet tells whether the group has sent nothing for a while that is worth a pipeline.
func (g *Group) quiet() bool { return g.t.now() >= time.Duration(g.busyUntil.Load()) }

// allRead reports whether raft has taken the answers to all requests. Only then may it leave the pipeline: entries
// whose answers it misses stay uncommitted until it sends again. The sender calls allRead, so no request can follow.
func (p *pipeline) allRead() bool {
	locked := p.settling.TryLock()
	if !locked {
		return false
	}
	defer p.settling.Unlock()
	return p.head == nil && len(p.order) == 0 && len(p.ready) == 0
}

// split cuts a request into requests of at most limit bytes of entries, each following the one before.
func split(args *raft.AppendEntriesRequest, limit int) []*raft.AppendEntriesRequest {
	n := fitting(args.Entries, limit)
	if n == len(args.Entries) {
		return []*raft.AppendEntriesRequest{args}
	}
	var parts []*raft.AppendEntriesRequest
	for rest := *args; ; {
		part := rest
		part.Entries = rest.Entries[:n]
		parts = append(parts, &part)
		if n == len(rest.Entries) {
			return parts
		}
		last := rest.Entries[n-1]
		rest.PrevLogEntry, rest.PrevLogTerm, rest.Entries = last.Index, last.Term, rest.Entries[n:]
		n = fitting(rest.Entries, limit)
	}
}

func entryBytes(entries []*raft.Log) int64 {
	n := int64(0)
	for _, l := range entries {
		n += int64(logBytes(l))
	}
	return n
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.ready }

// Close implements raft.AppendPipeline. Requests in flight are given up; their futures fail.
func (p *pipeline) Close() error {
	p.once.Do(func() {
		close(p.stop)
		<-p.done
		p.dismiss()
	})
	return nil
}

// dismiss has raft's decoder of this pipeline end, with a refusal, if it still waits. raft ends it before it closes the
// pipeline, unless the goroutine that does so found damage in the log and ended in the middle (see package partition):
// then nobody else does, and the replica could not be closed.
func (p *pipeline) dismiss() {
	refusal := emptyFuture()
	refusal.finish(raft.ErrPipelineShutdown)
	for {
		select {
		case p.ready <- refusal:
			return
		case <-p.ready: // full; run has ended, so there is room now
		}
	}
}

func (p *pipeline) run() {
	defer p.g.wg.Done()
	defer close(p.done)
	defer p.drain()
	cut, lost := (<-chan struct{})(p.c.done), false
	for {
		select {
		case <-p.answered:
		case <-cut:
			cut, lost = nil, true
		case <-p.stop:
			return
		case <-p.g.closed:
			return
		}
		left, ok := p.settleOrLeave(lost)
		if !ok {
			return
		}
		lost = lost && !left
	}
}

// settleOrLeave is one turn of run. If the connection is lost it has raft leave, but only after the last answers, which
// may have come just before the end and be good ones. ok is false when the pipeline ends.
func (p *pipeline) settleOrLeave(lost bool) (left, ok bool) {
	p.settling.Lock()
	defer p.settling.Unlock()
	ok = p.settle(true)
	if ok && lost && p.head == nil && len(p.order) == 0 {
		return true, p.leave()
	}
	return false, ok
}

func newFuture(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) *appendFuture {
	f := &appendFuture{start: time.Now(), args: args, resp: resp}
	f.pending.Add(1)
	return f
}

// emptyFuture is one that belongs to no request.
func emptyFuture() *appendFuture {
	return newFuture(&raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{})
}

// leave makes raft leave a pipeline whose connection has ended, once nothing is under way. It would find out with the
// next entries otherwise, and not send those again before something else makes it send.
func (p *pipeline) leave() bool {
	f := emptyFuture()
	f.err = p.g.failure("pipeline", p.target, p.c.failure())
	return p.hand(f)
}

// settle takes the answers that are there, in the order of sending, and hands to raft the futures that are complete. It
// returns false when the pipeline ends, or when ready is full and it may not wait. settling is held.
func (p *pipeline) settle(wait bool) bool {
	for {
		if !wait && len(p.ready) == cap(p.ready) {
			return false
		}
		if p.head == nil {
			select {
			case p.head = <-p.order:
			default:
				return true
			}
		}
		pt := p.head
		select {
		case <-pt.call.done:
			p.head = nil
		default:
			return true
		}
		err := pt.call.err
		pt.call.free()
		p.win.leave(1, pt.size)
		pt.f.merge(pt, err)
		if pt.last && !p.hand(pt.f) {
			return false
		}
	}
}

// hand gives a completed future to raft, failed ones too: raft then leaves the pipeline.
func (p *pipeline) hand(f *appendFuture) bool {
	f.complete()
	// raft reads no answer behind a refusal. The follower must count as lagging, so that raft sends again.
	if f.err == nil && !isClosed(p.refused) {
		p.g.heard(p.server, f.args, f.resp)
	}
	refusal := !f.resp.Success
	if len(p.ready) < cap(p.ready) {
		p.ready <- f
	} else {
		select {
		case p.ready <- f:
		case <-p.stop:
			return false
		case <-p.g.closed:
			return false
		}
	}
	if refusal {
		p.refuse()
	}
	return true
}

// refuse ends the waiting for room in the window, now and later. settling is held.
func (p *pipeline) refuse() {
	if !isClosed(p.refused) {
		close(p.refused)
	}
}

func (p *pipeline) giveUp(pt *part) {
	p.c.abandon(pt.call)
	pt.call.free()
	p.win.leave(1, pt.size)
	if pt.last {
		pt.f.finish(raft.ErrPipelineShutdown)
	}
}

// drain gives up what is still in order. Nothing is put there afterwards.
func (p *pipeline) drain() {
	p.mu.Lock()
	p.ended = true
	p.mu.Unlock()
	p.settling.Lock()
	defer p.settling.Unlock()
	if p.head != nil {
		p.giveUp(p.head)
		p.head = nil
	}
	for {
		select {
		case pt := <-p.order:
			p.giveUp(pt)
		default:
			return
		}
	}
}

// appendFuture implements raft.AppendFuture. Until it is complete, only who holds pipeline.settling changes it.
type appendFuture struct {
	start   time.Time
	args    *raft.AppendEntriesRequest
	resp    *raft.AppendEntriesResponse
	answer  raft.AppendEntriesResponse // of the first part that was refused, else of the latest
	failed  bool                       // a part was refused or failed
	err     error
	pending sync.WaitGroup // until the future is complete
	whole   part           // the only part of a request that fits into one frame
}

// Start implements raft.AppendFuture.
func (f *appendFuture) Start() time.Time { return f.start }

// Request implements raft.AppendFuture.
func (f *appendFuture) Request() *raft.AppendEntriesRequest { return f.args }

// Response implements raft.AppendFuture. raft reads it without asking for the error first, so it stays zero, which is
// a refusal, unless the request was answered.
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.resp }

// Error implements raft.Future.
func (f *appendFuture) Error() error {
	f.pending.Wait()
	return f.err
}

// merge takes a part's outcome in. After one part was refused those behind it are refused for want of it, so the
// first refusal is the one that says something.
func (f *appendFuture) merge(pt *part, err error) {
	if f.failed {
		return
	}
	f.failed = err != nil || !pt.resp.Success
	f.answer, f.err = pt.resp, err
}

func (f *appendFuture) complete() {
	if f.err == nil {
		*f.resp = f.answer
	}
	f.pending.Done()
}

func (f *appendFuture) finish(err error) {
	f.err = err
	f.pending.Done()
}
