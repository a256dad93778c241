package topology

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/peers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wire"
)

const (
	callTimeout = 2 * time.Second
	// maxListBytes limits the client properties in one broker's list of connections.
	maxListBytes = 32 << 20
)

var (
	// methodQueues describes one queue at its home. Without a name, it lists the home's local queues.
	methodQueues = calls.Method[mq.Name, []registry.Entry]{Number: peercall.MessagingQueues, Request: nameFields,
		Response: calls.ListOf(queueFields)}
	// methodRegister asks a home to register a local queue. It answers false if the registry is full.
	methodRegister = calls.Method[mq.Name, bool]{Number: peercall.MessagingRegister, Request: nameFields,
		Response: calls.Bool}
	methodConnections = calls.Method[mq.Scope, []mq.ConnectionInfo]{Number: peercall.MessagingConnections,
		Response: calls.ListOf(connectionFields),
		Request: func(f *calls.Fields, s *mq.Scope) {
			calls.String(f, &s.VHost)
			calls.Bool(f, &s.Channels)
		}}
	// methodDisconnect answers whether the connection was open.
	methodDisconnect = calls.Method[mq.CloseConnection, bool]{Number: peercall.MessagingDisconnect,
		Response: calls.Bool,
		Request: func(f *calls.Fields, c *mq.CloseConnection) {
			ownerFields(f, &c.Owner)
			calls.String(f, &c.Reason)
		}}
)

func (t *Topology) handleCalls() {
	peers := t.route.Peers
	methodQueues.Handle(peers, t.onQueues)
	methodExchangeRates.Handle(peers, t.onExchangeRates)
	methodRegister.Handle(peers, func(ctx context.Context, name mq.Name) (bool, error) {
		if err := t.register(ctx, name); err != errFull {
			return true, err
		}
		return false, nil
	})
	methodConnections.Handle(peers, func(_ context.Context, scope mq.Scope) ([]mq.ConnectionInfo, error) {
		return t.describeConnections(scope), nil
	})
	methodUsage.Handle(peers, t.onUsage)
	methodDisconnect.Handle(peers, func(_ context.Context, req mq.CloseConnection) (bool, error) {
		c := get(t, t.connections, req.Owner)
		if c != nil {
			c.Disconnect(req.Reason)
		}
		return c != nil, nil
	})
}

// onQueues does not wait for a current copy: waiting calls could use up the capacity that polls need.
func (t *Topology) onQueues(_ context.Context, name mq.Name) (out []registry.Entry, _ error) {
	if !t.registry.IsCurrent() || t.lateChanges(tenancy.Of(name.VHost)) != nil {
		return nil, down(name)
	}
	if name.Name != "" {
		// In this order, a queue that is deleted in between is not reported as staying.
		err := t.checkStays(name)
		if q := get(t, t.queues, name); q.Queue != nil {
			out = append(out, queueEntry(q.QueueDefinition, q.ID, q.holder, declared))
		}
		return out, err
	}
	listed := func(q queue) bool { return q.local && inScope(name.VHost, q.Name.VHost) && !isReplyTo(q.Name.Name) }
	for _, q := range t.selectQueues(listed) {
		out = append(out, queueEntry(q.QueueDefinition, q.ID, parseName(q.Name).holder, declared))
	}
	return out, nil
}

// fromPeer returns a local queue of another broker.
func (t *Topology) fromPeer(e registry.Entry) queue {
	q := t.withSettings(e)
	q.local = true
	return q
}

func (t *Topology) askToRegister(ctx context.Context, q queue) error {
	if q.Home == t.route.ID {
		return t.register(ctx, q.Name)
	}
	ok, err := ask(ctx, t, methodRegister, q.Home, q.Name)
	if err == nil && !ok {
		return errFull
	}
	return err
}

func ask[Req, Resp any](
	ctx context.Context, t *Topology, m calls.Method[Req, Resp], id api.BrokerID, req Req,
) (Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := m.Call(ctx, t.route.Peers, metadata.ServerAddress(id), req)
	return resp, t.route.CallError(err, nil)
}

// askOthers joins the lists of the other brokers that have a lease and answer.
func askOthers[Req, T any](ctx context.Context, t *Topology, m calls.Method[Req, []T], req Req) []T {
	all, err := peers.Join(peers.AskAll(ctx, t.route.Peers, m, t.leasedOthers(), callTimeout, req))
	if err != nil {
		t.route.Logger.Debug("a broker is missing from a list of queues or connections", "error", err)
	}
	return all
}

func (t *Topology) leasedOthers() []api.BrokerID {
	return peers.Select(t.route.Metadata.Latest(), func(id api.BrokerID) bool {
		return id != t.route.ID && t.registry.Exists() && t.Leased(id)
	})
}

func nameFields(f *calls.Fields, n *mq.Name) {
	calls.String(f, &n.VHost)
	calls.String(f, &n.Name)
}

func ownerFields(f *calls.Fields, o *mq.Owner) {
	calls.Int(f, &o.Broker)
	calls.Uint(f, &o.Epoch)
	calls.Uint(f, &o.Serial)
}

func queueFields(f *calls.Fields, e *registry.Entry) {
	id := string(e.ID[:])
	for _, s := range []*string{&e.VHost, &e.Name, &e.Value, &id} {
		calls.String(f, s)
	}
	copy(e.ID[:], id)
	ownerFields(f, &e.Owner)
	calls.Bool(f, &e.AutoDelete)
	e.Revision = declared
}

func connectionFields(f *calls.Fields, c *mq.ConnectionInfo) {
	ownerFields(f, &c.Owner)
	for _, s := range []*string{&c.VHost, &c.User, &c.Protocol, &c.Mechanism, &c.Peer, &c.Local} {
		calls.String(f, s)
	}
	calls.Bool(f, &c.TLS)
	calls.Bool(f, &c.Blocked)
	calls.Int(f, &c.Channels)
	calls.Int(f, &c.Heartbeat)
	calls.Time(f, &c.Since)
	properties := putTable(nil, c.ClientProperties)
	if calls.Bytes(f, &properties); c.ClientProperties == nil {
		c.ClientProperties = readTable(new(wire.NewReader(properties)))
	}
	calls.List(f, &c.OpenChannels, channelFields)
	calls.Readings(f, &c.Traffic)
}

func channelFields(f *calls.Fields, c *mq.ChannelInfo) {
	calls.Uint(f, &c.Number)
	calls.Bool(f, &c.Confirms)
	calls.Bool(f, &c.Transactional)
	for _, n := range []*int{
		&c.Prefetch, &c.GlobalPrefetch, &c.Consumers, &c.Unacknowledged, &c.Unconfirmed, &c.Uncommitted, &c.UncommittedAcks,
	} {
		calls.Int(f, n)
	}
	calls.Readings(f, &c.Rates)
}
