package queue

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A mirror copies a group in three steps. The target describes its group in a base. The source answers with a patch of
// what differs. The target applies the patch, unless its group has changed since. The invariants:
//
//  1. A patch is a state that the source's group has had, cut off at the end of the mirror. So it skips no message.
//  2. A patch has no deduplication ID of a message beyond that cut. The ID would drop the message, or its repetition.
//  3. Pages go first, each in an entry of its own, and one event then replaces the group (mirrorevents.go).

// One patch has at most so many deduplication IDs, and messages on pages. The rest follows in further patches.
const patchIDsMax, patchPagedMax = 100_000, 100_000

// Mirror is the state of a partition, as the two ends of a mirror read and write it at its leader.
type Mirror struct {
	t   *term
	log Records
	id  uint16
}

// Mirror fails unless this broker leads. id is how delivery tokens name the partition. It needs feature.MirroredState.
func (s *Service) Mirror(id uint16) (*Mirror, error) {
	t, err := s.lead()
	if err != nil {
		return nil, err
	}
	log, err := s.records()
	return &Mirror{t, log, id}, err
}

func (m *Mirror) machine() *Machine { return m.t.s.cfg.Machine }

func (m *Mirror) errChanged() error {
	return api.Errorf(api.CodeCoordinatorNotAvailable, "%s: a subscription has changed while it was being copied",
		m.t.s.cfg.Partition.Name())
}

// SourceDigests returns, by group, what TargetDigests returns in a mirror that has nothing left to copy.
func (m *Mirror) SourceDigests() (map[string]uint64, error) {
	return m.digests(true, func(g *group) summary { return summarizeForMirror(g, maxOffset, g.seen.order) })
}

// TargetDigests returns a digest of each group. It is 0 for a group that this cluster has of its own.
func (m *Mirror) TargetDigests() (map[string]uint64, error) { return m.digests(false, summarize) }

func (m *Mirror) digests(source bool, describe func(*group) summary) (map[string]uint64, error) {
	machine, out, used := m.machine(), map[string]uint64{}, set[place]{}
	for _, name := range machine.names() {
		var s summary
		var pages []page
		var exists, copied bool
		machine.view(name, func(g *group, _ int64) {
			exists, copied = machine.groups[name] != nil, machine.copied[name]
			s, pages = describe(g), slices.Clone(g.pages)
		})
		hashed, err := m.t.hashPages(m.log, pages)
		if err != nil {
			return nil, err
		}
		for _, p := range pages {
			used.add(p.place)
		}
		switch {
		case !exists:
		case source:
			out[name] = s.digest(slices.DeleteFunc(hashed, hashedPage.removed))
		case copied:
			out[name] = s.digest(hashed)
		default:
			out[name] = 0
		}
	}
	for at := range m.t.pageHashes.Range {
		if !used[at.(place)] {
			m.t.pageHashes.Delete(at)
		}
	}
	return out, nil
}

func (p hashedPage) removed() bool { return p.hash == 0 }

// base is what the source must know of the target's group.
type base struct {
	summary
	pages []uint64 // their hashes
}

func decodeBase(b []byte) (base, error) {
	r := &reader{wire.NewReader(b)}
	out := base{r.summary(), wire.List(&r.Reader, 1, r.Uint)}
	return out, r.End()
}

// patch brings a target's group up to date.
type patch struct {
	pages []*importPage
	// group is nil while more pages have to follow. Its pages have no places: hashes has the hash of each.
	group  *importGroup
	hashes []uint64
}

func (p *patch) encode() []byte {
	b := wire.PutList(nil, p.pages, func(b []byte, e *importPage) []byte { return e.put(b) })
	b = wire.PutBool(b, p.group != nil)
	if p.group != nil {
		b = wire.PutList(p.group.put(b), p.hashes, wire.PutUint)
	}
	return b
}

func decodePatch(name string, b []byte) (p patch, _ error) {
	r := &reader{wire.NewReader(b)}
	p.pages = wire.List(&r.Reader, 11, func() *importPage { return r.importPage(name) })
	if r.Bool() {
		p.group, p.hashes = r.importGroup(name), wire.List(&r.Reader, 1, r.Uint)
		if len(p.hashes) != len(p.group.pages) {
			r.Fail("hashes do not match pages")
		}
	}
	return p, r.End()
}

// Export returns the patch for a mirror that ends at an offset, and whose group has this digest and Base. The patch is
// nil if there is nothing to change. more says that another has to follow.
func (m *Mirror) Export(
	name string, digest uint64, encodedBase []byte, end record.Offset,
) (_ []byte, more bool, _ error) {
	have, err := decodeBase(encodedBase)
	if err != nil {
		return nil, false, api.Errorf(api.CodeInvalidRequest, "the mirror's description of a subscription: %w", err)
	}
	var p patch
	var pages []hashedPage
	err = m.withHashedPages(name, func(g *group, all []hashedPage) {
		var cut record.Offset
		cut, pages = cutPages(all, min(end, g.next))
		setsBack := cut < min(end, g.next, have.next) // the target keeps its state until it has those pages' messages
		if !setsBack {
			p.group, more = g.patchFor(have, cut, digest, pages)
		}
	})
	if err != nil || p.group == nil {
		return nil, false, err
	}
	paged := 0
	for _, missing := range pages[len(findPages(have.pages, hashesOf(pages))):] {
		if paged >= patchPagedMax {
			p.group = nil
			return p.encode(), true, nil
		}
		list, err := wholeList(m.log, missing.page)
		if err != nil {
			return nil, false, err
		}
		if len(list) == 0 {
			m.t.pageHashes.Delete(missing.place)
			return nil, false, m.errChanged()
		}
		paged += len(list)
		p.pages = append(p.pages, &importPage{was: p.group.was, page: missing.page, list: list})
	}
	p.hashes = hashesOf(pages)
	return p.encode(), more, nil
}

// withHashedPages calls f under the machine's lock, if the group exists. Pages are read outside of that lock.
func (m *Mirror) withHashedPages(name string, f func(*group, []hashedPage)) error {
	const attempts = 5
	for range attempts {
		var unread []page
		m.machine().view(name, func(g *group, _ int64) {
			var hashed []hashedPage
			for _, p := range g.pages {
				if known, ok := m.t.pageHashes.Load(p.place); ok {
					hashed = append(hashed, hashedPage{p, known.(pageHash)})
				} else {
					unread = append(unread, p)
				}
			}
			if len(unread) == 0 && m.machine().groups[name] != nil {
				f(g, hashed)
			}
		})
		if _, err := m.t.hashPages(m.log, unread); err != nil || len(unread) == 0 {
			return err
		}
	}
	return m.errChanged()
}

// cutPages lowers an end until no page has messages on both sides of it, and returns the pages before it.
func cutPages(pages []hashedPage, end record.Offset) (record.Offset, []hashedPage) {
	for lowered := true; lowered; {
		lowered = false
		for _, p := range pages {
			if p.oldest < end && p.end > end {
				end, lowered = p.oldest, true
			}
		}
	}
	return end, slices.DeleteFunc(pages, func(p hashedPage) bool { return p.removed() || p.end > end })
}

func hashesOf(pages []hashedPage) (hashes []uint64) {
	for _, p := range pages {
		hashes = append(hashes, p.hash)
	}
	return hashes
}

// findPages returns the ascending indexes in have of the first wanted pages, up to one that is missing. The order
// matters, because the pages of a key are delivered in it.
func findPages(have, wanted []uint64) (indexes []int) {
	for i, hash := range have {
		if len(indexes) < len(wanted) && hash == wanted[len(indexes)] {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// patchFor returns nil if the target's digest is that of the result.
func (g *group) patchFor(have base, end record.Offset, digest uint64, pages []hashedPage) (_ *importGroup, more bool) {
	kept, allowed := g.idsFor(have.summary, end)
	sent := min(allowed, kept+patchIDsMax)
	want := summarizeForMirror(g, end, g.seen.order[:sent])
	if want.digest(pages) == digest {
		return nil, false
	}
	e := &importGroup{was: have.digest(nil), next: want.next, turn: want.turn, lanes: want.lanes, keepIDs: kept,
		ids: slices.Clone(g.seen.order[kept:sent])}
	var replaced [256]bool
	for i := range replaced {
		if bucket := byte(i); want.buckets[bucket] != have.buckets[bucket] {
			replaced[i], e.buckets = true, append(e.buckets, bucket)
		}
	}
	for _, m := range g.due {
		if m.offset < want.next && replaced[bucketOf(m.offset)] {
			e.messages = append(e.messages, m.portable())
		}
	}
	slices.SortFunc(e.messages, func(a, b message) int { return inLog(&a, &b) })
	for _, p := range pages {
		p.place = place{}
		e.pages = append(e.pages, p.page)
	}
	return e, sent < allowed
}

// idsFor returns how many of the group's first deduplication IDs the target has, and how many it may have. An ID does
// not name its message, but each offset beyond the end has added one at most.
func (g *group) idsFor(have summary, end record.Offset) (kept, allowed int) {
	ids := g.seen.order
	allowed = len(ids)
	for beyond := g.next - end; beyond > 0 && allowed > 0; allowed-- {
		if ids[allowed-1].ID != [16]byte{} {
			beyond--
		}
	}
	if have.ids == 0 || have.next > end {
		return 0, allowed
	}
	kept = len(ids)
	for kept > 0 && ids[kept-1] != have.lastID {
		kept--
	}
	if kept > have.ids || kept == have.ids && ids[0] != have.firstID {
		return 0, allowed
	}
	return kept, max(kept, allowed)
}

// ExportShared returns the state that belongs to no group, for a mirror that ends at an offset. It returns nil if the
// partition was never used as a queue.
func (m *Mirror) ExportShared(end record.Offset) []byte {
	e, groups := m.machine().shared()
	if groups+len(e.purges)+len(e.ttls) == 0 {
		return nil
	}
	e.aliases = slices.Insert(slices.DeleteFunc(e.aliases, func(id uint16) bool { return id == m.id }), 0, m.id)
	e.aliases = e.aliases[:min(len(e.aliases), aliasesMax)]
	e.ttls = slices.DeleteFunc(e.ttls, func(p ttlPeriod) bool { return p.from > end })
	return e.put(nil)
}

// shared returns a copy of the state that belongs to no group, and the number of groups.
func (m *Machine) shared() (_ *importShared, groups int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return &importShared{slices.Clone(m.purges), slices.Clone(m.ttls), slices.Clone(m.aliases)}, len(m.groups)
}

// Seal prepares the last export of some groups from the read-only source of a switchover. It marks them, so that the
// reverse mirror may remove them. It fails while a transaction has yet to decide about an acknowledgement.
func (m *Mirror) Seal(ctx context.Context, names []string) error {
	machine := m.machine()
	if len(machine.openTransactions()) > 0 {
		return m.t.s.errConcurrent()
	}
	return withLock(ctx, m.t.replacing, func() error {
		var marks []Event
		for _, name := range names {
			if !machine.has(name) { // the next round removes it from the target
				return m.errChanged()
			}
			if !machine.isCopied(name) {
				marks = append(marks, &markCopied{name})
			}
		}
		_, err := m.propose(ctx, marks...)
		return err
	})
}

func (m *Machine) isCopied(name string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.copied[name]
}
