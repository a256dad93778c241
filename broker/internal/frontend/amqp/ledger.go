package amqp

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// unacked is a delivery that the broker has locked for a channel.
type unacked struct {
	tag     uint64
	token   mq.Token
	queue   string
	settler mq.Settler // nil in a ledger's entry that was taken
	verb    mq.Verb    // set when it is taken
	pushed  bool       // it went to a consumer, so it counts against the channel's prefetch limit
}

// ledger holds a channel's unacknowledged deliveries in the order of their tags.
type ledger struct {
	entries []unacked
	head    int // all entries before it were taken
	live    int
	pushed  int // includes those that were taken but are not yet settled
}

func (l *ledger) add(u unacked) {
	l.entries = append(l.entries, u)
	if l.live++; u.pushed {
		l.pushed++
	}
}

// take moves a delivery to dst, and with multiple all earlier ones. Tag 0 with multiple stands for all.
func (l *ledger) take(dst []unacked, tag uint64, multiple bool, verb mq.Verb) (_ []unacked, known bool) {
	from, to := l.head, len(l.entries)
	if tag != 0 || !multiple {
		at, found := slices.BinarySearchFunc(l.entries, tag,
			func(u unacked, tag uint64) int { return cmp.Compare(u.tag, tag) })
		if !found || l.entries[at].settler == nil {
			return dst, false
		}
		if to = at + 1; !multiple {
			from = at
		}
	}
	for i := from; i < to; i++ {
		if u := &l.entries[i]; u.settler != nil {
			u.verb = verb
			dst = append(dst, *u)
			u.settler = nil
			l.live--
		}
	}
	if from == l.head {
		l.head = to
	}
	if l.live <= len(l.entries)/2 {
		l.compact()
	}
	return dst, true
}

// takeIf removes the chosen deliveries.
func (l *ledger) takeIf(chosen func(unacked) bool, verb mq.Verb) (taken []unacked) {
	for i := range l.entries {
		if u := &l.entries[i]; u.settler != nil && chosen(*u) {
			u.verb = verb
			taken = append(taken, *u)
			u.settler = nil
			l.live--
		}
	}
	l.compact()
	return taken
}

func (l *ledger) compact() {
	l.entries, l.head = slices.DeleteFunc(l.entries, func(u unacked) bool { return u.settler == nil }), 0
	if len(l.entries) == 0 {
		l.entries = reuse(l.entries)
	}
}

// restore undoes take.
func (l *ledger) restore(taken []unacked) {
	if len(taken) > 0 {
		l.compact()
		l.entries, l.live = append(l.entries, taken...), l.live+len(taken)
		slices.SortFunc(l.entries, func(a, b unacked) int { return cmp.Compare(a.tag, b.tag) })
	}
}

// reuse empties a slice. It keeps the memory only if an idle connection can afford it.
func reuse[T any](s []T) []T {
	if cap(s) > 512 {
		return nil
	}
	clear(s)
	return s[:0]
}
