package transport

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// sharedBytes is the size up to which an append is answered together with those of other groups.
const sharedBytes = 128 << 10

// arrangeAnswer decides who waits for raft's answer to a request: the answerer of its connection, or a goroutine of
// its own. Replies name their requests, so their order does not matter. mu is held.
func (g *Group) arrangeAnswer(s *served) {
	shared := false
	if c, ok := s.to.(*conn); ok && c.answerer != nil && g.mayShare(s) {
		shared = c.answerer.add(s)
	}
	if !shared {
		s.answerApart()
	}
}

// mayShare says that a request will wait for a shared sync, and that raft is expected to answer it without waiting for
// the disk. A group that has lately kept the answerer waiting stays apart. mu is held.
func (g *Group) mayShare(s *served) bool {
	req, ok := s.rpc.Command.(*raft.AppendEntriesRequest)
	slow := g.apart.Load() > 0 || g.before(g.slowUntil.Load())
	return ok && g.sharesSyncs() && s.size <= sharedBytes && !slow && onlyCommands(req)
}

// sharesSyncs says that the group waits for the disk, and can do so together with others.
func (g *Group) sharesSyncs() bool {
	return g.opts.PrepareFlush != nil && (g.opts.Syncs == nil || g.opts.Syncs())
}

func onlyCommands(req *raft.AppendEntriesRequest) bool {
	return !slices.ContainsFunc(req.Entries, func(l *raft.Log) bool { return l.Type != raft.LogCommand })
}

// answerApart starts a goroutine that answers the request.
func (s *served) answerApart() {
	s.apart = true
	s.group.apart.Add(1)
	go s.awaitAndAnswer()
}

func (s *served) awaitAndAnswer() {
	g := s.group
	if !s.answered {
		select {
		case s.answer = <-s.reply:
		case <-g.closed:
			g.release(s) // but s is not freed, as raft could answer it yet
			s.refuse(codeGroupClosed, ErrGroupClosed)
			g.wg.Done()
			return
		}
	}
	err := g.check(s, s.answer)
	g.release(s)
	if err != nil {
		s.refuse(codeRaft, err)
	} else {
		s.to.respond(s.h, s.answer.Response)
	}
	s.free()
	g.wg.Done()
}

// release takes a request off the limits of the group and of the transport.
func (g *Group) release(s *served) {
	g.receiveWindow().leave(1, s.size)
	if s.apart {
		g.apart.Add(-1)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.serving--
}

// prepareCheck tells whether check will wait for no more than a sync that all groups share. s is an append that raft
// has answered.
func (g *Group) prepareCheck(s *served) (shared bool) {
	resp, ok := s.answer.Response.(*raft.AppendEntriesResponse)
	if s.answer.Error != nil || !ok || !resp.Success {
		return true
	}
	return !g.mustSync(s.h.flags) && g.opts.PrepareFlush(lastIndex(s.rpc.Command.(*raft.AppendEntriesRequest)))
}

// check returns the error to send instead of the response. It returns when the entries that the response acknowledges
// are durable. Raft takes the next requests meanwhile, and their entries share the next sync.
func (g *Group) check(s *served, r raft.RPCResponse) error {
	if r.Error != nil {
		return r.Error
	}
	req, isAppend := s.rpc.Command.(*raft.AppendEntriesRequest)
	resp, ok := r.Response.(*raft.AppendEntriesResponse)
	if s.h.kind == kindHeartbeats || !isAppend || !ok {
		return nil
	}
	if resp.Success {
		if n := len(req.Entries); n > 0 && req.Entries[n-1].Type == raft.LogCommand {
			g.quietFrom.Store(int64(g.t.now() + quietAfter))
		}
		if err := g.flushFor(s.h.flags, lastIndex(req)); err != nil {
			return err
		}
		g.acknowledged(req)
	}
	if g.opts.CheckResponse == nil || resp.Term > req.Term {
		return nil
	}
	return g.opts.CheckResponse(req, resp)
}

func encodeReply(h header, response any) *frame {
	e, pooled := newEncoder(128)
	switch r := response.(type) {
	case *raft.AppendEntriesResponse:
		h.kind = kindAppendReply
		e.appendReply(r)
	case *raft.RequestVoteResponse:
		h.kind = kindVoteReply
		e.voteReply(r.RPCHeader, r.Term, r.Granted)
	case *raft.RequestPreVoteResponse:
		h.kind = kindPreVoteReply
		e.voteReply(r.RPCHeader, r.Term, r.Granted)
	case *raft.TimeoutNowResponse:
		h.kind = kindTimeoutNowReply
		e.names(r.RPCHeader, r.Addr)
	case *raft.InstallSnapshotResponse:
		h.kind = kindSnapshotReply
		e.voteReply(r.RPCHeader, r.Term, r.Success)
	default:
		return errorFrame(h, codeRaft, 0, fmt.Sprintf("unexpected response %T", response))
	}
	h.code, h.flags = 0, 0
	return seal(h, e, pooled)
}
