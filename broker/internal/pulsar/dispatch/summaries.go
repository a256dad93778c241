package dispatch

import (
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A page with random due times is loaded many times, for a few messages each. To read it from the log only once, the
// pager keeps a summary of the scan that the page was written from.
//
//  1. Summaries are a cache of a Shared or Key_Shared subscription with consumers. Without one, the log is read.
//  2. A summary lists every message that its page holds in its range, so whoever writes a page from another scan
//     replaces or drops it. It may also list messages that have since been removed from the log.
//  3. Summaries take what the tracked entries leave of half of their budget, and do not count against their limits.

// These are heap bytes.
const summaryBytes, summaryEntryBytes = 128, 24

// summary is the result of a scan.
type summary struct {
	cursor.Range
	entries []summaryEntry
}

// summaryEntry is what it takes to make the item of a scheduled message.
type summaryEntry struct {
	due   int64
	chunk uint64
	delta uint16 // the offset, from that of the summary
	hash  uint16
}

func (m summary) bytes() int64 { return summaryBytes + summaryEntryBytes*int64(len(m.entries)) }

// summaryRoom returns the bytes that summaries may still take. It is negative if they have to free some.
func (s *Service) summaryRoom() int64 { return s.trackedLimit()/2 - s.trackedPool() }

// resumeScan begins a scan with what the summary of its span has, so that only the rest of r is read.
func (s *subscription) resumeScan(r cursor.Range) *scan {
	sc := newScan(r)
	m, ok := s.pager.summaries[cursor.SpanOf(r.From).From]
	if !ok || r.From < m.From || r.From >= m.To {
		return sc
	}
	for _, e := range m.entries {
		if o := m.From + record.Offset(e.delta); r.From <= o && o < r.To {
			it := &item{Range: cursor.Range{From: o, To: o + 1}, due: e.due, chunk: e.chunk, hash: e.hash}
			sc.found = append(sc.found, it)
		}
	}
	sc.at, sc.summarized = m.To, m.To >= r.To
	return sc
}

// summarize keeps the result of a complete scan, if its span has a page and there is room.
func (s *subscription) summarize(sc *scan) {
	if sc.summarized {
		return
	}
	s.dropSummary(sc.From)
	m, broker := summary{sc.Range, make([]summaryEntry, len(sc.found))}, s.leader.service
	if s.pages.At(sc.From).Count == 0 || m.bytes() > broker.summaryRoom() {
		return
	}
	for i, it := range sc.found {
		m.entries[i] = summaryEntry{due: it.due, chunk: it.chunk, delta: uint16(it.From - m.From), hash: it.hash}
	}
	if s.pager.summaries == nil {
		s.pager.summaries = map[record.Offset]summary{}
	}
	s.pager.summaries[cursor.SpanOf(sc.From).From] = m
	broker.summaries.Add(m.bytes())
}

// dropSummary frees the summary of the span of an offset, if there is one.
func (s *subscription) dropSummary(o record.Offset) {
	span := cursor.SpanOf(o).From
	if m, ok := s.pager.summaries[span]; ok {
		delete(s.pager.summaries, span)
		s.leader.service.summaries.Add(-m.bytes())
	}
}

// shedSummaries frees the memory that tracked entries have come to need.
func (s *subscription) shedSummaries() {
	for span := range s.pager.summaries {
		if s.leader.service.summaryRoom() >= 0 {
			return
		}
		s.dropSummary(span)
	}
}

func (s *subscription) resetPager() {
	for span := range s.pager.summaries {
		s.dropSummary(span)
	}
	s.pager = pager{}
}
