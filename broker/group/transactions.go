package group

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// Offsets that a producer commits in a transaction (KIP-98, KIP-447) wait beside the committed ones until the
// transaction ends. To the transaction, the groups of a coordinator partition are one participant: TxnEnd, its marker,
// concerns all of them.

// TxnCommit has a transaction commit offsets of a group. Its member is checked as for Commit, if it names one.
type TxnCommit struct {
	Group, MemberID, InstanceID string
	Generation                  int32
	ProducerID                  int64
	Number                      uint64 // of the transaction
	Offsets                     []api.OffsetCommit
}

// TxnEnd ends a transaction: the offsets that wait for it are committed, or dropped.
type TxnEnd struct {
	ProducerID int64
	Number     uint64 // 0: whichever is open
	Commit     bool
}

func (*TxnCommit) kind() eventKind   { return kindTxnCommit }
func (e *TxnCommit) groupID() string { return e.Group }
func (*TxnEnd) kind() eventKind      { return kindTxnEnd }
func (*TxnEnd) groupID() string      { return "" }

// txnOffsets are the offsets of one group that wait for the end of one producer's transaction.
type txnOffsets struct {
	number  uint64
	since   int64 // the first commit, Unix ms
	offsets map[api.TopicPartition]waiting
}

// waiting is an offset that a transaction commits. Of two in the same partition, the one with the higher order came
// later.
type waiting struct {
	offset
	order uint64
}

// txnBytes is the estimated overhead of a txnOffsets in memory.
const txnBytes = 160

func (t *txnOffsets) bytes() int64 {
	n := int64(txnBytes)
	for tp, o := range t.offsets {
		n += waitingBytes(tp.Topic, o.metadata)
	}
	return n
}

func waitingBytes(topic, metadata string) int64 {
	return offsetBytes + topicBytes + int64(len(topic)+len(metadata))
}

// sorted lists the partitions in order.
func (t *txnOffsets) sorted() []api.TopicPartition {
	return slices.SortedFunc(maps.Keys(t.offsets), func(a, b api.TopicPartition) int {
		if c := strings.Compare(a.Topic, b.Topic); c != 0 {
			return c
		}
		return int(a.Partition) - int(b.Partition)
	})
}

// checkTxnCommit follows Kafka: a member must be of the current generation, also in the sync phase. Old clients do not
// tell who they are.
func (g *group) checkTxnCommit(e *TxnCommit) *api.Error {
	if e.Generation < 0 && e.MemberID == "" && e.InstanceID == "" {
		return nil
	}
	if g.fresh {
		return api.Errorf(api.CodeIllegalGeneration, "group %q has no members, so there is no generation %d", g.id,
			e.Generation)
	}
	m, err := g.check(e.MemberID, e.InstanceID)
	if err != nil {
		return err
	}
	if g.newer {
		return g.checkEpoch(m, e.Generation, e.Offsets)
	}
	return g.checkGeneration(m, e.Generation)
}

func (s *step) txnCommit(e *TxnCommit) {
	if s.res.Err = s.g.checkTxnCommit(e); s.res.Err != nil || len(e.Offsets) == 0 || !s.offsetsFit(e.Offsets) {
		return
	}
	t := s.g.txns[e.ProducerID]
	if t == nil || t.number != e.Number { // what an earlier transaction left is not to be committed with this one
		t = &txnOffsets{number: e.Number, since: s.at, offsets: map[api.TopicPartition]waiting{}}
		s.g.txns[e.ProducerID] = t
	}
	order := s.nextOrder(t)
	for _, o := range e.Offsets {
		t.offsets[o.TopicPartition] = waiting{order: order, offset: offset{partition: o.PartitionID, offset: o.Offset,
			leaderEpoch: o.LeaderEpoch, commitTime: s.at, metadata: o.Metadata}}
	}
	s.g.recountTxns()
}

// nextOrder is the order of a commit of t. It is the commit's index in the log, or more if another one has that: a
// command may have several. In commands of version 1, all that t has committed before counts as committed now.
func (s *step) nextOrder(t *txnOffsets) uint64 {
	order := uint64(s.index)
	if !s.limits.Ordered {
		for tp, w := range t.offsets {
			w.order = order
			t.offsets[tp] = w
		}
		return order
	}
	for _, t := range s.g.txns {
		for _, w := range t.offsets {
			order = max(order, w.order+1)
		}
	}
	return order
}

// overrule drops the offsets that wait in a partition and came before the committed one. The later commit wins, even if
// the transaction of the earlier one ends last. An offset in a younger partition of the same name stays. (In commands
// of version 1 it does not.)
func (g *group) overrule(tp api.TopicPartition, by waiting, ordered bool) {
	for id, t := range g.txns {
		w, waits := t.offsets[tp]
		if waits && w.order < by.order && (w.partition <= by.partition || !ordered) {
			delete(t.offsets, tp)
			g.txnBytes -= waitingBytes(tp.Topic, w.metadata)
			g.removed++
			if len(t.offsets) == 0 {
				delete(g.txns, id)
				g.txnBytes -= txnBytes
			}
		}
	}
}

func (g *group) recountTxns() {
	g.txnBytes = 0
	for _, t := range g.txns {
		g.txnBytes += t.bytes()
	}
}

// endTxn commits or drops what waits for a producer's transaction. Offsets of an earlier one, which ended without a
// marker, are dropped; those of a later one stay.
func (g *group) endTxn(e *TxnEnd, ordered bool) {
	t := g.txns[e.ProducerID]
	if t == nil || e.Number != 0 && t.number > e.Number {
		return
	}
	delete(g.txns, e.ProducerID)
	if e.Commit && (e.Number == 0 || t.number == e.Number) {
		for tp, o := range t.offsets {
			if old, _ := g.offset(tp); old.partition <= o.partition {
				g.setOffset(tp, o.offset)
			}
			g.overrule(tp, o, ordered)
		}
	}
	g.recountTxns()
}

// unstable says that a transaction which is not over yet may change the offset.
func (g *group) unstable(tp api.TopicPartition) bool {
	for _, t := range g.txns {
		if _, ok := t.offsets[tp]; ok {
			return true
		}
	}
	return false
}

// endTxn takes the groups as they come: what happens to one does not depend on the others.
func (m *Machine) endTxn(e *TxnEnd, ordered bool) {
	for id := range m.txns[e.ProducerID] {
		g := m.groups[id]
		if g != nil {
			before := g.bytes()
			g.endTxn(e, ordered)
			m.keep(g, before)
		}
		if g == nil || g.txns[e.ProducerID] == nil {
			m.dropTxn(e.ProducerID, id)
		}
	}
}

func (m *Machine) dropTxn(producerID int64, group string) {
	if delete(m.txns[producerID], group); len(m.txns[producerID]) == 0 {
		delete(m.txns, producerID)
	}
}

// noteTxns brings the index of groups by producer up to date. It may have too many: groups that have dropped their
// offsets since, or were deleted. No group is charged for those, so the index is rebuilt before they are the majority.
func (m *Machine) noteTxns(g *group) {
	m.indexTxns(g)
	if m.txnsAdded <= 2*m.txnsRebuilt+len(m.groups)+staleTxnsMin {
		return
	}
	m.txns, m.txnsAdded = map[int64]map[string]bool{}, 0
	for _, g := range m.groups {
		m.indexTxns(g)
	}
	m.txnsRebuilt = m.txnsAdded
}

// staleTxnsMin keeps a small index from being rebuilt at each commit.
const staleTxnsMin = 64

func (m *Machine) indexTxns(g *group) {
	for producerID := range g.txns {
		if m.txns[producerID] == nil {
			m.txns[producerID] = map[string]bool{}
		}
		if !m.txns[producerID][g.id] {
			m.txns[producerID][g.id] = true
			m.txnsAdded++
		}
	}
}

// sameOrder is the order of all of t's offsets, or 0 if they were committed one after the other.
func (t *txnOffsets) sameOrder() uint64 {
	first, last := uint64(math.MaxUint64), uint64(0)
	for _, w := range t.offsets {
		first, last = min(first, w.order), max(last, w.order)
	}
	if first != last {
		return 0
	}
	return first
}

// ordered says that some transaction's offsets differ in order, which older releases cannot read.
func (g *group) ordered() bool {
	for _, t := range g.txns {
		if t.sameOrder() == 0 {
			return true
		}
	}
	return false
}

// putTxns writes the order of each offset behind it, unless it is the same for all.
func putTxns(b []byte, g *group) []byte {
	b = wire.PutUint(b, uint64(len(g.txns)))
	for _, id := range slices.Sorted(maps.Keys(g.txns)) {
		t := g.txns[id]
		order := t.sameOrder()
		b = wire.PutInt(wire.PutUint(wire.PutInt(b, id), t.number), t.since)
		b = wire.PutUint(b, order)
		b = wire.PutList(b, t.sorted(), func(b []byte, tp api.TopicPartition) []byte {
			w := t.offsets[tp]
			b = putOffset(wire.PutInt(wire.PutString(b, tp.Topic), int64(tp.Partition)), w.offset)
			if order == 0 {
				b = wire.PutUint(b, w.order)
			}
			return b
		})
	}
	return b
}

func (r *reader) txns(g *group) {
	for range r.Count(5) {
		id := r.Int()
		t := &txnOffsets{number: r.Uint(), since: r.Int(), offsets: map[api.TopicPartition]waiting{}}
		order := r.Uint()
		for range r.Count(7) {
			tp := api.TopicPartition{Topic: r.Str(), Partition: r.Int32()}
			w := waiting{offset: r.offset(), order: order}
			if order == 0 {
				w.order = r.Uint()
			}
			t.offsets[tp] = w
		}
		if r.Err() != nil {
			return
		}
		if len(t.offsets) == 0 || g.txns[id] != nil {
			r.Fail("invalid transactional offsets")
			return
		}
		g.txns[id] = t
	}
	g.recountTxns()
}

// TxnTicket lets a transaction commit offsets. The ticket is taken before the transaction's coordinator is asked
// whether the transaction is open. It is void as soon as a marker comes for the producer. Without it, offsets could
// arrive after the end of their transaction, and wait for ever.
type TxnTicket struct {
	term       *term
	producerID int64
	void       bool
}

// txnTickets are the tickets that are in use.
type txnTickets struct {
	mu    sync.Mutex // held until an event is queued, so that tickets and events have one order
	inUse map[*TxnTicket]struct{}
}

// TxnTicket returns a ticket for CommitTxnOffsets, and the call that gives it back.
func (c *Coordinator) TxnTicket(producerID int64) (*TxnTicket, func(), error) {
	t, err := c.lead()
	if err != nil {
		return nil, nil, err
	}
	ticket := &TxnTicket{term: t, producerID: producerID}
	t.tickets.mu.Lock()
	defer t.tickets.mu.Unlock()
	t.tickets.inUse[ticket] = struct{}{}
	return ticket, func() {
		t.tickets.mu.Lock()
		defer t.tickets.mu.Unlock()
		delete(t.tickets.inUse, ticket)
	}, nil
}

// CommitTxnOffsets has a transaction, which the ticket was taken for, commit offsets, all or none. The errors are those
// of CommitOffsets, and CodeConcurrentTransactions if the ticket is void.
func (c *Coordinator) CommitTxnOffsets(
	ctx context.Context, ticket *TxnTicket, number uint64, ref api.MemberRef, offsets []api.OffsetCommit,
) error {
	t, err := c.lead()
	if err != nil {
		return err
	}
	if err := checkRef(ref); err != nil {
		return err
	}
	if err := c.checkOffsets(ref.Group, offsets, false); err != nil {
		return err
	}
	ref = t.outside(ref)
	ev := &TxnCommit{
		Group: ref.Group, MemberID: ref.MemberID, InstanceID: ref.InstanceID, Generation: ref.Generation,
		ProducerID: ticket.producerID, Number: number, Offsets: t.identify(ref, offsets),
	}
	done := make(chan error, 1)
	if err := t.postTxnCommit(ctx, ticket, ev, done); err != nil {
		return err
	}
	select {
	case err = <-done:
	case <-ctx.Done():
		err = service.TimedOut(ctx)
	}
	if err == nil {
		t.alive(ref)
	}
	return err
}

// postTxnCommit posts a commit unless its ticket is void. done receives the outcome.
func (t *term) postTxnCommit(ctx context.Context, ticket *TxnTicket, ev *TxnCommit, done chan<- error) error {
	t.tickets.mu.Lock()
	defer t.tickets.mu.Unlock()
	if ticket.void || ticket.term != t {
		return api.Errorf(api.CodeConcurrentTransactions, "group %q: the transaction of producer %d was ended meanwhile",
			ev.Group, ticket.producerID)
	}
	return t.postFor(service.OnBehalf(ctx, ev.groupID()), ev,
		func(res Result, err *api.Error) { done <- outcome(res, err) })
}

func outcome(res Result, err *api.Error) error {
	switch {
	case err != nil:
		return err
	case res.Err != nil:
		return res.Err
	}
	return nil
}

// EndTxn is the marker of a transaction for all groups of this coordinator partition. When it returns nil, that is
// durable. To repeat it does no harm.
func (c *Coordinator) EndTxn(ctx context.Context, e TxnEnd) error {
	t, err := c.lead()
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	if err := t.postTxnEnd(&e, done); err != nil {
		return err
	}
	select {
	case err = <-done:
		return err
	case <-ctx.Done():
		return service.TimedOut(ctx)
	}
}

// postTxnEnd voids the tickets of a producer, and posts the end of its transaction. done receives the outcome.
func (t *term) postTxnEnd(e *TxnEnd, done chan<- error) error {
	t.tickets.mu.Lock()
	defer t.tickets.mu.Unlock()
	for ticket := range t.tickets.inUse {
		ticket.void = ticket.void || ticket.producerID == e.ProducerID
	}
	return t.post(e, func(res Result, err *api.Error) { done <- outcome(res, err) })
}

// OpenTxn is a transaction that has offsets waiting in a group.
type OpenTxn struct {
	Group      string
	ProducerID int64
	Number     uint64
	Since      int64 // Unix ms
}

// OpenTxns lists the transactions that groups wait for; none unless the coordinator serves.
func (c *Coordinator) OpenTxns() (open []OpenTxn) {
	t, err := c.lead()
	if err != nil {
		return nil
	}
	t.machine.mu.RLock()
	defer t.machine.mu.RUnlock()
	for producerID, groups := range t.machine.txns {
		for id := range groups {
			if g := t.machine.groups[id]; g != nil && g.txns[producerID] != nil {
				w := g.txns[producerID]
				open = append(open, OpenTxn{Group: id, ProducerID: producerID, Number: w.number, Since: w.since})
			}
		}
	}
	return open
}
