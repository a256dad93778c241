package pulsar

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// writeBytes is how much a consumer encodes before it writes, and limitedWriteBytes under a memory limit.
const writeBytes, limitedWriteBytes = 256 << 10, 16 << 10

// consumer is a client's consumer of one partition. stop ends its goroutine, which closes done after its last frame.
type consumer struct {
	conn     *conn
	id       uint64
	hasEpoch bool
	ctx      context.Context
	stop     context.CancelCauseFunc
	done     chan struct{}
	memory   server.Account
	// unsubscribing holds back the notice that would make the client create the subscription again.
	unsubscribing sync.Mutex
	// lastAck is closed when the latest acknowledgement in a transaction has been checked. The reader owns the field.
	lastAck chan struct{}

	// These are set before ready.
	pulsar.Consumer
	target target
	group  string // whose ACLs protect the subscription
	ready  atomic.Bool
}

// attached returns nil unless the consumer has subscribed.
func (c *conn) attached(id uint64) *consumer {
	if k := c.consumers.get(id); k != nil && k.ready.Load() {
		return k
	}
	return nil
}

func (c *conn) subscribe(f *frame, r *wire.Subscribe) error {
	k := &consumer{conn: c, id: r.ConsumerID, hasEpoch: r.Epoch != nil, done: make(chan struct{})}
	k.ctx, k.stop = context.WithCancelCause(c.ctx)
	old := c.consumers.get(k.id)
	if old != nil { // the client has given up on it, and has discarded its messages
		old.stop(errClientClosed)
		c.consumers.remove(k.id, old)
	}
	err := c.consumers.add(k.id, k)
	return request(c, f, r.RequestID, func(ctx context.Context, r *wire.Subscribe) (any, error) {
		if err == nil && old != nil {
			err = await(ctx, old.done)
		}
		if err == nil {
			err = c.charge(ctx, &k.memory, consumerBytes(r))
		}
		if err == nil {
			err = c.atLeader(ctx, r.Topic, orTrue(r.CreateTopic), func(t target) error { return k.attach(ctx, r, t) })
		}
		if err != nil {
			k.finish()
			return nil, err
		}
		k.ready.Store(true)
		c.send(&wire.Success{RequestID: r.RequestID})
		c.spawn(k.run)
		if k.target.Deduplicate && orTrue(r.Durable) {
			c.spawn(func() { c.server.followHistory(k.ctx, k.target) })
		}
		return nil, nil
	})
}

func (k *consumer) attach(ctx context.Context, r *wire.Subscribe, t target) (err error) {
	c, kind := k.conn, pulsar.Type(r.Type)
	switch {
	case kind < pulsar.Exclusive || kind > pulsar.KeyShared:
		return refuse(wire.NotAllowed, "unknown subscription type %d", r.Type)
	case r.ReadCompacted && (kind == pulsar.Shared || kind == pulsar.KeyShared):
		return refuse(wire.NotAllowed, "readCompacted needs an Exclusive or Failover subscription")
	}
	unregistered, err := c.server.admin.CheckSchema(ctx, t.broker, t.name, schemaOf(r.Schema))
	if err != nil {
		return err
	}
	anySchema := unregistered || r.Schema != nil && r.Schema.Type == wire.AutoConsume
	req := pulsar.SubscribeRequest{
		Ref:  pulsar.Ref{TopicPartition: t.TopicPartition, Subscription: r.Subscription},
		Type: kind, Durable: orTrue(r.Durable), Start: t.startOf(r, c.server.host.Now()), Properties: mapOf(r.Properties),
		Partitioned: t.Partitions > 0, Sticky: r.KeyShared.Sticky, OutOfOrder: r.KeyShared.OutOfOrder, Ledger: t.Ledger,
		Client: pulsar.Client{Name: r.Name, Address: c.nc.RemoteAddr().String(), Version: c.version,
			Priority: r.Priority, Metadata: mapOf(r.Metadata), AnySchema: anySchema},
	}
	for _, hashes := range r.KeyShared.Ranges {
		req.Ranges = append(req.Ranges, pulsar.HashRange(hashes))
	}
	if k.hasEpoch = k.hasEpoch && int64(*r.Epoch) >= 0; k.hasEpoch {
		req.Epoch = *r.Epoch
	}
	req.ReadCompacted = r.ReadCompacted
	k.Consumer, err = subscribeTo(ctx, t, &req)
	k.target, k.group = t, req.Group()
	return err
}

func (t *target) startOf(r *wire.Subscribe, now time.Time) pulsar.Position {
	switch {
	case r.RollbackSeconds > 0:
		seconds := int64(min(r.RollbackSeconds, uint64(now.Unix())))
		return pulsar.Position{ByTime: true, TimeMs: now.UnixMilli() - 1000*seconds}
	case r.Start != nil && !orTrue(r.Durable):
		return pulsar.Position{Entry: t.entryOf(r.Start)}
	case r.Earliest:
		return pulsar.Position{Entry: pulsar.Earliest}
	}
	return pulsar.Position{Entry: pulsar.Latest}
}

func (k *consumer) run() {
	defer k.finish()
	defer k.Close()
	c, err := k.conn, error(nil)
	defer c.server.enforce(&grant{&k.target, api.OpRead, k.group, k.stop})()
	for err == nil && k.ctx.Err() == nil && server.Pause(k.ctx, k.target.broker.Throttled(api.UsesFetch)) {
		err = k.deliver()
	}
	k.Close()
	k.unsubscribing.Lock()
	defer k.unsubscribing.Unlock()
	c.consumers.remove(k.id, k)
	if k.ctx.Err() == nil || context.Cause(k.ctx) == errRevoked {
		c.server.Logger.Debug("Pulsar consumer closed", "topic", k.target.name, "reason", err)
		c.send(&wire.CloseConsumer{ConsumerID: k.id, RequestID: wire.NoRequest})
	}
}

func (k *consumer) finish() {
	k.stop(nil)
	k.conn.consumers.remove(k.id, k)
	k.memory.Close()
	close(k.done)
}

func (k *consumer) deliver() error {
	c := k.conn
	ctx, memory := c.server.Deliveries.Begin(k.ctx, 0)
	defer memory.Close()
	memory.ChargeTo(c.caller.Principal)
	d, err := k.Next(ctx)
	if err != nil {
		return err
	}
	size := 2 * min(d.Bytes+64*len(d.Entries), writeBytes)
	if memory != nil {
		size = min(size, 2*limitedWriteBytes)
		if err := k.reserve(memory, &d); err != nil {
			return err
		}
	}
	defer memory.Sending(c.nc.Conn)()
	if d.ActiveChanged {
		c.send(&wire.ActiveConsumerChange{ConsumerID: k.id, Active: d.Active})
	}
	buffer := borrow(size)
	defer giveBack(buffer)
	out, m := (*buffer)[:0], &wire.Message{ConsumerID: k.id}
	if k.hasEpoch {
		m.Epoch = &d.Epoch
	}
	for i := range d.Entries {
		e := &d.Entries[i]
		m.ID, m.Redeliveries, m.AckSet = k.messageID(e.ID), e.Redeliveries, e.AckSet
		out = k.appendEntry(out, m, e)
		if len(out) >= max(size/2, limitedWriteBytes) || i == len(d.Entries)-1 {
			c.write(out)
			out = out[:0]
		}
	}
	return nil
}

// reserve gets the memory for the encoded copy of a large entry, unless Next has reserved some. The subscription counts
// the entries themselves.
func (k *consumer) reserve(memory *server.Delivery, d *pulsar.Delivery) error {
	if memory.Reserved() {
		memory.Leave(int64(d.Memory))
		return nil
	}
	largest := 0
	for i := range d.Entries {
		size := 0
		for _, r := range d.Entries[i].Records {
			size += len(r.Key) + len(r.Value)
			for _, h := range r.Headers {
				size += len(h.Key) + len(h.Value)
			}
		}
		largest = max(largest, size)
	}
	if largest <= pulsar.SmallDelivery {
		return nil
	}
	reserved := memory.Enter(k.ctx, memlimit.WaitMax)
	if !reserved {
		return server.ErrNoMemory
	}
	memory.Leave(int64(largest))
	return nil
}

// appendEntry appends an entry's frame, or several frames if the client would refuse one.
func (k *consumer) appendEntry(out []byte, m *wire.Message, e *pulsar.Entry) []byte {
	limit, start := k.conn.server.maxMessage, len(out)
	var chunks []stored.Chunk
	out = wire.AppendWith(out, m, func(b []byte) []byte {
		whole := stored.Append(b, e, limit)
		if !stored.Fits(whole[len(b):], limit) {
			chunks = stored.Split(e, limit)
		}
		return whole
	})
	if chunks == nil {
		return out
	}
	k.Spend(len(chunks) - 1) // the client returns a permit for each chunk
	out = out[:start]
	for i := range chunks {
		part := *m
		if i < len(chunks)-1 {
			part.ID.Ledger += partLedger
		}
		out = wire.AppendWith(out, &part, chunks[i].Append)
	}
	return out
}

// closeConsumer responds when the consumer's acknowledgements are durable. If they are lost with the leader, the
// consumer is closed all the same.
func (c *conn) closeConsumer(f *frame, r *wire.CloseConsumer) error {
	k := c.consumers.get(r.ConsumerID)
	if k != nil {
		if k.stop(errClientClosed); k.ready.Load() {
			k.Close()
		}
	}
	return request(c, f, r.RequestID, func(ctx context.Context, r *wire.CloseConsumer) (any, error) {
		if k != nil && await(ctx, k.done) == nil && k.ready.Load() {
			_ = k.Flush(ctx)
		}
		return &wire.Success{RequestID: r.RequestID}, nil
	})
}
