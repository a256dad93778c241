package metadata

import "github.com/hashicorp/raft"

// Publish tells a Node that its Config.Machine has applied the command at an index. A nil State leaves the node's State
// as it is.
type Publish func(index uint64, s *State)

// NewMachine returns an empty state machine that belongs to no Node, and a function that returns its State.
func NewMachine() (raft.FSM, func() *State) {
	f := newFSM()
	return f, f.state.Load
}

func (n *Node) machine() raft.FSM {
	f := n.fsm
	if n.cfg.Machine == nil {
		return f
	}
	return n.cfg.Machine(func(index uint64, s *State) {
		if s != nil && f.state.Swap(s) != s {
			f.changed.Notify()
		}
		f.index.Store(index)
		f.applied.Notify()
		f.onApply()
	})
}
