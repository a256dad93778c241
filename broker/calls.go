package broker

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/peers/relay"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition"
)

// What brokers ask one another.
var (
	methodStopping = calls.Method[struct{}, stopState]{Number: peercall.BrokerStopping, Request: calls.Nothing,
		Response: stopStateFields}
	// methodClock asks what a machine's own clock says, in Unix ms.
	methodClock = calls.Method[struct{}, int64]{Number: peercall.BrokerClock, Request: calls.Nothing,
		Response: calls.Int[int64]}
	// methodAddr asks for the advertised address of a protocol.
	methodAddr = calls.Method[string, string]{
		Number: peercall.BrokerAddress, Request: calls.String[string], Response: calls.String[string],
	}
)

// handleCalls registers all methods. They answer as soon as the transport listens.
func (b *Broker) handleCalls() {
	b.calls = calls.Contained(relay.New(b.transport, b.relayVia), b.panics)
	handle(b, route.SyncMethod, b.onSync)
	handle(b, methodAddr, func(_ context.Context, protocol string) (string, error) { return b.Addr(protocol), nil })
	handle(b, methodStalls, func(context.Context, struct{}) ([]string, error) { return b.localWarnings(), nil })
	handle(b, methodLeader, func(_ context.Context, tp api.TopicPartition) (api.BrokerID, error) {
		return b.route.FindLeader(tp)
	})
	methodHears.Handle(b.calls, func(_ context.Context, id api.BrokerID) (bool, error) { return b.hears(id), nil })
	methodStopping.Handle(b.transport, b.onStopState)
	methodClock.Handle(b.transport, func(context.Context, struct{}) (int64, error) {
		return b.cfg.Seams.Clock().UnixMilli(), nil
	})
}

func handle[Req, Resp any](b *Broker, m calls.Method[Req, Resp], serve func(context.Context, Req) (Resp, error)) {
	m.Handle(b.calls, serveStarted(b, serve))
}

// serveStarted refuses calls while the broker is starting, and gives errors their codes.
func serveStarted[Req, Resp any](
	b *Broker, serve func(context.Context, Req) (Resp, error),
) func(context.Context, Req) (Resp, error) {
	return func(ctx context.Context, req Req) (Resp, error) {
		if !b.up.Load() {
			return *new(Resp), api.Errorf(api.CodeLeaderNotAvailable, "broker %d is starting", b.cfg.ID)
		}
		resp, err := serve(ctx, req)
		return resp, b.route.Error(err, nil)
	}
}

// onProblems tells of a new data directory, which the caller's metadata and gossip may not know of yet. Nor can a
// broker say that its replicas are well before it knows which ones it should have.
func (b *Broker) onProblems(_ context.Context, onRecord string) ([]api.PartitionProblem, error) {
	switch {
	case onRecord != "" && onRecord != b.identity.Incarnation():
		return []api.PartitionProblem{api.ClusterProblem("all replicas lost with the disk of broker %d", b.cfg.ID)}, nil
	case !isClosed(b.ready):
		return append(b.problemsAndPanics(), api.ClusterProblem("broker %d is not ready yet", b.cfg.ID)), nil
	}
	return slices.Concat(b.problemsAndPanics(), b.addressProblems(), b.storage.Problems(), b.memoryProblems(),
		b.connectionProblems(), b.tlsProblems()), nil
}

// problemsAndPanics lists the problems of this broker's replicas, and its recent panics.
func (b *Broker) problemsAndPanics() []api.PartitionProblem {
	out := b.replicas.Problems()
	out = append(out, b.backups.Problems()...)
	for _, line := range b.panics.Recent() {
		out = append(out, api.ClusterProblem("broker %d: %s; its log has the stack", b.cfg.ID, line))
	}
	return out
}

func (b *Broker) addrOf(ctx context.Context, id api.BrokerID, protocol string) (string, error) {
	switch id {
	case b.cfg.ID:
		return b.Addr(protocol), nil
	case api.NoBroker:
		return "", api.Errorf(api.CodeLeaderNotAvailable, "no leader is known")
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return methodAddr.Call(ctx, b.calls, metadata.ServerAddress(id), protocol)
}

func (b *Broker) onSync(ctx context.Context, _ struct{}) (bool, error) {
	return b.route.Sync(ctx) && b.replicas.AwaitPass(ctx) == nil, nil
}

// LocalReplica describes this broker's replica of a partition, for tests and tools; false if there is none, or it is
// not open.
func (b *Broker) LocalReplica(tp api.TopicPartition) (partition.Status, bool) {
	if r := b.admin.ReplicaHere(tp); r != nil {
		return r.Status(), true
	}
	return partition.Status{}, false
}
