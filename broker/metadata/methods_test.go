package metadata

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/calls/callstest"
	"github.com/flotilla-log/flotilla/partition/transport"
)

func TestCallsCarryEverything(t *testing.T) {
	callstest.Carry(t, methodPropose.Method)
	callstest.Carry(t, methodProgress.Method)
	callstest.Carry(t, methodPledge.Method)
	callstest.Carry(t, methodBootstrap.Method)
}

func FuzzCalls(f *testing.F) {
	callstest.Fuzz(f,
		callstest.TargetOf(methodPropose.Method),
		callstest.TargetOf(methodProgress.Method),
		callstest.TargetOf(methodPledge.Method),
		callstest.TargetOf(methodBootstrap.Method),
	)
}

// older makes a broker one that knows the methods in JSON only.
func (n *testNode) older() {
	for _, m := range []transport.Method{
		methodPropose.Number, methodProgress.Number, methodPledge.Number, methodBootstrap.Number,
	} {
		n.trans.Handle(m, nil)
	}
}

// TestOlderBrokers: a cluster begins, and changes, whether its brokers know the methods in binary, in JSON only, or
// some of them this and some that.
func TestOlderBrokers(t *testing.T) {
	c := newTestCluster(t, 1, 2, 3)
	c.nodes[2].older()
	c.nodes[3].older()
	c.bootstrap()
	c.register(1, 2, 3)
	for _, n := range c.nodes {
		c.propose(n, topic("by-"+string(ServerAddress(n.id)), n.id))
		if err := n.Sync(c.ctx(patience)); err != nil {
			t.Error(err)
		}
	}
	leader := c.leader()
	leader.older()
	for _, n := range c.followers() {
		c.propose(n, topic("again-by-"+string(ServerAddress(n.id)), n.id))
		if err := n.Sync(c.ctx(patience)); err != nil {
			t.Error(err)
		}
		inc := n.cfg.Identity.Incarnation()
		c.eventually("it is caught up", func() bool { ok, _ := leader.CaughtUp(c.ctx(time.Second), n.id, inc); return ok })
	}
	c.ensureSame()
}

// TestOlderLeaderWithoutBarrier: an older broker that cannot make sure of what is committed says so within its answer.
func TestOlderLeaderWithoutBarrier(t *testing.T) {
	c := newTestCluster(t, 1, 2)
	c.nodes[2].older()
	c.nodes[2].trans.Handle(methodProgress.inJSON, nil)
	c.nodes[2].trans.Handle(methodProgress.inJSON, func(context.Context, raft.ServerAddress, []byte) ([]byte, error) {
		return []byte(`{"applied":0,"last_index":3,"server_id":"2-x","error":"node is not the leader"}`), nil
	})
	if p, err := c.nodes[1].progress(c.ctx(patience), "2", true); err == nil {
		t.Errorf("%+v is taken for an answer", p)
	}
}
