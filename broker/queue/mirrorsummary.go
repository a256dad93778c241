package queue

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"math/bits"
	"slices"

	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Replicas, and the two clusters of a mirror, compare the hashes in this file. Changing one needs a feature level.

// bucketOf spreads open messages over 256 buckets. A mirror copies only the buckets that differ. Neighbors share a
// bucket, because they tend to change together.
func bucketOf(o record.Offset) byte { return byte(o >> 9) }

// summary describes a group without its pages, in a few kilobytes at most.
type summary struct {
	next     record.Offset
	turn     uint16
	lanes    []Lane
	buckets  map[byte]uint64 // the sum of the hashes of their messages
	ids      int
	firstID  Seen
	lastID   Seen
	prepared int
}

// summarize describes a group as it is.
func summarize(g *group) summary {
	s := summary{next: g.next, turn: g.turn, lanes: lanesBefore(g, g.next), prepared: len(g.txns.prepared)}
	for _, m := range g.due {
		s.add(m)
	}
	s.setIDs(g.seen.order)
	return s
}

// summarizeForMirror describes a group as a mirror that ends at an offset is to have it.
func summarizeForMirror(g *group, end record.Offset, ids []Seen) summary {
	next := min(g.next, end)
	s := summary{next: next, turn: g.turn, lanes: lanesBefore(g, next)}
	for _, m := range g.due {
		if m.offset < next {
			copied := m.portable()
			s.add(&copied)
		}
	}
	s.setIDs(ids)
	return s
}

// portable returns the replicated fields of a message. One that a connection holds is released, because no connection
// moves to another cluster.
func (m *message) portable() message {
	out := message{offset: m.offset, free: m.free, locked: m.locked, turn: m.turn, count: m.count, first: m.first,
		facts: m.facts}
	if m.pinned() && !m.discarded() {
		out.locked, out.free = false, 0
	}
	return out
}

// lanesBefore returns the lanes of a group that has come only as far as next. Their counts may then be too high.
func lanesBefore(g *group, next record.Offset) (lanes []Lane) {
	for _, priority := range slices.Sorted(maps.Keys(g.lanes)) {
		if l := g.lanes[priority]; l.from < next {
			lanes = append(lanes, Lane{Priority: priority, From: l.from, Left: min(l.left, int64(next-l.from))})
		}
	}
	return lanes
}

func (s *summary) add(m *message) {
	flags := uint64(m.count)<<32 | uint64(m.turn)<<16 | uint64(m.priority)<<8
	if m.locked {
		flags |= 1
	}
	hash := uint64(1)
	for _, v := range [...]uint64{uint64(m.offset), uint64(m.free), flags, uint64(m.first), uint64(m.key),
		uint64(m.expires)} {
		const prime1, prime2 = 0x9E3779B185EBCA87, 0xC2B2AE3D27D4EB4F // xxhash's
		hash = bits.RotateLeft64(hash+v*prime2, 31) * prime1
		hash ^= hash >> 29
	}
	if s.buckets == nil {
		s.buckets = map[byte]uint64{}
	}
	s.buckets[bucketOf(m.offset)] += hash
}

// setIDs relies on the fact that deduplication IDs are added at one end and forgotten at the other.
func (s *summary) setIDs(ids []Seen) {
	s.ids = len(ids)
	if s.ids > 0 {
		s.firstID, s.lastID = ids[0], ids[len(ids)-1]
	}
}

func putSummary(b []byte, s summary) []byte {
	b = wire.PutList(wire.PutUint(wire.PutUint(b, uint64(s.next)), uint64(s.turn)), s.lanes, putLane)
	b = wire.PutList(b, slices.Sorted(maps.Keys(s.buckets)), func(b []byte, bucket byte) []byte {
		return wire.PutUint(append(b, bucket), s.buckets[bucket])
	})
	b = wire.PutUint(b, uint64(s.ids))
	if s.ids > 0 {
		b = putSeen(putSeen(b, s.firstID), s.lastID)
	}
	return wire.PutUint(b, uint64(s.prepared))
}

func (r *reader) summary() summary {
	s := summary{next: r.offset(), turn: r.lastTurn(), lanes: wire.List(&r.Reader, 4, r.lane), buckets: map[byte]uint64{}}
	for range r.Count(2) {
		bucket := r.Byte()
		s.buckets[bucket] = r.Uint()
	}
	s.ids = r.int()
	if s.ids > 0 {
		s.firstID, s.lastID = r.seen(), r.seen()
	}
	s.prepared = r.int()
	return s
}

// digest is never 0. pages are the group's, or nil for a digest that does not need the log.
func (s summary) digest(pages []hashedPage) uint64 {
	return hashOf(wire.PutList(putSummary(nil, s), pages, putHashedPage))
}

func hashOf(b []byte) uint64 {
	sum := sha256.Sum256(b)
	return cmp.Or(binary.BigEndian.Uint64(sum[:]), 1)
}

// hashedPage identifies a page by its list, because its place differs between clusters.
type hashedPage struct {
	page
	pageHash
}

// pageHash is about the whole list of a page. It is zero if retention has removed the page, and so its messages.
type pageHash struct {
	hash uint64
	end  record.Offset // follows the last message in the log
}

func putHashedPage(b []byte, p hashedPage) []byte {
	return wire.PutUint(putPageFields(b, p.page), p.hash)
}

// putPageFields writes a page without its place.
func putPageFields(b []byte, p page) []byte {
	for _, v := range [...]uint64{uint64(p.read), uint64(p.left), uint64(p.oldest), uint64(p.due), uint64(p.last),
		uint64(p.key)} {
		b = wire.PutUint(b, v)
	}
	return putSkipped(b, p.skipped)
}

func (r *reader) pageFields() page {
	p := page{read: r.int(), left: r.int(), oldest: r.offset(), due: r.ms(), last: r.ms(), key: key(r.Uint()),
		skipped: r.skipped()}
	if p.left == 0 {
		r.Fail("empty page")
	}
	return p
}

// wholeList reads a page with the messages that have left it.
func wholeList(log Records, p page) ([]Waiting, error) {
	all, err := readPage(log, page{place: p.place, left: p.read + p.left})
	list := make([]Waiting, len(all))
	for i := range all {
		list[i] = all[i].Waiting
	}
	return list, err
}

// hashPages reads each page once in a term.
func (t *term) hashPages(log Records, pages []page) (out []hashedPage, _ error) {
	for _, p := range pages {
		if known, ok := t.pageHashes.Load(p.place); ok {
			out = append(out, hashedPage{p, known.(pageHash)})
			continue
		}
		list, err := wholeList(log, p)
		if err != nil {
			return nil, err
		}
		var h pageHash
		for _, w := range list {
			h.end = max(h.end, w.Offset+1)
		}
		if len(list) > 0 {
			h.hash = hashOf(putWaiting(nil, list))
		}
		t.pageHashes.Store(p.place, h)
		out = append(out, hashedPage{p, h})
	}
	return out, nil
}
