package election

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/transport"
)

func (r *replica) Standing(broker raft.ServerAddress) transport.Standing {
	defer r.lock()()
	return r.w.standings[broker]
}

func (r *replica) hang() {
	defer r.lock()()
	r.w.standings = map[raft.ServerAddress]transport.Standing{r.server.Address: transport.Hung}
}

func TestHungVoterCompletesAQuorum(t *testing.T) {
	run(t, 3, func(t *testing.T, w *world) {
		w.replicas[1].hang()
		w.kill(0, 1, 2)
		leadersWithin(t, w, 2*Stagger, "0", "2", "2")
	})
}

func TestHungVoterReplacesOneWhoseReplicaIsClosed(t *testing.T) {
	run(t, 5, func(t *testing.T, w *world) {
		w.replicas[1].hang()
		w.replicas[4].closed = true
		w.kill(0, 1, 2, 3)
		leadersWithin(t, w, 2*Stagger, "0", "2", "2", "2", "0")
	})
}

func TestHungVoterLeadsIfNoOtherCan(t *testing.T) {
	run(t, 3, func(t *testing.T, w *world) {
		w.replicas[1].hang()
		w.replicas[2].last = position{9, 1}
		w.kill(0, 1, 2)
		leadersWithin(t, w, hungDelay+5*Stagger, "0", "1", "1")
	})
}

func TestHungVoterIsLeftOutIfOthersSuffice(t *testing.T) {
	run(t, 5, func(t *testing.T, w *world) {
		hung := w.replicas[1]
		hung.hang()
		hung.last = position{11, 1}
		w.kill(0, 1, 2, 3, 4)
		leadersWithin(t, w, 2*Stagger, "0", "2", "2", "2", "2")
		defer hung.lock()()
		if hung.asked > 0 {
			t.Errorf("it was asked for %d pre-votes", hung.asked)
		}
	})
}

func TestHungCandidateHoldsNobodyBack(t *testing.T) {
	run(t, 5, func(t *testing.T, w *world) {
		w.replicas[1].hang()
		w.kill(0, 1, 2, 3, 4)
		req := &raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{ID: []byte("r1"), Addr: []byte("1")},
			Term: 2, LastLogIndex: 11, LastLogTerm: 1}
		for _, r := range w.replicas[2:] {
			if granted, _ := r.handler(req); !granted {
				t.Errorf("%s refuses the longest log", r.server.ID)
			}
		}
		leadersWithin(t, w, 2*Stagger, "0", "2", "2", "2", "2")
	})
}
