package transport

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// ForceSoleVoter makes this replica the only voter of a running group that has lost its majority. It appends the
// commands and the new configuration to the log, in a term that must be above raft's. end returns the end of the log.
// The caller must have made sure that no other replica can be elected, and has raft stand for election afterwards.
//
// raft.RecoverCluster would delete the log. Instead, raft gets the two requests that a leader of that term would send.
// The first has no entries. After it raft refuses all earlier leaders, so the end of the log stands still, and the
// second request replaces no entry. A crash in between leaves only the raised term.
func (g *Group) ForceSoleVoter(
	ctx context.Context, term uint64, end func() (index, term uint64), commands ...[]byte,
) error {
	req := yield(term)
	if _, err := g.askSelf(ctx, req); err != nil {
		return err
	}
	req = yield(term)
	req.PrevLogEntry, req.PrevLogTerm = end()
	add := func(t raft.LogType, data []byte) {
		req.Entries = append(req.Entries,
			&raft.Log{Index: lastIndex(req) + 1, Term: term, Type: t, Data: data, AppendedAt: time.Now()})
	}
	for _, c := range commands {
		add(raft.LogCommand, c)
	}
	self := raft.Server{Suffrage: raft.Voter, ID: g.opts.ServerID, Address: g.t.cfg.Local}
	add(raft.LogConfiguration, raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}}))
	resp, err := g.askSelf(ctx, req)
	if err != nil {
		return err
	}
	if !resp.Success {
		return fmt.Errorf("raft group %d: the forced configuration of term %d was not stored (the term is %d)",
			g.id, term, resp.Term)
	}
	return g.flush(lastIndex(req))
}

// askSelf puts a request into raft's queue, and waits for the answer.
func (g *Group) askSelf(ctx context.Context, req *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	answer := make(chan raft.RPCResponse, 1)
	if err := g.offer(raft.RPC{Command: req, RespChan: answer}); err != nil {
		return nil, fmt.Errorf("raft group %d: %w", g.id, err)
	}
	select {
	case r := <-answer:
		if r.Error != nil {
			return nil, fmt.Errorf("raft group %d: %w", g.id, r.Error)
		}
		return r.Response.(*raft.AppendEntriesResponse), nil
	case <-g.closed:
		return nil, fmt.Errorf("raft group %d: %w", g.id, ErrGroupClosed)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (g *Group) offer(rpc raft.RPC) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.ended:
		return ErrGroupClosed
	case len(g.consumer) == cap(g.consumer):
		return ErrBusy
	}
	g.consumer <- rpc
	return nil
}
