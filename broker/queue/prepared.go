package queue

import (
	"cmp"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A transaction acknowledges messages that are locked UntilSettled. Between Prepare and Resolve they stay locked. A
// settlement in that time, such as the release after a lost connection, takes effect only if the transaction aborts.
// The events need feature.JMS. A Prepare concerns one group, and a Resolve all in which its transaction is prepared.

// commitsKept is how many one-phase commits a queue remembers, to recognise a retry.
const commitsKept = 1024

// Transaction identifies a transaction of package txn. With a Producer of 0, it is a one-phase commit of this queue
// alone, and Number is random.
type Transaction struct {
	Producer int64
	Number   uint64
}

// Prepare acknowledges deliveries in a transaction, all or none. It has one outcome: Done, Lost if a lock is gone, or
// Early if another transaction has to end first.
type Prepare struct {
	Transaction
	Deliveries []Item // only Offset and Turn
}

// Resolve ends a transaction. A Number of 0 means whichever is open.
type Resolve struct {
	Transaction
	Commit bool
}

func (*Prepare) kind() eventKind { return kindPrepare }
func (*Resolve) kind() eventKind { return kindResolve }
func (*Prepare) group() string   { return "" }
func (*Resolve) group() string   { return "" }

// namedPrepare is a Prepare for a group with a name. It needs feature.TopicQueues.
type namedPrepare struct {
	name string
	Prepare
}

func (*namedPrepare) kind() eventKind { return kindNamedPrepare }
func (e *namedPrepare) group() string { return e.name }

// namedResolve is the part of a Resolve that concerns one group with a name. It is never stored.
type namedResolve struct {
	name string
	Resolve
}

func (e *namedResolve) group() string { return e.name }

// notePrepared keeps state.preparing up to date after a change of a group. The caller holds m.mu for writing.
func (m *Machine) notePrepared(name string) {
	if g := m.groups[name]; g != nil && len(g.txns.prepared) > 0 {
		m.preparing.add(name)
	} else {
		delete(m.preparing, name)
	}
}

// namedResolves returns what a Resolve amounts to in the groups with a name. The caller holds m.mu.
func (m *Machine) namedResolves(e *Resolve) (events []Event) {
	for _, name := range slices.Sorted(maps.Keys(m.preparing)) {
		if name != "" && m.groups[name].txns.prepared[e.Producer] != nil {
			events = append(events, &namedResolve{name, *e})
		}
	}
	return events
}

// hasPrepared reports whether any group has a prepared transaction of a producer.
func (m *Machine) hasPrepared(producer int64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for name := range m.preparing {
		if m.groups[name].txns.prepared[producer] != nil {
			return true
		}
	}
	return false
}

// openTransactions returns the prepared transactions of all groups, by producer and number, without their messages.
func (m *Machine) openTransactions() (open []prepared) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for name := range m.preparing {
		for _, p := range m.groups[name].txns.prepared {
			open = append(open, prepared{Transaction: p.Transaction, since: p.since})
		}
	}
	slices.SortFunc(open, func(a, b prepared) int {
		return cmp.Or(cmp.Compare(a.Producer, b.Producer), cmp.Compare(a.Number, b.Number))
	})
	return open
}

// transactions is a group's replicated state of transactions.
type transactions struct {
	prepared map[int64]*prepared     // by producer
	pending  map[record.Offset]*Item // points into their onAbort
	commits  []uint64                // the last one-phase commits, oldest first
}

type prepared struct {
	Transaction
	since   int64  // Unix ms
	onAbort []Item // one for each message
}

// keepLock is the settlement that leaves a message with its consumer.
func keepLock(it Item) Item {
	return Item{Offset: it.Offset, Turn: it.Turn, Verb: Extend, Ms: pinHeld, Strict: true}
}

func (g *group) prepare(e *Prepare, at int64) Outcome {
	if p := g.txns.prepared[e.Producer]; p != nil {
		if p.Number == e.Number {
			return Done
		}
		return Early
	}
	if e.Producer == 0 && slices.Contains(g.txns.commits, e.Number) {
		return Done
	}
	for _, it := range e.Deliveries {
		if m := g.open[it.Offset]; m == nil || m.turn != it.Turn || !m.pinned() || m.discarded() {
			return Lost
		}
		if g.txns.pending[it.Offset] != nil {
			return Early
		}
	}
	if e.Producer == 0 {
		for _, it := range e.Deliveries {
			g.remove(g.open[it.Offset])
		}
		g.txns.commits = append(g.txns.commits[max(len(g.txns.commits)+1-commitsKept, 0):], e.Number)
		return Done
	}
	p := &prepared{Transaction: e.Transaction, since: at, onAbort: make([]Item, len(e.Deliveries))}
	for i, it := range e.Deliveries {
		p.onAbort[i] = keepLock(it)
	}
	g.txns.add(p)
	return Done
}

func (t *transactions) add(p *prepared) {
	if t.prepared == nil {
		t.prepared, t.pending = map[int64]*prepared{}, map[record.Offset]*Item{}
	}
	t.prepared[p.Producer] = p
	for i := range p.onAbort {
		t.pending[p.onAbort[i].Offset] = &p.onAbort[i]
	}
}

// postpone reports whether a message is in a transaction, and keeps its first settlement for an abort.
func (t *transactions) postpone(it *Item) bool {
	onAbort := t.pending[it.Offset]
	if onAbort != nil && *onAbort == keepLock(*it) {
		*onAbort = *it
	}
	return onAbort != nil
}

func (g *group) resolve(e *Resolve, at int64) {
	p := g.txns.prepared[e.Producer]
	if p == nil || e.Number != 0 && e.Number != p.Number {
		return
	}
	delete(g.txns.prepared, e.Producer)
	for i, it := range p.onAbort {
		if delete(g.txns.pending, it.Offset); e.Commit {
			g.remove(g.open[it.Offset])
		} else {
			g.settle(&p.onAbort[i], at)
		}
	}
}

// EndTransactions implements partition.TransactionalMachine.
func (m *Machine) EndTransactions(committed func(producerID int64, number uint64) bool) []byte {
	var events [][]byte
	for _, p := range m.openTransactions() {
		events = append(events, encodeEvent(&Resolve{p.Transaction, committed(p.Producer, p.Number)}))
	}
	if events == nil {
		return nil
	}
	return encodeCommand(events)
}

func putTransaction(b []byte, t Transaction) []byte {
	return wire.PutUint(wire.PutUint(b, uint64(t.Producer)), t.Number)
}

func (r *reader) transaction() Transaction { return Transaction{Producer: r.int63(), Number: r.Uint()} }

func putDelivery(b []byte, it Item) []byte {
	return wire.PutUint(wire.PutUint(b, uint64(it.Offset)), uint64(it.Turn))
}

func (r *reader) delivery() Item { return Item{Offset: r.offset(), Turn: r.turn()} }

func putTransactions(b []byte, t *transactions) []byte {
	b = wire.PutList(b, slices.Sorted(maps.Keys(t.prepared)), func(b []byte, producer int64) []byte {
		p := t.prepared[producer]
		return wire.PutList(wire.PutUint(putTransaction(b, p.Transaction), uint64(p.since)), p.onAbort, putItem)
	})
	return wire.PutList(b, t.commits, wire.PutUint)
}

func (r *reader) transactions(t *transactions) {
	for range r.Count(4) {
		p := &prepared{Transaction: r.transaction(), since: r.ms(), onAbort: wire.List(&r.Reader, 5, r.item)}
		if p.Producer == 0 || t.prepared[p.Producer] != nil {
			r.Fail("invalid or duplicate transaction")
		}
		t.add(p)
	}
	t.commits = wire.List(&r.Reader, 1, r.Uint)
}
