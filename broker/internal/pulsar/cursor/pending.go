package cursor

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/wire"
)

// The acknowledgements of a transaction are pending from its first Prepare until its Resolve. They are not part of the
// cursor until then, so they hold back retention, and a mirror does not copy them. Put and Delete drop those of their
// cursor. Both events have this Data:
//
//	uvarint  producer ID
//	uvarint  number of the transaction
//	bool     with Prepare: cumulative; with Resolve: commit
//	uvarint  only with Prepare, the owner
//	varint   only with Prepare, the time in Unix ms

// pendingRanges is what a Pending counts as, beside its own ranges.
const pendingRanges = 8

// Transaction identifies a transaction as its markers do.
type Transaction struct {
	Producer int64
	Number   uint64
}

func compareTransactions(a, b Transaction) int {
	return cmp.Or(cmp.Compare(a.Producer, b.Producer), cmp.Compare(a.Number, b.Number))
}

// Pending is what one transaction has acknowledged of one cursor.
type Pending struct {
	Acked      Set
	Cumulative bool   // one of the acknowledgements was
	Owner      uint64 // a hash of the transaction's user, for limits
	SinceMs    int64
}

// Merge adds later acknowledgements of the same transaction. p may be the zero value.
func (p *Pending) Merge(later Pending) {
	if len(p.Acked) == 0 {
		p.Owner, p.SinceMs = later.Owner, later.SinceMs
	}
	for _, r := range later.Acked {
		p.Acked.Add(r)
	}
	p.Cumulative = p.Cumulative || later.Cumulative
}

// Size is what the acknowledgements count toward limits, in ranges.
func (p Pending) Size() int64 {
	if len(p.Acked) == 0 {
		return 0
	}
	return pendingRanges + int64(len(p.Acked))
}

// Overlaps reports whether the set has an offset of r.
func (s Set) Overlaps(r Range) bool {
	i := s.search(r.From + 1)
	return r.From < r.To && i < len(s) && s[i].From < r.To
}

func putTransaction(t Transaction, flag bool) []byte {
	return wire.PutBool(wire.PutUint(wire.PutUint(nil, uint64(t.Producer)), t.Number), flag)
}

// PrepareEvent returns the event that adds to the pending acknowledgements of a cursor.
func PrepareEvent(name string, t Transaction, p Pending) Event {
	data := wire.PutInt(wire.PutUint(putTransaction(t, p.Cumulative), p.Owner), p.SinceMs)
	return Event{Kind: Prepare, Name: name, Cursor: Cursor{Acked: p.Acked, Data: data}}
}

// ResolveEvent returns the event that ends a transaction for all cursors.
func ResolveEvent(t Transaction, commit bool) Event {
	return Event{Kind: Resolve, Cursor: Cursor{Data: putTransaction(t, commit)}}
}

// Prepared is the inverse of PrepareEvent.
func (e Event) Prepared() (Transaction, Pending, error) {
	r := wire.NewReader(e.Data)
	t := Transaction{int64(r.Uint()), r.Uint()}
	p := Pending{Acked: e.Acked, Cumulative: r.Bool(), Owner: r.Uint(), SinceMs: r.Int()}
	if len(e.Acked) == 0 {
		r.Fail("a transaction without acknowledgements")
	}
	return t, p, r.End()
}

// resolved is the inverse of ResolveEvent.
func (e Event) resolved() (t Transaction, commit bool, _ error) {
	r := wire.NewReader(e.Data)
	t, commit = Transaction{int64(r.Uint()), r.Uint()}, r.Bool()
	return t, commit, r.End()
}

// checkData validates the Data of an event of a transaction.
func (e Event) checkData() (err error) {
	switch e.Kind {
	case Prepare:
		_, _, err = e.Prepared()
	case Resolve:
		_, _, err = e.resolved()
	}
	return err
}

// transactions is the pending acknowledgements of a partition. The zero value has none.
type transactions struct {
	open  map[Transaction]map[string]Pending // by cursor
	sizes map[uint64]int64                   // the sum of Pending.Size, by owner
	size  int64                              // of all owners
}

// count adds the size of p to the sums, or subtracts it if sign is -1.
func (ts *transactions) count(p Pending, sign int64) {
	ts.size += sign * p.Size()
	ts.sizes[p.Owner] += sign * p.Size()
	if ts.sizes[p.Owner] == 0 {
		delete(ts.sizes, p.Owner)
	}
}

// bytes estimates the memory of the pending acknowledgements.
func (ts *transactions) bytes() int64 { return PositionBytes(2*ts.size, 0) }

func (ts *transactions) add(name string, t Transaction, later Pending) {
	if ts.open == nil {
		ts.open, ts.sizes = map[Transaction]map[string]Pending{}, map[uint64]int64{}
	}
	if ts.open[t] == nil {
		ts.open[t] = map[string]Pending{}
	}
	p := ts.open[t][name]
	ts.count(p, -1)
	p.Merge(later)
	ts.count(p, 1)
	ts.open[t][name] = p
}

func (ts *transactions) remove(name string, t Transaction) {
	ts.count(ts.open[t][name], -1)
	delete(ts.open[t], name)
	if len(ts.open[t]) == 0 {
		delete(ts.open, t)
	}
}

func (ts *transactions) sorted() []Transaction {
	return slices.SortedFunc(maps.Keys(ts.open), compareTransactions)
}

// events returns the events that build the state from nothing.
func (ts *transactions) events() (events []Event) {
	for _, t := range ts.sorted() {
		for _, name := range slices.Sorted(maps.Keys(ts.open[t])) {
			events = append(events, PrepareEvent(name, t, ts.open[t][name]))
		}
	}
	return events
}

// stepTransactions applies an event's effect on pending acknowledgements. decode has checked the event.
func (s *state) stepTransactions(e Event) {
	switch e.Kind {
	case Put, Delete:
		for t := range s.transactions.open {
			s.transactions.remove(e.Name, t)
		}
	case Prepare:
		if _, exists := s.cursors[e.Name]; exists {
			t, p, _ := e.Prepared()
			s.transactions.add(e.Name, t, p)
		}
	case Resolve:
		t, commit, _ := e.resolved()
		for name, p := range s.transactions.open[t] {
			if commit {
				s.step(Event{Kind: Acknowledge, Name: name, Cursor: Cursor{Acked: p.Acked}})
			}
			s.transactions.remove(name, t)
		}
	}
}

// EachPending calls visit with the pending acknowledgements of each transaction and cursor. visit must neither keep nor
// change them, nor call the machine.
func (m *Machine) EachPending(visit func(name string, t Transaction, p Pending)) {
	m.Peek(func(s *state) {
		for t, cursors := range s.transactions.open {
			for name, p := range cursors {
				visit(name, t, p)
			}
		}
	})
}

// EachPrepared calls visit for each transaction and cursor with pending acknowledgements, with the time of the first.
func (m *Machine) EachPrepared(visit func(producer int64, number uint64, since time.Time)) {
	m.EachPending(func(_ string, t Transaction, p Pending) { visit(t.Producer, t.Number, time.UnixMilli(p.SinceMs)) })
}

// HasPending reports whether a transaction has pending acknowledgements. It fails if the machine has stopped.
func (m *Machine) HasPending(t Transaction) (has bool, err error) {
	err = m.Read(func(s *state) error {
		has = s.transactions.open[t] != nil
		return nil
	})
	return has, err
}

// PendingSize adds up Pending.Size for one owner, and for all.
func (m *Machine) PendingSize(owner uint64) (owned, all int64) {
	m.Peek(func(s *state) { owned, all = s.transactions.sizes[owner], s.transactions.size })
	return owned, all
}

// PendingUse describes the pending acknowledgements of a partition.
type PendingUse struct {
	Size    int64 // the sum of Pending.Size
	Largest int64 // the largest such sum of one owner
	Bytes   int64 // their part of the machine's charge
}

// PendingUse returns what the pending acknowledgements count toward limits and budgets.
func (m *Machine) PendingUse() (use PendingUse) {
	m.Peek(func(s *state) {
		use.Size, use.Bytes = s.transactions.size, s.transactions.bytes()
		for _, size := range s.transactions.sizes {
			use.Largest = max(use.Largest, size)
		}
	})
	return use
}

// EndTransactions implements partition.TransactionalMachine.
func (m *Machine) EndTransactions(committed func(producerID int64, number uint64) bool) []byte {
	var events []Event
	m.Peek(func(s *state) {
		for _, t := range s.transactions.sorted() {
			events = append(events, ResolveEvent(t, committed(t.Producer, t.Number)))
		}
	})
	if events == nil {
		return nil
	}
	return Encode(events...)
}

// EachCommit calls visit for each transaction whose acknowledgements a command commits. It ignores other bytes.
func (*Machine) EachCommit(command []byte, visit func(producer int64, number uint64)) {
	events, err := decode(command)
	if err != nil {
		return
	}
	for _, e := range events {
		if t, commit, _ := e.resolved(); e.Kind == Resolve && commit {
			visit(t.Producer, t.Number)
		}
	}
}

// InUse reports whether the partition has a cursor.
func (m *Machine) InUse() (used bool) {
	m.Peek(func(s *state) { used = len(s.cursors) > 0 })
	return used
}
