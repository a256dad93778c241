package dispatch

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// QueueChanged implements mq.Homes.
func (d *Dispatcher) QueueChanged(q *mq.Queue) {
	if q.Stream { // it has no home
		return
	}
	d.changePart(q)
	for i := range lookup(d, d.lastPart, q.ID) {
		d.changePart(q.Part(i + 1))
	}
	d.addParts(q.ID, d.partitions(q))
	if q.Topic != "" {
		d.moved.add(q.Topic)
	}
	d.startWatching()
}

func (d *Dispatcher) changePart(q *mq.Queue) {
	if h := d.record(q); h != nil {
		h.update(q)
	}
}

// record returns the home that has to learn of a change, or nil.
func (d *Dispatcher) record(q *mq.Queue) *home {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.queues[q.ID] = q
	if q.Topic != "" {
		d.durable[q.ID] = q
	} else if q.Home == d.route.ID && d.homes[q.ID] == nil {
		d.homes[q.ID] = newVolatileHome(d, q)
		return nil
	}
	return d.homes[q.ID]
}

// QueueRemoved implements mq.Homes.
func (d *Dispatcher) QueueRemoved(q *mq.Queue) {
	for i := range d.forgetParts(q) {
		d.closePart(q.Part(i))
	}
}

// forgetParts returns the number of parts that a queue had.
func (d *Dispatcher) forgetParts(q *mq.Queue) int32 {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.lastPart[q.ID] + 1
	delete(d.lastPart, q.ID)
	for i := range n {
		id := q.Part(i).ID
		delete(d.queues, id)
		delete(d.durable, id)
	}
	return n
}

func (d *Dispatcher) closePart(q *mq.Queue) {
	h, p := lookup(d, d.homes, q.ID), lookup(d, d.proxies, q.ID)
	if h != nil {
		h.soon(func() { h.close(errNoQueue(q.Name)) })
	}
	if p != nil {
		d.spawn(func() { p.close(errNoQueue(q.Name)) })
	}
}

// Enqueue implements mq.Homes.
func (d *Dispatcher) Enqueue(q *mq.Queue, arrivals []mq.Arrival) []error {
	if h := lookup(d, d.homes, q.ID); h != nil && q.Topic == "" {
		return h.enqueue(arrivals)
	}
	return slices.Repeat([]error{errNoQueue(q.Name)}, len(arrivals))
}

// locate returns the broker that is a queue's home, or api.NoBroker during an election.
func (d *Dispatcher) locate(q *mq.Queue) api.BrokerID {
	if q.Topic == "" {
		return q.Home
	}
	if p := d.route.Metadata.Latest().Find(q.TopicPartition()); p != nil {
		return d.route.Leader(p)
	}
	return api.NoBroker
}

// homeOf returns a queue's home, which may still be opening, or nil if it is not on this broker.
func (d *Dispatcher) homeOf(id mq.QueueID) *home {
	if h := lookup(d, d.homes, id); h != nil && !h.closeIfDeposed() {
		return h
	}
	if q := lookup(d, d.durable, id); q == nil || d.locate(q) != d.route.ID {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if q := d.durable[id]; q != nil && d.homes[id] == nil {
		h := newHome(d, q)
		d.homes[id] = h
		d.spawn(func() { h.open(q) })
	}
	return d.homes[id]
}

// sweep runs the periodic checks, and reports whether a link in use is failing.
func (d *Dispatcher) sweep() (failing bool) {
	leases := map[mq.Owner]bool{}
	alive := func(o mq.Owner) bool {
		o.Serial = 0
		if _, known := leases[o]; !known {
			leases[o] = d.alive(o)
		}
		return leases[o]
	}
	inUse := map[*link]bool{}
	for _, h := range snapshot(d, d.homes) {
		h.sweep(alive, inUse)
	}
	for _, p := range snapshot(d, d.proxies) {
		p.sweep(inUse)
	}
	for l := range inUse {
		l.ping()
		failing = failing || l.failing.Load()
	}
	return failing
}

func (d *Dispatcher) alive(o mq.Owner) bool { return o == mq.Owner{} || d.cfg.Directory.Alive(o) }
