package queue

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The events by which a mirror takes the state of its source. They need feature.MirroredState. Their decoders accept
// only what a checkpoint can hold, since the contents come from another cluster.

const (
	// importedOpenMax and importedPagesMax bound a group of a mirror. A source exceeds the first only while its
	// consumers hold that many messages (held.go), and the mirror's group then stays as it is.
	importedOpenMax  = 4 * orderedMax
	importedPagesMax = 4 * pagesMax
	// aliasesMax is how many earlier clusters' delivery tokens a partition accepts.
	aliasesMax = 4
)

// importGroup makes a group equal to the source's, in one step. It does nothing unless the group's summary has the
// digest was, and the group has the pages.
type importGroup struct {
	name     string
	was      uint64
	next     record.Offset
	turn     uint16
	lanes    []Lane
	buckets  []byte    // whose messages are replaced
	messages []message // of those buckets, by offset
	keepIDs  int       // the newest deduplication IDs that stay
	ids      []Seen    // those that follow them
	pages    []page
}

// importPage adds a page to a group, for an importGroup that follows. Like a PageOut, the event is the page's list.
// Until the importGroup, a message may be both on the page and elsewhere, which can only repeat it.
type importPage struct {
	name string
	was  uint64
	page page
	list []Waiting
}

// importShared replaces what belongs to no group.
type importShared struct {
	purges  purges
	ttls    ttlHistory
	aliases []uint16
}

// markCopied notes that a group exists in both clusters of a switchover.
type markCopied struct{ name string }

func (*importGroup) kind() eventKind  { return kindImportGroup }
func (*importPage) kind() eventKind   { return kindImportPage }
func (*importShared) kind() eventKind { return kindImportShared }
func (*markCopied) kind() eventKind   { return kindMarkCopied }

func (e *importGroup) group() string { return e.name }
func (e *importPage) group() string  { return e.name }
func (*importShared) group() string  { return "" }
func (e *markCopied) group() string  { return e.name }

// mirrorEvent is an event that the machine applies as a whole.
type mirrorEvent interface {
	Event
	apply(m *Machine, at place) Result
	put(b []byte) []byte
}

// mirrored is the part of the state that only mirrors, and former mirrors and sources, have.
type mirrored struct {
	copied  set[string] // the groups that a mirror removes when its source lacks them
	aliases []uint16    // the IDs by which the tokens of other clusters name the partition
}

// groupAt returns a group, or a new one if there is none. It returns nil if the group's digest is another.
func (m *Machine) groupAt(name string, digest uint64) *group {
	g := m.edit(name)
	if g == nil {
		g = newGroup()
	}
	g.unpack()
	if summarize(g).digest(nil) != digest {
		return nil
	}
	return g
}

func (e *importGroup) apply(m *Machine, _ place) Result {
	old := m.groupAt(e.name, e.was)
	if old == nil || e.keepIDs > len(old.seen.order) || !old.hasPages(e.pages) {
		return Result{Stale: true}
	}
	var replaced [256]bool
	for _, bucket := range e.buckets {
		replaced[bucket] = true
	}
	open := make([]*message, 0, len(e.messages))
	for _, kept := range old.due {
		if kept.offset < e.next && !replaced[bucketOf(kept.offset)] {
			open = append(open, new(*kept))
		}
	}
	for _, added := range e.messages {
		open = append(open, &added)
	}
	if len(open) > importedOpenMax {
		return Result{Stale: true}
	}
	g := newGroup()
	g.next, g.turn, g.pages, g.seen = e.next, e.turn, slices.Clone(e.pages), old.seen
	slices.SortFunc(open, inLog)
	for _, one := range open {
		g.add(one)
	}
	g.move(e.lanes)
	g.findBacklogs()
	g.seen.keepNewest(e.keepIDs)
	g.seen.add(e.ids, 0)
	m.put(e.name, g)
	m.copied.add(e.name)
	return Result{}
}

// hasPages reports whether pages ascend, and stand for lists that the group has.
func (g *group) hasPages(pages []page) bool {
	before := -1
	for _, p := range pages {
		i, ok := g.page(p.place)
		if !ok || i <= before || g.pages[i].read+g.pages[i].left != p.read+p.left {
			return false
		}
		before = i
	}
	return true
}

func (s *seenIDs) keepNewest(n int) {
	if n == 0 {
		*s = seenIDs{}
		return
	}
	for ; len(s.order) > n; s.order = s.order[1:] {
		if oldest := s.order[0]; s.at[oldest.ID] == oldest.At {
			delete(s.at, oldest.ID)
		}
	}
}

func (e *importPage) apply(m *Machine, at place) Result {
	g := m.groupAt(e.name, e.was)
	if g == nil || len(g.pages) >= importedPagesMax {
		return Result{Stale: true}
	}
	p := e.page
	p.place = at
	g.pages = append(g.pages, p)
	g.findBacklogs()
	if m.groups[e.name] == nil {
		m.put(e.name, g)
	}
	m.copied.add(e.name)
	return Result{}
}

func (e *importShared) apply(m *Machine, _ place) Result {
	m.purges, m.ttls, m.aliases = e.purges, e.ttls, e.aliases
	return Result{}
}

func (e *markCopied) apply(m *Machine, _ place) Result {
	if m.groups[e.name] != nil {
		m.copied.add(e.name)
	}
	return Result{}
}

func (e *importGroup) put(b []byte) []byte {
	b = wire.PutUint(wire.PutUint(wire.PutUint(b, e.was), uint64(e.next)), uint64(e.turn))
	b = wire.PutBytes(wire.PutList(b, e.lanes, putLane), e.buckets)
	b = wire.PutList(b, e.messages, func(b []byte, m message) []byte {
		b = wire.PutBool(wire.PutUint(wire.PutUint(b, uint64(m.offset)), uint64(m.free)), m.locked)
		b = wire.PutUint(wire.PutUint(wire.PutUint(b, uint64(m.turn)), uint64(m.count)), uint64(m.first))
		return putFacts(putKey(b, m.facts), m.facts)
	})
	b = wire.PutList(wire.PutUint(b, uint64(e.keepIDs)), e.ids, putSeen)
	return wire.PutList(b, e.pages, func(b []byte, p page) []byte { return putPageFields(putPlace(b, p.place), p) })
}

func (r *reader) importGroup(name string) *importGroup {
	e := &importGroup{name: name, was: r.Uint(), next: r.offset(), turn: r.lastTurn(),
		lanes: wire.List(&r.Reader, 4, r.lane), buckets: r.Bytes()}
	for _, l := range e.lanes {
		if l.From >= e.next || l.Left == 0 || l.Was != 0 {
			r.Fail("empty lane")
		}
	}
	var replaced [256]bool
	for _, bucket := range e.buckets {
		replaced[bucket] = true
	}
	var first record.Offset
	e.messages = wire.List(&r.Reader, 9, func() message {
		m := message{offset: r.offset(), free: r.ms(), locked: r.Bool(), turn: r.lastTurn(), count: r.count32(),
			first: r.ms(), facts: facts{key: key(r.Uint()), priority: r.priority(), expires: r.ms()}}
		if m.offset < first || m.offset >= e.next || !replaced[bucketOf(m.offset)] {
			r.Fail("duplicate or misplaced message")
		}
		first = m.offset + 1
		return m
	})
	e.keepIDs, e.ids = r.int(), wire.List(&r.Reader, 18, r.seen)
	e.pages = wire.List(&r.Reader, 11, func() page {
		at, p := r.place(), r.pageFields()
		p.place = at
		return p
	})
	return e
}

func (e *importPage) put(b []byte) []byte {
	return putWaiting(putPageFields(wire.PutUint(b, e.was), e.page), e.list)
}

func (r *reader) importPage(name string) *importPage {
	e := &importPage{name: name, was: r.Uint(), page: r.pageFields(), list: r.waiting()}
	if len(e.list) != e.page.read+e.page.left {
		r.Fail("a page does not match its list")
	}
	return e
}

// listOf returns the list of an event that is a page.
func listOf(ev Event) []Waiting {
	switch e := ev.(type) {
	case *PageOut:
		return e.List
	case *importPage:
		return e.list
	}
	return nil
}

func (e *importShared) put(b []byte) []byte {
	return putAliases(putTTLs(wire.PutList(b, e.purges, putPurgeCall), e.ttls), e.aliases)
}

func (r *reader) importShared() *importShared {
	e := &importShared{purges: wire.List(&r.Reader, 2, r.purgeCall), ttls: r.ttls(), aliases: r.aliases()}
	if len(e.purges) > purgesMax || len(e.ttls) > ttlPeriodsMax {
		r.Fail("too many purges or TTLs")
	}
	return e
}

func (*markCopied) put(b []byte) []byte { return b }

func putAliases(b []byte, ids []uint16) []byte {
	return wire.PutList(b, ids, func(b []byte, id uint16) []byte { return wire.PutUint(b, uint64(id)) })
}

func (r *reader) aliases() []uint16 {
	ids := wire.List(&r.Reader, 1, r.lastTurn)
	if len(ids) > aliasesMax {
		r.Fail("too many partition IDs")
	}
	return ids
}

// mirroredVersion is the format of checkpoints with copied groups or aliases.
//
//	byte     version
//	uvarint  number of copied groups, by name; each: string name
//	uvarint  number of aliases; each: uvarint ID
//	bytes    a checkpoint of an earlier version
const mirroredVersion = 11

func (s *mirrored) wrap(checkpoint []byte) []byte {
	if len(s.copied)+len(s.aliases) == 0 {
		return checkpoint
	}
	b := wire.PutList([]byte{mirroredVersion}, slices.Sorted(maps.Keys(s.copied)), wire.PutString)
	return wire.PutBytes(putAliases(b, s.aliases), checkpoint)
}

// decodeWithMirrored reads a checkpoint of any version.
func decodeWithMirrored(b []byte) (state, error) {
	if len(b) == 0 || b[0] != mirroredVersion {
		return decodeWithTTLs(b)
	}
	r := &reader{wire.NewReader(b[1:])}
	names, aliases, rest := wire.List(&r.Reader, 1, r.name), r.aliases(), r.Raw()
	if err := r.End(); err != nil {
		return state{}, err
	}
	s, err := decodeWithTTLs(rest)
	s.copied.add(names...)
	s.aliases = aliases
	return s, err
}
