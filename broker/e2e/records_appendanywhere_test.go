package e2e

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// TestAppendAnywhere: a broker appends to a partition that another one leads, and finds the next leader when that one
// dies.
func TestAppendAnywhere(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("t", 1, 3)
	c.WaitReplicated("t", 0, 1, 2, 3)
	ctx, cancel := c.Context()
	defer cancel()
	producer, err := c.Broker(1).InitProducer(ctx)
	if err != nil {
		t.Fatal(err)
	}
	next := int32(0) // sequence, and offset
	appendFrom := func(id api.BrokerID) {
		t.Helper()
		batch := recordtest.Strings([]string{"v"}, recordtest.Producer(producer.ID, producer.Epoch, next))
		res, err := c.Broker(id).AppendAnywhere(ctx,
			api.AppendRequest{TopicPartition: api.TopicPartition{Topic: "t"}, Batch: batch})
		if err != nil || res.BaseOffset != record.Offset(next) {
			t.Fatalf("from broker %d: %+v, %v", id, res, err)
		}
		next++
	}
	for _, id := range c.Running() {
		appendFrom(id)
	}
	req := api.AppendRequest{TopicPartition: api.TopicPartition{Topic: "t"}, Batch: recordtest.Strings([]string{"v"}),
		Expected: new(record.Offset)}
	if _, err := c.Broker(c.Running()[0]).AppendAnywhere(ctx, req); api.CodeOf(err) != api.CodeExpectedOffsetMismatch {
		t.Errorf("a leader's refusal: %v", err)
	}
	c.Crash(c.Leader("t", 0))
	for _, id := range c.Running() {
		appendFrom(id)
	}
}

// failingPeers lose the answer to the first call, if loses is set. No other call arrives.
type failingPeers struct {
	calls.Peers
	loses atomic.Bool
}

func (p *failingPeers) Call(ctx context.Context, to raft.ServerAddress, m transport.Method, b []byte) ([]byte, error) {
	if !p.loses.Swap(false) {
		return nil, transport.ErrUnreachable
	}
	_, _ = p.Peers.Call(ctx, to, m, b)
	return nil, transport.ErrConnLost
}

// TestAppendToUnreachableLeader: the caller's time ends while the leader cannot be reached. The caller may try again.
// If an earlier attempt may have stored the batch, the caller hears that the outcome is unknown.
func TestAppendToUnreachableLeader(t *testing.T) {
	t.Parallel()
	c := oneBroker(t)
	c.CreateTopic("t", 1, 1)
	c.Produce("t", 0, "a")
	for _, loses := range []bool{false, true} {
		ctx, cancel := context.WithTimeout(t.Context(), 250*time.Millisecond)
		err := inside(c.Broker(1)).AppendBy(ctx, func(real calls.Peers) calls.Peers {
			p := &failingPeers{Peers: real}
			p.loses.Store(loses)
			return p
		}, api.AppendRequest{TopicPartition: api.TopicPartition{Topic: "t"},
			Batch: recordtest.Strings([]string{"v"}, recordtest.Producer(7, 0, 0))})
		cancel()
		if code := api.CodeOf(err); !code.Retriable() || loses && code != api.CodeRequestTimedOut {
			t.Errorf("an answer was lost: %t; %v: %v", loses, code, err)
		}
	}
}
