package fanout

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A session's backlog is a position in a log that all sessions share, and most of the records after it are for others.
// So each replica of the partition keeps an index of topic names (mqtt.Terms), which it derives from its own log.
//
// # The steps
//
//  1. Before a catch-up scan reads, it asks the leader's index for the candidates of each cursor that is far behind.
//  2. A cursor's position is then its next candidate. A scan reads at the lowest position of its cursors, so it skips
//     what none of them wants, and cursors with the same candidates still share their reads.
//  3. The scan matches the records that it reads as it does without an index.
//
// # Invariants
//
//  1. An answer lists every record of its range that the cursor's subscriber would get. It may list others. The index
//     lacks messages with QoS 0, so a search ends where the subscriber begins to get those (Start.Connected).
//  2. A search ends at or before the live scan. A later subscription begins there at the earliest, so no answer is
//     used for a filter that it does not know.
//  3. An answer only moves a position ahead. Without one, the scan reads every record: if the leader is of an older
//     release, if its index is being built, or if the records are only in the object store.
//  4. Searches do not cost much more than the reading that they can save. A scan with too many cursors reads on, and a
//     cursor whose search has not helped waits twice as long each time.
//
// Answers exist only in memory, and a position is replicated as it is without them. So there is no new crash point.

const (
	// Searching for one filter costs about as much as reading searchRecords.
	searchRecords = 1024
	// A search has helped if it covers helpfulRecords, or all that it was asked for.
	helpfulRecords = 8 * searchRecords
	// searchFilters bounds the subscriptions of a subscriber that searches.
	searchFilters = 1024
	// candidateBytes is the size of a read after skipped records. It returns at least one batch.
	candidateBytes = 16 << 10
	// CandidatesMax bounds the offsets in an answer, and so the memory of a cursor.
	CandidatesMax = 128
)

// freeSearch treats searches as costing nothing, so that a short backlog gets one.
var freeSearch = buggify.New("mqtt-search", 2)

// Query asks for the records in [From, To) that have all terms of at least one clause.
type Query struct {
	Clauses  [][]uint64
	From, To record.Offset
}

// Candidates has, in order, the offsets from Query.From up to End at which a record may match.
type Candidates struct {
	Offsets []record.Offset
	End     record.Offset
}

// first returns the lowest offset from one on that the candidates do not rule out.
func (c *Candidates) first(from record.Offset) record.Offset {
	if i, _ := slices.BinarySearch(c.Offsets, from); i < len(c.Offsets) {
		return c.Offsets[i]
	}
	return max(from, c.End)
}

// searched is what a cursor knows from its last search.
type searched struct {
	candidates  Candidates
	searchAt    record.Offset // the position from which the cursor searches again
	searchPause record.Offset // 0 unless the last search has not helped
}

func (c *cursor) searchEnd() record.Offset {
	return min(c.of.start.Connected[c.feed.source.ID], c.feed.live.offset)
}

// searchCost is in records, as is the cost for one filter.
func (c *cursor) searchCost(perFilter record.Offset) record.Offset {
	return perFilter * record.Offset(len(c.of.subscriptions))
}

// worthSearching is false for a named topic, all of whose records match.
func (c *cursor) worthSearching(perFilter record.Offset) bool {
	if c.feed.view.named != "" || len(c.of.subscriptions) > searchFilters {
		return false
	}
	return c.searchEnd()-c.position() > c.searchCost(perFilter)
}

// query leaves out the subscriptions with QoS 0, which get nothing from before the connection.
func (c *cursor) query() Query {
	var filters []string
	for _, sub := range c.of.subscriptions {
		keeps := sub.QoS > 0 || sub.Backlog != nil && sub.Backlog.QoS > 0
		if keeps && sub.view == "" {
			filters = append(filters, sub.Filter)
		}
	}
	terms := mqtt.Terms{Topic: tenancy.Local(c.feed.source.Topic)}
	return Query{Clauses: terms.Clauses(filters), From: c.position(), To: c.searchEnd()}
}

// search gets candidates for the cursors of a catch-up scan that need them. After an error, it asks for no others.
func (f *feed) search(s *scan, p *scanPool) {
	var failure error
	for _, c := range f.searching(s) {
		source, q := f.queryOf(c)
		var found Candidates
		selectsAll := slices.ContainsFunc(q.Clauses, func(terms []uint64) bool { return len(terms) == 0 })
		if failure == nil && !selectsAll {
			found, failure = f.hub.cfg.Log.Search(f.ctx, source, q)
		}
		if failure != nil {
			found = Candidates{}
		}
		f.answer(c, p, q, found)
	}
}

// searching returns the cursors that need a search, or none if reading on is cheaper.
func (f *feed) searching(s *scan) (cursors []*cursor) {
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	if s.offset < s.searchAt {
		return nil
	}
	perFilter := record.Offset(searchRecords)
	if freeSearch.Fires() {
		perFilter = 0
	}
	s.searchAt = s.offset + perFilter
	budget := f.live.offset - s.offset
	for c := range s.cursors {
		if c.position() < c.searchAt || !c.worthSearching(perFilter) {
			continue
		}
		budget -= c.searchCost(perFilter)
		if budget < 0 {
			return nil
		}
		cursors = append(cursors, c)
	}
	return cursors
}

func (f *feed) queryOf(c *cursor) (*rules.Source, Query) {
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	return f.source, c.query()
}

// answer gives a cursor its candidates. If they do not help, the cursor makes way for those that need few reads.
func (f *feed) answer(c *cursor, p *scanPool, q Query, found Candidates) {
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	if c.scan == nil { // its subscriber has left the partition meanwhile
		return
	}
	c.from, c.candidates = q.From, found
	if found.End >= min(q.To, q.From+helpfulRecords) {
		c.searchAt, c.searchPause = found.End, 0
		return
	}
	c.searchPause = max(helpfulRecords, 2*c.searchPause)
	c.searchAt = q.From + c.searchPause
	if p == &f.indexed {
		c.leave()
		f.place(c)
	}
}
