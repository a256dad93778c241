package transport

import (
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// replier is where the answer to a request goes. h is the request's.
type replier interface {
	respond(h header, response any)
	refuse(h header, code uint16, err error)
}

func (c *conn) respond(h header, response any) {
	f := encodeReply(h, response)
	f.lazy = h.flags&flagLazy != 0
	c.post(f)
}

func (c *conn) refuse(h header, code uint16, err error) { c.post(errorFrame(h, code, 0, err.Error())) }

// served is one request from a peer, from its arrival to raft's answer.
type served struct {
	rpc   raft.RPC
	reply chan raft.RPCResponse // raft sends exactly once; buffered, so that raft never waits
	h     header
	size  int64
	to    replier
	// buffer is the payload of an append, which the request refers to.
	buffer []byte

	group    *Group
	apart    bool // a goroutine of its own answers it
	answered bool // by raft, with answer
	answer   raft.RPCResponse
}

var servedPool = sync.Pool{New: func() any { return &served{reply: make(chan raft.RPCResponse, 1)} }}

func newServed(h header, command any, size int, to replier) *served {
	s := servedPool.Get().(*served)
	s.rpc = raft.RPC{Command: command, RespChan: s.reply}
	s.h, s.size, s.to = h, int64(size), to
	return s
}

// free gives back a request that raft has answered, so that nobody will send on reply again.
func (s *served) free() {
	s.passBuffer()
	*s = served{reply: s.reply}
	servedPool.Put(s)
}

func (s *served) refuse(code uint16, err error) {
	s.to.refuse(s.h, code, err)
}

// serveAppend decodes a replication request and queues it for its group.
func (c *conn) serveAppend(h header, payload []byte) error {
	req, err := decodeAppend(payload)
	if err == nil {
		err = checkSender(c.peer, req.Addr)
	}
	if err != nil {
		return fmt.Errorf("append entries of raft group %d: %w", h.group, err)
	}
	s := newServed(h, req, len(payload), c.replierOf(h, len(payload)))
	s.buffer = payload
	c.t.deliver(s)
	return nil
}

// serveControl decodes a small request and queues it for its group.
func (c *conn) serveControl(h header, payload []byte) error {
	command, addr, err := decodeControl(h.kind, payload)
	if err == nil {
		err = checkSender(c.peer, addr)
	}
	if err != nil {
		return err
	}
	switch r := command.(type) {
	case *raft.RequestPreVoteRequest:
		if c.t.answerPreVote(h, r, c) {
			return nil
		}
	case *raft.RequestVoteRequest:
		c.t.admit(h, r)
	case *raft.TimeoutNowRequest:
		c.t.noteTransfer(h.group, c.peer)
		c.t.unstick(h.group)
	}
	c.t.deliver(newServed(h, command, len(payload), c))
	return nil
}

func decodeControl(k kind, payload []byte) (command any, addr []byte, err error) {
	d := &decoder{b: payload}
	switch k {
	case kindVote:
		r := d.voteRequest()
		command, addr = r, r.Addr
	case kindPreVote:
		r := d.preVoteRequest()
		command, addr = r, r.Addr
	case kindTimeoutNow:
		r := &raft.TimeoutNowRequest{}
		r.RPCHeader, _ = d.names()
		command, addr = r, r.Addr
	default:
		d.fail("frame of kind %d on a control connection", k)
	}
	return command, addr, d.end()
}

// deliver queues a request for its group, or refuses it. It never waits.
func (t *Transport) deliver(s *served) {
	code, err := t.tryDeliver(s)
	if code == codeOK {
		return
	}
	t.stats.Refused.Add(1)
	s.refuse(code, err)
	s.free()
}

func (t *Transport) tryDeliver(s *served) (uint16, error) {
	g := t.group(s.h.group)
	if g == nil {
		return codeUnknownGroup, ErrUnknownGroup
	}
	if !g.meant(s.h.target) {
		return codeWrongServer, ErrWrongServer
	}
	if g.receiveWindow().tryEnter(s.size) != nil {
		return codeBusy, ErrBusy
	}
	if s.h.kind == kindAppend {
		g.needed.Store(s.h.flags&flagNeeded != 0)
		g.skipTrimmed(s.rpc.Command.(*raft.AppendEntriesRequest))
	}
	code, err := g.enqueue(s)
	if code != codeOK {
		g.receiveWindow().leave(1, s.size)
	}
	return code, err
}

// skipTrimmed has a request begin where the log does, if it begins earlier. A leader that has lost answers sends
// entries again, which this replica may have trimmed since. raft would refuse them, and the leader only goes further
// back then.
//
// Trimmed entries were committed, so every leader whose term raft accepts has the same ones. If the request has a later
// term there than this log had, a quorum has lost committed entries. The terms then do not match, and raft refuses.
func (g *Group) skipTrimmed(r *raft.AppendEntriesRequest) {
	if g.opts.Start == nil {
		return
	}
	start, term := g.opts.Start()
	for r.PrevLogEntry < start && len(r.Entries) > 0 {
		r.PrevLogEntry, r.PrevLogTerm, r.Entries = r.Entries[0].Index, r.Entries[0].Term, r.Entries[1:]
	}
	if r.PrevLogEntry < start && r.PrevLogTerm <= term {
		r.PrevLogEntry, r.PrevLogTerm = start, term
	}
}

// meant tells whether a request is meant for this replica. Addresses in configurations are broker IDs, so after a
// broker lost a replica and got a new one, others may still address the old. If the new one, empty, answered, it would
// vote and acknowledge in the name of a server that knew more.
func (g *Group) meant(target uint64) bool {
	return target == 0 || g.server == 0 || target == g.server
}

// enqueue puts a request into raft's queue, and sees to it that it is answered. Only who holds mu fills the queue, so
// the send does not wait.
func (g *Group) enqueue(s *served) (uint16, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.ended:
		return codeGroupClosed, ErrGroupClosed
	case len(g.consumer) == cap(g.consumer) || g.serving > cap(g.consumer):
		return codeBusy, ErrBusy
	}
	if s.h.kind == kindAppend {
		g.paceCommit(s.rpc.Command.(*raft.AppendEntriesRequest), s.size)
	}
	s.group = g
	g.serving++
	g.wg.Add(1)
	g.consumer <- s.rpc
	g.arrangeAnswer(s)
	return codeOK, nil
}

// backlogged says that requests wait behind the one that raft or the disk is busy with. mu is held.
func (g *Group) backlogged() bool { return len(g.consumer) > 0 || g.serving > 1 }
