package partition

import (
	"maps"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// Bounds of the producer table. They are part of the state machine: all replicas of a group must agree on them, so a
// release that changes them has to do it by a command.
const (
	// per producer, as Kafka: at most that many requests of a producer are in flight
	rememberedBatches = 5
	maxProducers      = 20_000                        // the one unheard of for longest goes first
	producerExpiryNs  = int64(7 * 24 * 3600 * 1e9)    // on the writing clock
	writingStepNs     = int64(24 * 3600 * 1e9)        // the most by which one batch moves the writing clock
	sequenceHalf      = int32(1 << 30)                // half of the sequence space, to tell old from missing
	maxProducerBytes  = rememberedBatches*(4*10) + 40 // encoded, at most
)

// remembered is one accepted batch of an idempotent producer.
type remembered struct {
	base      record.Offset
	sequence  int32
	count     int32
	timestamp int64 // MaxTimestamp, Unix ms
}

func (b remembered) lastSequence() int32 { return record.AddSequence(b.sequence, b.count-1) }

// producer is what is known of one producer ID.
type producer struct {
	id       int64
	epoch    int16
	n        int8                          // 0 after a marker that began the epoch
	complete bool                          // as in producerView; not in checkpoints, and unused by apply
	heard    uptime                        // not replicated, and guarded by sequencer.mu; see sequencer.noteHeard
	batches  [rememberedBatches]remembered // the newest n, oldest first
	seen     int64                         // writing clock (ns) at the newest batch
	open     *openTransaction              // nil: none
	newer    *producer                     // in one of the lists of producerTable
	older    *producer
	owner    *producerOwner // not replicated; nil: it has not written while this replica led
}

// openTransaction is a transaction whose marker was not applied yet.
type openTransaction struct {
	raftlog.Transaction
	since int64 // the clock (ns since 1970) at its first batch
}

// view is what a producer looks like to the sequencer when nothing of it is in flight. p may be nil.
func (p *producer) view() producerView {
	if p == nil {
		return producerView{}
	}
	v := p.sequenceView()
	if p.open != nil {
		open := p.open.Transaction
		v.open = &open
	}
	return v
}

// sequenceView is view without the open transaction.
func (p *producer) sequenceView() producerView {
	v := producerView{known: true, owned: p.owner != nil, epoch: p.epoch, complete: p.complete}
	if p.n > 0 {
		v.wrote, v.next = true, record.AddSequence(p.last().lastSequence(), 1)
	}
	return v
}

func (p *producer) last() remembered { return p.batches[p.n-1] }

// find returns the remembered batch with exactly these sequence numbers.
func (p *producer) find(sequence, count int32) (remembered, bool) {
	for _, b := range p.batches[:p.n] {
		if b.sequence == sequence && b.count == count {
			return b, true
		}
	}
	return remembered{}, false
}

func (p *producer) remember(b remembered) {
	if int(p.n) == len(p.batches) {
		copy(p.batches[:], p.batches[1:])
		p.n--
	}
	p.batches[p.n] = b
	p.n++
}

// producerTable knows all producers. The lists make forgetting deterministic, and as cheap with many producers as with
// few.
type producerTable struct {
	byID map[int64]*producer
	idle producerList // without an open transaction, by when they were last heard of
	open producerList // with one, by its first offset: these are never forgotten

	// The rest is not replicated, and has no effect on what apply forgets.
	owners     map[string]*producerOwner
	ownerBytes int64
	removed    int // since the maps were made
}

func (t *producerTable) get(id int64) *producer { return t.byID[id] }

func (t *producerTable) len() int { return len(t.byID) }

// record notes an accepted batch at the writing clock and forgets who has been silent for too long. begins is not nil
// if the batch begins a transaction.
func (t *producerTable) record(h record.Header, begins *openTransaction, clock int64) {
	p := t.take(h.ProducerID)
	p.complete = p.sequenceView().completeWith(h)
	if p.epoch != h.ProducerEpoch {
		p.epoch, p.n = h.ProducerEpoch, 0
	}
	p.seen = clock
	p.remember(remembered{base: h.BaseOffset, sequence: h.BaseSequence, count: h.Count, timestamp: h.MaxTimestamp})
	if begins != nil {
		p.open = begins
		t.open.push(p)
	} else if p.open == nil {
		t.idle.push(p)
	}
	t.forget(clock)
}

// end notes the marker of an open transaction. One with a later epoch begins that epoch: the producer goes on with it,
// from sequence number 0.
func (t *producerTable) end(m record.Marker, clock int64) {
	p := t.get(m.ProducerID)
	t.open.unlink(p)
	p.open, p.seen = nil, clock
	if m.ProducerEpoch > p.epoch {
		p.epoch, p.n = m.ProducerEpoch, 0
	}
	t.idle.push(p)
	t.forget(clock)
}

// take returns the producer, made if need be. It is in no list unless it has an open transaction.
func (t *producerTable) take(id int64) *producer {
	p := t.byID[id]
	switch {
	case p == nil:
		if t.byID == nil {
			t.byID = make(map[int64]*producer)
		}
		p = &producer{id: id}
		t.byID[id] = p
	case p.open == nil:
		t.idle.unlink(p)
	}
	return p
}

func (t *producerTable) forget(clock int64) {
	for p := t.idle.oldest; p != nil && (t.idle.len > maxProducers || clock-p.seen > producerExpiryNs); p = t.idle.oldest {
		t.idle.unlink(p)
		t.remove(p)
	}
}

// remove forgets a producer that is in no list. A Go map never gives memory back, so remove copies the maps when they
// have lost more entries than they hold.
func (t *producerTable) remove(p *producer) {
	delete(t.byID, p.id)
	t.disown(p)
	t.removed++
	if t.removed > len(t.byID) {
		t.byID, t.owners, t.removed = maps.Collect(maps.All(t.byID)), maps.Collect(maps.All(t.owners)), 0
	}
}

// producerList links producers from the oldest to the newest.
type producerList struct {
	newest, oldest *producer
	len            int
}

// push adds a producer as the newest.
func (l *producerList) push(p *producer) {
	p.newer, p.older = nil, l.newest
	if l.newest != nil {
		l.newest.newer = p
	} else {
		l.oldest = p
	}
	l.newest = p
	l.len++
}

func (l *producerList) unlink(p *producer) {
	if p.newer != nil {
		p.newer.older = p.older
	} else {
		l.newest = p.older
	}
	if p.older != nil {
		p.older.newer = p.newer
	} else {
		l.oldest = p.newer
	}
	p.newer, p.older = nil, nil
	l.len--
}
