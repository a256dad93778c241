package queue

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Records that a group has not reached count as ready, unless the leader has read them and found them to be delayed or
// duplicates. Counts are polled, so each count reads a bounded part of the log, and the next count continues there.

const (
	// tallyMax is how many offsets beyond a group's position counts look.
	tallyMax = orderedMax
	// countBytes is how much of the log one count reads. Queues with deduplication and fair queues, which include all
	// queues of SQS, read deepCountBytes.
	countBytes, deepCountBytes = 64 << 10, 8 << 20
)

// tally is what counts have found between two offsets. It is not replicated, and no delivery depends on it.
type tally struct {
	by       tallyRules
	from, to record.Offset
	delayed  []Later
	repeats  []repeat
	firsts   map[[16]byte]firstSend // by deduplication ID
	charged  int64                  // bytes, to the term's account
}

func (t *tally) entries() int { return len(t.delayed) + len(t.repeats) + len(t.firsts) }

func (t *tally) exceedsAllowance(a *Account) bool {
	return t.entries() > allowances[a.Pressure()].cached
}

// bytes estimates the memory of the tally.
func (t *tally) bytes() int64 {
	return int64(cap(t.delayed)*laterCharge + cap(t.repeats)*repeatCharge + len(t.firsts)*firstCharge)
}

// charge brings the tally's part of an account up to date.
func (t *tally) charge(a *Account) {
	a.Add(t.bytes() - t.charged)
	t.charged = t.bytes()
}

// tallyRules are the settings that a tally depends on.
type tallyRules struct {
	delay, dedup, expire time.Duration
	filter               string
}

type firstSend struct {
	offset record.Offset
	at     int64 // Unix ms
}

// repeat is a record with the deduplication ID of an earlier one.
type repeat struct {
	Seen
	offset record.Offset
	first  record.Offset // of the earlier record; -1: the group had passed it
}

// withTally brings the tally of a group up to date, and calls f with it.
func (s *Service) withTally(ctx context.Context, log Records, name string, matches matchList, f func(*tally)) error {
	d := s.knownDesk(name)
	t := new(tally)
	var account *Account // a tally without a desk ends with this call, and is not charged
	if d != nil {
		t, account = d.takeTally(), d.t.account
		defer d.keepTally(t)
	}
	offsets, settings := log.Offsets(), s.cfg.Settings(name)
	s.cfg.Machine.view(name, func(g *group, _ int64) {
		t.moveTo(matches.first(max(g.next, offsets.LogStart)), &settings)
	})
	reads := 1
	if settings.Fair || settings.Dedup > 0 {
		reads = deepCountBytes / countBytes
	}
	for end := min(offsets.Stable, t.from+tallyMax); reads > 0 && t.to < end; {
		t.charge(account)
		most := allowances[account.Pressure()].cached
		if t.entries() >= most {
			break
		}
		var read shelf
		if err := read.load(ctx, log, t.to, countBytes); err != nil {
			return err
		}
		bytes := 0
		s.cfg.Machine.view(name, func(g *group, now int64) {
			for i, _ := read.find(t.to); i < len(read.records) && read.records[i].Offset < end; i++ {
				if t.entries() >= most {
					end = read.records[i].Offset
					break
				}
				t.add(&read.records[i], g, now, &settings)
				bytes += sizeOf(&read.records[i])
			}
		})
		t.to, reads = min(read.to, end), reads-max(bytes/countBytes, 1)
	}
	f(t)
	return nil
}

// moveTo forgets the records that the group has passed. It forgets all after a seek back or a change of settings.
func (t *tally) moveTo(next record.Offset, s *Settings) {
	by := tallyRules{s.Delay, s.Dedup, s.Expire, s.Filter.Text()}
	if !s.Filter.All() { // a record that the filter drops does not make later ones duplicates
		by.dedup = 0
	}
	if by != t.by || next < t.from || next >= t.to {
		*t = tally{by: by, to: next, firsts: map[[16]byte]firstSend{}, charged: t.charged}
	}
	t.from = next
	t.delayed = fitted(slices.DeleteFunc(t.delayed, func(l Later) bool { return l.Offset < next }))
	t.repeats = fitted(slices.DeleteFunc(t.repeats, func(r repeat) bool { return r.offset < next }))
	if len(t.firsts) > 2*int(t.to-next) {
		maps.DeleteFunc(t.firsts, func(_ [16]byte, f firstSend) bool { return f.offset < next })
		t.firsts = rebuilt(t.firsts)
	}
}

// fitted returns a copy of a list that has lost most of its entries, and any other list as it is.
func fitted[T any](list []T) []T {
	if len(list) < cap(list)/4 {
		return append([]T(nil), list...)
	}
	return list
}

func (t *tally) add(r *record.Record, g *group, now int64, s *Settings) {
	if t.by.dedup > 0 && t.addID(r, g) {
		return
	}
	if due := s.due(r); due > now && s.Filter.Match(r) {
		m := message{facts: s.facts(r)}
		t.delayed = append(t.delayed, Later{r.Offset, m.until(due)})
	}
}

// addID notes the deduplication ID of a record, and says whether the record is a duplicate.
func (t *tally) addID(r *record.Record, g *group) bool {
	id, ok := seenOf(r)
	if !ok {
		return false
	}
	first, ok := t.firsts[id.ID]
	if !ok || first.offset < t.from {
		first.offset = -1
		first.at, ok = g.seen.at[id.ID]
	}
	if ok && id.within(first.at, t.by.dedup) {
		t.repeats = append(t.repeats, repeat{id, r.Offset, first.offset})
		return true
	}
	t.firsts[id.ID] = firstSend{r.Offset, id.At}
	return false
}

// correct takes the delayed records and the duplicates between two offsets out of c.Ready.
func (t *tally) correct(c *Counts, g *group, next, end record.Offset, now int64) {
	for _, l := range t.delayed {
		if l.Offset >= next && l.Offset < end && l.Due > now {
			c.Ready, c.Later = c.Ready-1, c.Later+1
		}
	}
	for _, r := range t.repeats {
		at, seen := g.seen.at[r.ID] // the group may have skipped the first record: then the repeat is delivered
		if r.offset >= next && r.offset < end && (r.first >= next || seen && r.within(at, t.by.dedup)) {
			c.Ready--
		}
	}
}
