package queue

import "github.com/flotilla-log/flotilla/proto/record"

// A desk has three caches that outlast its goroutine: the tally of its counts, the labels of pages of skipped messages,
// and the rest of pages that it has begun to read. They are charged to the term's account. Under pressure each grows to
// no more than its allowance, which makes counts less exact and has pages read more often. A tally from before the
// pressure is dropped at the next count or delivery, so that it does not keep its tenant throttled.

// These are estimates of heap bytes. caches_test.go compares them with the worst shapes.
const (
	laterCharge  = 16
	repeatCharge = 40
	firstCharge  = 64
	labelCharge  = 96
	listedCharge = 56
)

// caches is the part of a desk's caches that desk.mu guards.
type caches struct {
	tally     *tally // nil while a count uses it
	pageBytes int64  // charged for desk.index and desk.pages
	dropped   bool   // the term has forgotten the desk, so nothing more is charged
}

// takeTally returns the tally for one count, which must call keepTally. A concurrent count gets an empty one.
func (d *desk) takeTally() *tally {
	d.mu.Lock()
	defer d.mu.Unlock()
	t := d.caches.tally
	d.caches.tally = nil
	if t == nil {
		return new(tally)
	}
	return t
}

// keepTally stores a tally for the next count, in place of that of a concurrent one.
func (d *desk) keepTally(t *tally) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropTally()
	t.charge(d.t.account)
	d.caches.tally = t
	if d.caches.dropped || t.exceedsAllowance(d.t.account) {
		d.dropTally()
	}
}

// dropTally needs d.mu.
func (d *desk) dropTally() {
	if t := d.caches.tally; t != nil {
		d.t.account.Add(-t.charged)
		d.caches.tally = nil
	}
}

// chargeCaches frees what the group has passed, and charges the rest. Only the desk's goroutine calls it.
func (d *desk) chargeCaches() {
	if d.t.account == nil {
		return
	}
	d.t.positions.Shed()
	var next record.Offset
	var paged bool
	d.t.s.cfg.Machine.viewFree(d.name, func(g *group, _ int64) { next, paged = g.next, len(g.pages) > 0 })
	if !paged {
		d.index, d.pages = pageIndex{}, nil
	}
	bytes := d.index.labels*labelCharge + d.index.details + (len(d.index.pages)+len(d.pages))*pageCharge
	for _, read := range d.pages {
		bytes += cap(read.next) * listedCharge
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if t := d.caches.tally; t != nil && (next >= t.to || t.exceedsAllowance(d.t.account)) {
		d.dropTally()
	}
	if !d.caches.dropped {
		d.t.account.Add(int64(bytes) - d.caches.pageBytes)
		d.caches.pageBytes = int64(bytes)
	}
}

// dropCaches takes back all that the desk was charged.
func (d *desk) dropCaches() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropTally()
	d.t.account.Add(-d.caches.pageBytes)
	d.caches = caches{dropped: true}
}
