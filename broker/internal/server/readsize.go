package server

import "github.com/flotilla-log/flotilla/broker/internal/base/buggify"

// A response that cannot be read again stays in memory until its client has taken it. Reads therefore shrink as their
// pool fills, so that it has room for many slow clients, and nobody has to wait for them.
const (
	// A user's reads have their full size until they fill 1/fullShare of the pool, or fullBytesMin if that is more.
	fullShare, fullBytesMin = 4, 2 << 20
	// A full read takes at most 1/fullReads of the free memory, and any other 1/smallReads.
	fullReads, smallReads = 4, 512
	// readBytesMin is the size of the smallest read. Every read returns one message, whatever its size.
	readBytesMin = 32 << 10
	// readingShare is the part of Deliveries that slow clients must leave to reads in progress.
	readingShare = 8
)

var shrinkRead = buggify.New("shrink-read", 4)

// ReadSize returns how many of the wanted bytes to read for a response that the Budget will count.
func (b *Budget) ReadSize(wanted int64) int64 {
	return b.readSize(wanted, b.used.Load(), b.shares.whole.used.Load())
}

// Free returns how many bytes the Budget has room for. It may be negative.
func (b *Budget) Free() int64 {
	whole := b.shares.whole
	return min(b.limit()-b.used.Load(), whole.limit()-whole.used.Load())
}

// readSize takes the bytes of the responses in this share, and in the whole Budget.
func (b *Budget) readSize(wanted, own, all int64) int64 {
	if shrinkRead.Fires() {
		return min(wanted, readBytesMin)
	}
	if all == 0 {
		return wanted
	}
	limit := b.shares.whole.limit()
	free := limit - all
	// Full reads do not count on the memory beyond the size, which the broker may need again.
	full := min(max(min(limit, b.shares.whole.size)/fullShare, fullBytesMin)-own, free/fullReads)
	return min(wanted, max(full, free/smallReads, readBytesMin))
}

// Feed makes reads shrink also as the pool fills that counts their responses next. It is called before any use, and may
// be called on nil.
func (ds *Deliveries) Feed(responses *Budget) {
	if ds != nil {
		ds.responses = responses
	}
}

// readSize returns how much a receive that begins now should read.
func (d *Delivery) readSize() int64 {
	own, all := d.share.expected.Load(), d.of.budget.expected.Load()
	size := d.share.readSize(d.asked, own, all)
	if next := d.responses; next != nil {
		size = next.readSize(size, own+next.used.Load(), all+d.of.responses.used.Load())
	}
	return size
}

// AllowShrinking is for a stream, or a read at a cursor: its client may stop reading while it works, and loses little
// by smaller reads. A client that has asked for a number of messages reads them at once, and would need more requests.
// It is called before Enter, and may be called on nil.
func (d *Delivery) AllowShrinking() {
	if d != nil {
		d.shrinks = true
	}
}

// Shrink implements memlimit.Shrinker. It may be called on nil.
func (d *Delivery) Shrink(bytes int) int {
	if !d.Shrunk() {
		return bytes
	}
	return min(bytes, int(d.allowed))
}

// Shrunk reports whether the last Enter has allowed less than the receive asked for. It may be called on nil.
func (d *Delivery) Shrunk() bool { return d != nil && d.allowed > 0 && d.allowed < d.asked }

// note sets the receive's parts of Budget.expected and Budget.unread.
func (d *Delivery) note(expected, unread int64) {
	for level := d.share; level != nil; level = level.parent {
		level.expected.Add(expected - d.expected)
		level.unread.Add(unread - d.unread)
	}
	d.expected, d.unread = expected, unread
}

// waitsForClients reports whether a waiter needs memory that clients hold. In Deliveries, most wait only for the reads
// in progress, which end by themselves. It needs budgetShares.mu.
func (b *Budget) waitsForClients() bool {
	first := b.waiters.Front()
	if first == nil || !b.shares.countsUnread {
		return first != nil
	}
	limit := b.limit()
	needed := max(first.Value.(*waiter).bytes, b.waiters.Back().Value.(*waiter).bytes, limit/readingShare)
	return b.unread.Load()+needed > limit
}
