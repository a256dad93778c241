package pulsar

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/rate"
)

const producerMetadataMax = 4 << 10

// producer is a client's producer for one partition. stop ends its goroutine, which closes done when none of its
// appends is in flight.
type producer struct {
	conn      *conn
	id, epoch uint64
	name      string
	userNamed bool
	mode      wire.AccessMode
	ctx       context.Context
	stop      context.CancelCauseFunc
	done      chan struct{}
	wake      chan struct{}
	memory    server.Account
	meter     rate.Meter

	target target
	topic  *topic
	unlist func() // removes it from the statistics
	// The topic sets these before it closes admitted.
	admitted     chan struct{}
	topicEpoch   *int64
	predecessors []chan struct{}

	mu      sync.Mutex
	open    bool // sends are accepted
	closing bool // by the client
	inbox   []*entry
}

// succeeds reports whether p is the same producer after a reconnection. Two clients may choose the same name, but not
// be given one.
func (p *producer) succeeds(old *producer) bool {
	return p.name == old.name && p.id == old.id && p.epoch > old.epoch && !p.userNamed && !old.userNamed &&
		p.conn.caller.Principal == old.conn.caller.Principal
}

func (c *conn) createProducer(f *frame, r *wire.Producer) error {
	p := &producer{conn: c, id: r.ProducerID, epoch: r.Epoch, mode: r.Mode, topicEpoch: r.TopicEpoch,
		name: cmp.Or(r.Name, "flotilla-"+rand.Text()[:16]), userNamed: r.Name != "" && orTrue(r.UserNamed),
		done: make(chan struct{}), admitted: make(chan struct{}), wake: make(chan struct{}, 1)}
	p.ctx, p.stop = context.WithCancelCause(c.ctx)
	if old := c.producers.get(p.id); old != nil { // the client has given up on it
		old.stop(errClientClosed)
		c.producers.remove(p.id, old)
	}
	if c.highestProducer == nil || p.id > *c.highestProducer {
		c.highestProducer = new(p.id)
	}
	err := c.producers.add(p.id, p)
	return request(c, f, r.RequestID, func(ctx context.Context, r *wire.Producer) (any, error) {
		if err == nil {
			err = c.charge(ctx, &p.memory, producerBytes(r))
		}
		if err == nil {
			err = c.atLeader(ctx, r.Topic, true, func(t target) error { return p.start(ctx, r, t) })
		}
		if err != nil {
			p.finish()
		}
		return nil, err
	})
}

// start leaves the response to the producer's goroutine, unless it fails.
func (p *producer) start(ctx context.Context, r *wire.Producer, t target) error {
	switch {
	case len(p.name) > nameMax:
		return refuse(wire.NotAllowed, "a producer's name may have %d bytes", nameMax)
	case len(wire.Marshal(nil, &wire.Producer{Metadata: r.Metadata})) > producerMetadataMax:
		return refuse(wire.NotAllowed, "a producer's properties may have %d bytes", producerMetadataMax)
	case t.name.NonPersistent && r.InitialSubscription != "":
		return errNonPersistent
	case p.mode > wire.ExclusiveWithFencing:
		return refuse(wire.NotAllowed, "unknown access mode %d", p.mode)
	}
	c := p.conn
	leader, err := pulsar.Lead(ctx, t.broker, t.TopicPartition)
	if err != nil {
		return err
	}
	if leader.Ledger() != t.Ledger { // the topic was recreated meanwhile
		return errMoved
	}
	if p.mode != wire.Shared {
		if err := leader.AwaitPredecessor(ctx); err != nil {
			return err
		}
	}
	if err := leader.CheckBacklog(ctx); err != nil {
		return err
	}
	version, err := c.server.admin.AddSchema(ctx, t.broker, t.name, schemaOf(r.Schema))
	if err != nil {
		return err
	}
	if r.InitialSubscription != "" {
		err := pulsar.Alter(ctx, t.broker, pulsar.AlterRequest{Action: pulsar.Create,
			Ref: pulsar.Ref{TopicPartition: t.TopicPartition, Subscription: r.InitialSubscription},
			To:  pulsar.Position{Entry: pulsar.Earliest}})
		if err != nil && api.CodeOf(err) != pulsar.CodeExists {
			return err
		}
	}
	if p.topic, err = c.server.topicOf(leader, t); err != nil {
		return err
	}
	if err := p.checkReconnection(); err != nil {
		return err
	}
	p.target = t
	queued, err := p.topic.join(p)
	if err == nil {
		reply := &wire.ProducerSuccess{RequestID: r.RequestID, Name: p.name, LastSequence: -1,
			SchemaVersion: versionBytes(version)}
		p.unlist = leader.AddProducer(p.stats(r), p.admitted, func() { p.stop(errMoved) })
		c.spawn(func() { p.run(reply, queued) })
	}
	return err
}

func (p *producer) stats(r *wire.Producer) pulsar.ProducerStats {
	modes := [...]string{"Shared", "Exclusive", "WaitForExclusive", "ExclusiveWithFencing"}
	return pulsar.ProducerStats{Since: time.Now(), AccessMode: modes[p.mode], Meter: &p.meter, Client: pulsar.Client{
		Name: p.name, Address: p.conn.nc.RemoteAddr().String(), Version: p.conn.version, Metadata: mapOf(r.Metadata)}}
}

// countStored counts entries that have a receipt, with the size that the client has sent. Duplicates do not count.
func (p *producer) countStored(entries []*entry) {
	tally := p.meter.Tally()
	for _, e := range entries {
		if e.index < 0 {
			continue
		}
		messages := 1
		if size := e.metadata.BatchSize; size != nil {
			messages = int(*size)
		}
		tally.Add(rate.Published, messages)
		tally.Add(rate.PublishedBytes, len(e.content))
	}
}

func (p *producer) run(reply *wire.ProducerSuccess, queued bool) {
	c := p.conn
	defer p.finish()
	defer context.AfterFunc(p.topic.ctx, func() { p.stop(errMoved) })()
	defer c.server.enforce(&grant{target: &p.target, operation: api.OpWrite, stop: p.stop})()
	if queued {
		c.send(reply)
	}
	p.stop(p.serve(reply))
	c.producers.remove(p.id, p)
	if err := context.Cause(p.ctx); !reply.Ready {
		c.send(failure(nil, reply.RequestID, err))
	} else if !errors.Is(err, errClientClosed) && c.ctx.Err() == nil {
		c.server.Logger.Debug("Pulsar producer closed", "topic", p.target.name, "producer", p.name, "reason", err)
		c.send(&wire.CloseProducer{ProducerID: p.id, RequestID: wire.NoRequest})
	}
}

func (p *producer) serve(reply *wire.ProducerSuccess) error {
	if err := await(p.ctx, p.admitted); err != nil {
		return err
	}
	for _, done := range p.predecessors {
		if err := await(p.ctx, done); err != nil {
			return err
		}
	}
	w, h := &pipeline{producer: p}, p.topic.history
	if p.mode != wire.Shared {
		if err := h.saveEpoch(p.ctx); err != nil {
			return err
		}
	}
	defer w.stopDeduplicating()
	// The policy may have changed while the producer waited for exclusive access.
	if err := w.setDeduplication(p.target.DeduplicatesNow(&w.policy)); err != nil {
		return err
	}
	if w.deduplicates {
		reply.LastSequence = w.progress.Sequence
	}
	p.locked(func() { p.open = true })
	reply.Ready, reply.TopicEpoch = true, p.topicEpoch
	if epoch := h.epoch.Load(); p.mode == wire.Shared && epoch >= 0 {
		reply.TopicEpoch = &epoch
	}
	p.conn.send(reply)
	return w.run()
}

func (p *producer) finish() {
	p.stop(nil)
	p.conn.producers.remove(p.id, p)
	p.locked(func() { p.open = false })
	for _, e := range p.inbox {
		p.conn.release(e.frame)
	}
	if p.topic != nil {
		p.topic.leave(p)
	}
	if p.unlist != nil {
		p.unlist()
	}
	p.memory.Close()
	close(p.done)
}

func (p *producer) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *producer) notify() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// closeProducer responds after the receipts of all earlier sends.
func (c *conn) closeProducer(f *frame, r *wire.CloseProducer) error {
	p := c.producers.get(r.ProducerID)
	if p != nil {
		p.locked(func() {
			if p.closing = true; !p.open {
				p.stop(errClientClosed)
			}
		})
		p.notify()
	}
	return request(c, f, r.RequestID, func(ctx context.Context, r *wire.CloseProducer) (_ any, err error) {
		if p != nil {
			err = await(ctx, p.done)
		}
		return &wire.Success{RequestID: r.RequestID}, err
	})
}

// publish drops the sends of a producer that the broker has closed. The client repeats them after it reconnects. As in
// Pulsar, a send for a producer that the connection cannot have had closes it, because no receipt would ever come.
func (c *conn) publish(f *frame, r *wire.Send) error {
	if c.highestProducer == nil || r.ProducerID > *c.highestProducer {
		return errors.New("a send names an unknown producer")
	}
	accepted := false
	if p := c.producers.get(r.ProducerID); p != nil {
		e := newEntry(f, r, p)
		if err := c.reserve(f, e.size); err != nil {
			return err
		}
		p.locked(func() {
			if accepted = p.open && !p.closing; accepted {
				p.inbox = append(p.inbox, e)
			}
		})
		p.notify()
	}
	if !accepted {
		c.release(f)
	}
	return nil
}
