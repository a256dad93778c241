package transport

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// groupQueue is how many requests of a group, beyond MaxInflight, wait for raft before more are refused. A leader keeps
// at most MaxInflight under way, so a refusal means that more than one broker believes itself leader, or that raft
// hangs.
const (
	groupQueue              = 16
	maxInflight             = 64
	defaultMaxInflight      = 16
	defaultMaxInflightBytes = 32 << 20
)

// GroupOptions configures one Raft group's use of the transport.
type GroupOptions struct {
	// ServerID is this replica's own Raft ID. Requests meant for another are refused with ErrWrongServer; "" accepts
	// all.
	ServerID raft.ServerID
	// CheckResponse runs on a follower before its answer to a replication request leaves. A non-nil error is sent
	// instead of the response. It is not asked about heartbeats, nor about responses that tell the leader of a newer
	// term, which must get through. It may run on several goroutines at a time, and must not block.
	CheckResponse func(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
	// Stalled tells whether the group waits in vain for a quorum, so that followers which are far behind should catch
	// up as fast as they can. Nil: never. It is called often and must not block.
	Stalled func() bool
	// ReadBacklog runs a read for a follower that is far behind. StoredBacklog is called on that follower before it
	// acknowledges such entries, unless the group is stalled. Both may wait briefly for the disk, and may be nil.
	ReadBacklog   func(read func())
	StoredBacklog func(bytes int64)
	// MaxInflight is how many pipelined requests may be under way to one follower; 0 means 16, 1 turns pipelining off,
	// more than 64 counts as 64. A request larger than MaxAppendBytes counts once for each of its parts.
	MaxInflight int
	// MaxInflightBytes bounds the entry bytes of those requests; 0 means 32 MiB. One request always passes.
	MaxInflightBytes int64
	// PayloadSum knows the CRC-32C of the data of some entries without reading it, which frames need; nil: of none. It
	// is asked for large ones, by the index of the entry and its data, and must not block.
	PayloadSum func(index uint64, data []byte) (sum uint32, known bool)
	// Load reads an entry that Defer was called for. It must be there if entries are deferred. What it returns is not
	// kept.
	Load func(index uint64, out *raft.Log) error
	// OwnBuffer is given the memory of a request's entries when raft and the transport have finished with the request.
	// The new owner may pass it to Transport.Recycle. OwnBuffer must not block; it may be nil.
	OwnBuffer func(entries []*raft.Log, buffer []byte)
	// HasEntry tells whether the log holds the entry of an index and a term. A leader's snapshot of such an entry is
	// not given to raft: the answer is that it is there, after which the leader goes on with what is behind it (Raft
	// paper, figure 13, step 6; hashicorp/raft would replace the log by the snapshot). It may read the disk. Nil: it
	// never does.
	HasEntry func(index, term uint64) bool
	// Start tells the entry after which the log begins. The entries up to it were committed, and are gone. A follower
	// acknowledges them when they come again, and a leader sends none of them. Start must not block; it may be nil.
	Start func() (index, term uint64)
	// Flush returns when the log is durable up to an index. It is for a log whose StoreLogs does not wait for the disk;
	// nil: StoreLogs does. A follower calls it before it acknowledges entries. A leader calls it when it has sent
	// entries. Its raft hears an answer only after that, or when followers are a majority (Group.SetVoters).
	Flush func(index uint64) error
	// PrepareFlush is the first half of Flush, and must not block. It returns true if Flush will wait for no more than
	// a sync that it shares with other groups. One goroutine then answers the appends of all these groups. It may be nil.
	PrepareFlush func(index uint64) (shared bool)
	// ApplyEvery lets a follower without readers apply small entries in groups, at this interval, instead of one by one.
	// 0 means that raft learns each commit index as it arrives. It needs a Claimant.
	ApplyEvery time.Duration
	// PipelineBytes is the size from which a request is worth a pipeline to a follower that is near and keeps up.
	// Smaller requests go one at a time. Entries that are proposed meanwhile share the next one, so the busier the
	// brokers are, the less each entry costs. 0 means that all commands are pipelined.
	PipelineBytes int
	// Syncs says that Flush waits for the disk by this replica's settings, and Sync waits whatever they are. A follower
	// calls Sync where its leader's Flush waits and its own does not: it may not have heard yet that the settings were
	// changed. Both or neither may be nil.
	Syncs func() bool
	Sync  func() error
	// Prompt keeps the group's heartbeats and empty appends from waiting for HeartbeatWindow, on either side, and has
	// followers told of what is committed without waiting for a round of claims, if TellCommit is called when something
	// was applied.
	Prompt bool
	// Priority lets the group's appends overtake those of other groups. It is for groups with small entries.
	Priority bool
}

// Group is the raft.Transport of one Raft group. An idle Group has no goroutine.
type Group struct {
	t         *Transport
	id        GroupID
	opts      GroupOptions
	server    uint64 // serverHash of opts.ServerID
	local     []byte
	consumer  chan raft.RPC
	ready     atomic.Bool  // raft runs
	needed    atomic.Bool  // see Needed
	apart     atomic.Int32 // requests that have a goroutine of their own; see answer.go
	slowUntil atomic.Int64 // until when no answerer waits for this group, in the transport's clock
	preVote   atomic.Pointer[func(*raft.RequestPreVoteRequest) (granted, answered bool)]
	vote      atomic.Pointer[func(*raft.RequestVoteRequest)]
	claimant  atomic.Pointer[Claimant]
	candidacy atomic.Pointer[candidacy]
	claims    groupClaims

	busyUntil atomic.Int64           // pipelineIdle after commands were last sent, in the transport's clock
	quietFrom atomic.Int64           // quietAfter after commands last came, likewise
	commit    atomic.Uint64          // the highest commit index that raft has sent
	liveEnd   atomic.Uint64          // where the last request ended that reached the commit index
	expedited atomic.Int64           // until when any follower is expedited, in the transport's clock; see readers.go
	readers   atomic.Int64           // until when this follower serves consumers, likewise
	farMu     sync.Mutex             // innermost
	far       map[raft.ServerID]bool // followers that were far behind when last sent something
	proven    proven                 // see prove
	// followers are how far they are.
	followers followers
	// durability decides when raft may see their answers.
	durability durability

	mu      sync.Mutex // held by whoever sends to consumer
	closed  chan struct{}
	ended   bool
	serving int // requests of peers that are not answered yet
	pace    commitPace
	wg      sync.WaitGroup
}

var (
	_ raft.Transport   = (*Group)(nil)
	_ raft.WithPreVote = (*Group)(nil)
	_ raft.WithClose   = (*Group)(nil)
)

// Group registers a Raft group and returns its transport. The ID must not be in use.
func (t *Transport) Group(id GroupID, opts GroupOptions) (*Group, error) {
	setDefault(&opts.MaxInflight, defaultMaxInflight)
	opts.MaxInflight = min(opts.MaxInflight, maxInflight)
	setDefault(&opts.MaxInflightBytes, defaultMaxInflightBytes)
	g := &Group{
		t: t, id: id, opts: opts, server: serverHash(opts.ServerID), local: []byte(t.cfg.Local),
		consumer: make(chan raft.RPC, opts.MaxInflight+groupQueue),
		closed:   make(chan struct{}),
		far:      map[raft.ServerID]bool{},
	}
	g.durability.lagMax = t.cfg.LeaderLag
	g.durability.changed.L = &g.durability.mu
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil, ErrClosed
	}
	if t.groups[id] != nil {
		return nil, fmt.Errorf("raft group %d is registered already", id)
	}
	t.groups[id] = g
	return g, nil
}

func (t *Transport) group(id GroupID) *Group {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.groups[id]
}

// Close implements raft.WithClose: it unregisters the group, fails what it has in flight, answers what peers
// wait for, and waits for the group's goroutines. It may be called before raft has shut down, to end raft's
// requests at once, and again.
func (g *Group) Close() error {
	g.mu.Lock()
	if !g.ended {
		g.ended = true
		close(g.closed)
	}
	g.mu.Unlock()
	g.durability.fail(errStopped)
	g.t.mu.Lock()
	if g.t.groups[g.id] == g {
		delete(g.t.groups, g.id)
	}
	g.t.mu.Unlock()
	g.lastClaims()
	g.wg.Wait()
	return nil
}

// Needed tells a follower whether its leader was stalled (GroupOptions.Stalled) when it sent the latest append.
func (g *Group) Needed() bool { return g.needed.Load() }

// Consumer implements raft.Transport.
func (g *Group) Consumer() <-chan raft.RPC { return g.consumer }

// LocalAddr implements raft.Transport: the broker's ID.
func (g *Group) LocalAddr() raft.ServerAddress { return g.t.cfg.Local }

// EncodePeer implements raft.Transport. raft calls it for every request and response; nobody changes the result.
func (g *Group) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte {
	if addr == g.t.cfg.Local {
		return g.local
	}
	return []byte(addr)
}

// DecodePeer implements raft.Transport.
func (g *Group) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler implements raft.Transport. raft sets the handler when it runs, and heartbeats are refused until
// then. The handler is never called (see serveHeartbeat).
func (g *Group) SetHeartbeatHandler(func(rpc raft.RPC)) { g.ready.Store(true) }

// failure puts the group and the peer into an error and translates the reasons that are the group's own.
func (g *Group) failure(what string, target raft.ServerAddress, err error) error {
	if errors.Is(err, errStopped) {
		err = ErrGroupClosed
	}
	return fmt.Errorf("raft group %d: %s to broker %s: %w", g.id, what, target, err)
}

// AppendEntries implements raft.Transport. args.Entries may be shorter afterwards; see the package comment.
func (g *Group) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if isHeartbeat(args) {
		err := g.awaitBack(target)
		if err == nil {
			err = g.heartbeat(id, target, args, resp, g.opts.Prompt, g.closed)
		}
		if err != nil {
			return g.failure("heartbeat", target, err)
		}
		return nil
	}
	g.grew(args)
	g.carries(target, args)
	send := g.appendOnce
	paced := g.takesSlowLane(args)
	if paced {
		send = g.catchUp
	}
	err := send(id, target, args, resp)
	if errors.Is(err, errReplaced) && g.trimmed(args) {
		// After an error raft may make the same request for ever. After a refusal it goes back, and so to a snapshot.
		*resp = raft.AppendEntriesResponse{Term: args.Term, LastLog: args.PrevLogEntry}
		return nil
	}
	if err != nil {
		args.Entries = nil // so that they take no memory during the wait
		g.redial(target)
		return g.failure("append entries", target, err)
	}
	backlogLeft := paced && lastIndex(args) < args.LeaderCommitIndex // a pipeline would not pace it
	g.note(id, backlogLeft || behind(args, 1))
	g.heard(id, args, resp)
	return nil
}

// appendOnce sends one frame's worth of entries and waits for the answer. This disk works meanwhile, and raft hears the
// answer only when the entries are durable here too, or on a majority of other voters.
func (g *Group) appendOnce(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	c, err := g.liveConn(target)
	if err != nil {
		return err
	}
	args.Entries = args.Entries[:fitting(args.Entries, c.appendLimit())]
	sent := g.newSentAppend(id, args)
	cl, err := g.sendEntries(c, sent, args, newCall(kindAppendReply, resp), false, g.closed)
	if err != nil {
		return err
	}
	sent.beginFlush()
	if err := c.wait(cl, g.closed, errStopped); err != nil {
		return err
	}
	if !resp.Success { // raft counts nothing
		return nil
	}
	return sent.awaitDisks()
}

// sendAppend sends one frame's worth of entries, and returns cl, registered, or frees it. With lazy, the request and
// its reply may wait to share a write.
//
// It returns when the entries are durable here, or on a majority of other voters. Entries that are proposed meanwhile
// go into the next request together.
func (g *Group) sendAppend(c *conn, server raft.ServerID, args *raft.AppendEntriesRequest, cl *call, lazy bool,
	stop <-chan struct{}) (*call, error) {
	sent := g.newSentAppend(server, args)
	cl, err := g.sendEntries(c, sent, args, cl, lazy, stop)
	if err != nil {
		return nil, err
	}
	sent.beginFlush()
	if err := sent.awaitDisks(); err != nil {
		c.abandon(cl)
		cl.free()
		return nil, err
	}
	return cl, nil
}

// lastIndex is the index up to which a follower that accepts the request has its leader's log.
func lastIndex(args *raft.AppendEntriesRequest) uint64 {
	return args.PrevLogEntry + uint64(len(args.Entries))
}

func (g *Group) flush(index uint64) error {
	if g.opts.Flush == nil {
		return nil
	}
	began := g.t.now()
	err := g.opts.Flush(index)
	g.t.flushTimes.note(g.t.now() - began)
	return err
}

// flushFor is flush in a follower, for a request with these flags.
func (g *Group) flushFor(flags uint8, index uint64) error {
	if g.mustSync(flags) {
		return g.opts.Sync()
	}
	return g.flush(index)
}

// mustSync says that the leader of a request with these flags counts on a sync that Flush would not make.
func (g *Group) mustSync(flags uint8) bool {
	return flags&flagSync != 0 && g.opts.Syncs != nil && !g.opts.Syncs()
}

// sendEntries is the half of sendAppend that sends.
func (g *Group) sendEntries(c *conn, sent sentAppend, args *raft.AppendEntriesRequest, cl *call, lazy bool,
	stop <-chan struct{}) (*call, error) {
	cl.sent = sent
	server := sent.server
	flags := uint8(0)
	if lazy {
		flags = flagLazy
	}
	if g.opts.Syncs != nil && sent.syncs {
		flags |= flagSync
	}
	args, release, err := g.load(c, args, stop)
	if err != nil {
		cl.free()
		return nil, err
	}
	defer release()
	flags |= g.urgency(c) // after the load, which may have waited
	timeout := g.t.cfg.AppendTimeout + c.transit(c.out.held()+c.out.waiting.Load()+entryBytes(args.Entries))
	return g.sendRequest(c, cl, timeout, func(id uint64) (*frame, error) {
		f, err := encodeAppend(header{flags: flags, id: id, group: g.id, target: serverHash(server)}, args, g.opts.PayloadSum)
		if err == nil && f.size-headerSize > g.t.cfg.MaxFrameBytes {
			err = fmt.Errorf("append entries of %d bytes after index %d: %w", f.size, args.PrevLogEntry, ErrTooLarge)
		}
		if err == nil {
			f.lazy = lazy
		}
		return f, err
	}, stop)
}

// sendRequest registers the call, then sends its request. After an error the call is gone.
func (g *Group) sendRequest(
	c *conn, cl *call, timeout time.Duration, encode func(id uint64) (*frame, error), stop <-chan struct{},
) (*call, error) {
	if err := c.register(cl, timeout); err != nil {
		cl.free()
		return nil, err
	}
	f, err := encode(cl.id)
	if err == nil {
		err = c.send(f, stop)
	}
	if err != nil {
		c.abandon(cl)
		cl.free()
		return nil, err
	}
	return cl, nil
}

// fitting is how many entries, at least one if there is any, have at most limit bytes together.
func fitting(entries []*raft.Log, limit int) int {
	size := 0
	for i, l := range entries {
		size += entryFixed + logBytes(l)
		if size > limit && i > 0 {
			return i
		}
	}
	return len(entries)
}

// RequestVote implements raft.Transport.
func (g *Group) RequestVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	return g.control("vote request", id, target, header{kind: kindVote}, resp, args.RPCHeader, args.Candidate,
		func(e *encoder) { e.voteRequest(args) })
}

// RequestPreVote implements raft.WithPreVote.
func (g *Group) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	v := &raft.RequestVoteRequest{RPCHeader: args.RPCHeader, Candidate: args.Addr,
		Term: args.Term, LastLogIndex: args.LastLogIndex, LastLogTerm: args.LastLogTerm}
	return g.control("pre-vote request", id, target, header{kind: kindPreVote}, resp, args.RPCHeader, args.Addr,
		func(e *encoder) { e.voteRequest(v) })
}

// TimeoutNow implements raft.Transport.
func (g *Group) TimeoutNow(
	id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	return g.control("leadership transfer", id, target, header{kind: kindTimeoutNow}, resp, args.RPCHeader, args.Addr,
		func(e *encoder) { e.names(args.RPCHeader, args.Addr) })
}

// control sends one small request on the control connection and waits for its reply, whose kind is the next number.
func (g *Group) control(
	what string, server raft.ServerID, target raft.ServerAddress, h header, resp any, names raft.RPCHeader, leader []byte,
	put func(*encoder),
) error {
	h.group, h.target = g.id, serverHash(server)
	err := checkNames(names.ID, names.Addr, leader)
	if err == nil {
		err = g.controlOnce(target, h, resp, put)
	}
	if err != nil {
		return g.failure(what, target, err)
	}
	return nil
}

func (g *Group) controlOnce(target raft.ServerAddress, h header, resp any, put func(*encoder)) error {
	c, err := g.t.connTo(target, purposeControl, g.closed)
	if err != nil {
		return err
	}
	cl, err := g.sendRequest(c, newCall(h.kind+1, resp), g.t.cfg.ControlTimeout, func(id uint64) (*frame, error) {
		e, pooled := newEncoder(128)
		put(e)
		h.id = id
		return seal(h, e, pooled), nil
	}, g.closed)
	if err != nil {
		return err
	}
	return c.wait(cl, g.closed, errStopped)
}
