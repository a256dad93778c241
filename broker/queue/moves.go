package queue

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
)

// Moves returns the gate that all dead letters pass. It is for the broker that owns the partition.
func (s *Service) Moves() *moves.Gate { return &s.gate }

// beginReject begins the move of messages that a worker has rejected.
func (t *term) beginReject(ctx context.Context, settings *Settings) (end func(), _ error) {
	if !settings.buries() {
		return func() {}, nil
	}
	end, err := t.s.gate.BeginRequest(ctx)
	if err == nil && t.Over() {
		end()
		return nil, t.Ended()
	}
	return end, err
}

// moveOf returns the move of discarded messages. It accepts those that are reported as stored.
func (g *groupTerm) moveOf(list []Settlement) moves.Move {
	return moves.Move{Gate: &g.t.s.gate, OnReport: func(stored []int, waitsFor error) bool {
		g.t.stalls.explain(g.name, waitsFor)
		if len(stored) == 0 {
			return true
		}
		ev := &Settle{Group: g.name}
		for _, i := range stored {
			ev.Items = append(ev.Items, list[i].Item)
		}
		_, err := g.t.propose(g.ctx, ev)
		return err == nil
	}}
}

// Schedules reports whether the queue's own group has Policy.Scheduler.
func (s *Service) Schedules() bool { return s.cfg.Settings("").policy.schedules() }
