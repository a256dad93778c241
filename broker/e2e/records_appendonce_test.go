package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/records"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// steppedPeers hand each call to the test, which decides what becomes of it.
type steppedPeers struct {
	calls.Peers
	calls chan peerCall
}

type peerCall struct {
	deliver func() ([]byte, error)
	fate    chan error // nil: the call is delivered and answered
}

func (p *steppedPeers) Call(ctx context.Context, to raft.ServerAddress, m transport.Method, b []byte) ([]byte, error) {
	deliver := func() ([]byte, error) { return p.Peers.Call(context.WithoutCancel(ctx), to, m, b) }
	call := peerCall{deliver, make(chan error)}
	select {
	case p.calls <- call:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := <-call.fate; err != nil {
		return nil, err
	}
	return call.deliver()
}

func TestAppendOnce(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 2})
	c.CreateTopic("t", 1, 1)
	cfg := inside(c.Broker(others(c, c.Leader("t", 0))[0])).Route.Config
	peers := &steppedPeers{cfg.Peers, make(chan peerCall)}
	cfg.Peers, cfg.LeaderWait, cfg.AppendTimeout = peers, brokertest.Patience, brokertest.Patience
	router := route.New(cfg)
	defer router.Close()
	log := records.New(router, records.Config{})
	defer log.Close()
	start := func(value string) (<-chan error, context.CancelFunc) {
		ctx, giveUp := context.WithCancel(t.Context())
		outcome := make(chan error, 1)
		go func() {
			_, err := log.AppendOnce(ctx, api.AppendRequest{TopicPartition: api.TopicPartition{Topic: "t"},
				Batch: recordtest.Strings([]string{value})})
			outcome <- err
		}()
		return outcome, giveUp
	}
	deliver := func(call peerCall) {
		t.Helper()
		if _, err := call.deliver(); err != nil {
			t.Fatal(err)
		}
	}
	succeed := func(outcome <-chan error) {
		t.Helper()
		for {
			select {
			case call := <-peers.calls:
				call.fate <- nil
			case err := <-outcome:
				if err != nil {
					t.Fatal(err)
				}
				return
			}
		}
	}

	// The leader stores the batch, and its answer is lost.
	outcome, _ := start("answer lost")
	call := <-peers.calls
	deliver(call)
	call.fate <- transport.ErrConnLost
	succeed(outcome)

	// One caller gives up while its batch is in flight, and another while its batch waits behind that.
	outcome, giveUp := start("late")
	late := <-peers.calls
	behind, giveUpBehind := start("never sent")
	giveUpBehind()
	if err := <-behind; api.CodeOf(err) != api.CodeLeaderNotAvailable {
		t.Errorf("a batch that was not sent: %v", err)
	}
	giveUp()
	if err := <-outcome; api.CodeOf(err) != api.CodeRequestTimedOut {
		t.Errorf("a batch in flight: %v", err)
	}
	late.fate <- transport.ErrConnLost
	outcome, _ = start("next")
	succeed(outcome)
	deliver(late) // it must not be stored behind the next one

	var values []string
	for _, r := range c.ReadAll("t", 0) {
		values = append(values, string(r.Value))
	}
	if !slices.Equal(values, []string{"answer lost", "next"}) {
		t.Errorf("the partition has %q", values)
	}
}

// switchedPeers fail each call with an error, until that is set to nil. A call fails only when its time is up, so a
// relay's second call comes after AppendTimeout.
type switchedPeers struct {
	calls.Peers
	err    atomic.Pointer[error]
	failed atomic.Int64
}

func (p *switchedPeers) Call(ctx context.Context, to raft.ServerAddress, m transport.Method, b []byte) ([]byte, error) {
	if err := p.err.Load(); err != nil {
		p.failed.Add(1)
		<-ctx.Done()
		return nil, *err
	}
	return p.Peers.Call(ctx, to, m, b)
}

// TestRelayKeepsEachDeadline: an append waits beyond AppendTimeout if its caller does, and others do not wait with it.
func TestRelayKeepsEachDeadline(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 2})
	c.CreateTopic("t", 1, 1)
	cfg := inside(c.Broker(others(c, c.Leader("t", 0))[0])).Route.Config
	peers := &switchedPeers{Peers: cfg.Peers}
	cfg.Peers, cfg.LeaderWait, cfg.AppendTimeout = peers, brokertest.Patience, 300*time.Millisecond
	router := route.New(cfg)
	defer router.Close()
	log := records.New(router, records.Config{})
	defer log.Close()
	patient, cancel := c.Context()
	defer cancel()
	if _, err := log.InitProducer(patient); err != nil { // so that no append waits for a block of IDs
		t.Fatal(err)
	}
	start := func(ctx context.Context, value string) <-chan error {
		outcome := make(chan error, 1)
		req := api.AppendRequest{TopicPartition: api.TopicPartition{Topic: "t"}, Batch: recordtest.Strings([]string{value})}
		anywhere.Append(ctx, appender{log: log}, req, func(_ api.AppendResult, err error) { outcome <- err })
		return outcome
	}
	healAfterRetry := func() {
		t.Helper()
		c.Eventually("the relay tries again after AppendTimeout", func() error {
			if n := peers.failed.Load(); n < 2 {
				return fmt.Errorf("%d calls have failed", n)
			}
			return nil
		})
		peers.err.Store(nil)
	}

	peers.err.Store(&transport.ErrUnreachable)
	first := start(patient, "unreachable")
	if err := <-start(t.Context(), "hurried"); err == nil || anywhere.OutcomeUnknown(err) || patient.Err() != nil {
		t.Errorf("an append without a deadline: %v", err)
	}
	healAfterRetry()
	if err := <-first; err != nil {
		t.Errorf("an append with a long deadline: %v", err)
	}

	peers.failed.Store(0)
	peers.err.Store(&transport.ErrConnLost)
	second := start(patient, "in doubt")
	healAfterRetry()
	if err := <-second; err != nil {
		t.Errorf("an append in doubt with a long deadline: %v", err)
	}
	if stored := c.ReadAll("t", 0); len(stored) != 2 {
		t.Errorf("the partition has %d records", len(stored))
	}
}

// appender is the part of api.Log that anywhere.Append uses.
type appender struct {
	api.Log
	log *records.Log
}

func (a appender) AppendAsync(ctx context.Context, req api.AppendRequest, done func(api.AppendResult, error)) {
	a.log.AppendAsync(ctx, req, done)
}

// TestSendByFeatureLevel: brokers below level 9 have no relay, so a send has a producer ID only from that level on.
func TestSendByFeatureLevel(t *testing.T) {
	t.Parallel()
	for level, want := range map[feature.Level]bool{8: false, 9: true} {
		c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: release(feature.Range{Oldest: 1, Newest: level})})
		wantLevel(c, level)
		c.CreateTopic("jobs", 1, 1, "queue", "true")
		b := c.Broker(1)
		if _, err := b.InitProducer(t.Context()); err != nil { // so that the send need not wait for a block of IDs
			t.Fatal(err)
		}
		sent, err := b.SendMessages(t.Context(), "jobs", []api.Message{{Value: []byte("m")}})
		if err != nil || sent[0].Err != nil {
			t.Fatalf("level %d: %+v, %v", level, sent, err)
		}
		read, err := b.FetchAnywhere(t.Context(),
			api.FetchAnywhereRequest{TopicPartition: api.TopicPartition{Topic: "jobs"}})
		if err != nil {
			t.Fatal(err)
		}
		if h, err := record.ParseHeader(read.Batches[0]); err != nil || h.Idempotent() != want {
			t.Errorf("level %d: the batch has producer ID %d: %v", level, h.ProducerID, err)
		}
	}
}

// producerIDsOfABroker is how many producer IDs a broker reserves at a time.
const producerIDsOfABroker = 1000

// TestSendWithoutMetadataQuorum: the broker has used up its producer IDs, can get no more, and sends without one.
func TestSendWithoutMetadataQuorum(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{})
	c.CreateTopic("jobs", 1, 1, "queue", "true")
	leader := c.Leader("jobs", 0)
	for _, id := range others(c, leader) {
		c.Crash(id)
	}
	ctx, cancel := c.Context()
	defer cancel()
	for range producerIDsOfABroker {
		if _, err := c.Broker(leader).InitProducer(ctx); err != nil {
			t.Fatal(err)
		}
	}
	sent, err := c.Broker(leader).SendMessages(ctx, "jobs", []api.Message{{Value: []byte("m")}})
	if err != nil || sent[0].Err != nil {
		t.Errorf("%+v, %v", sent, err)
	}
}
