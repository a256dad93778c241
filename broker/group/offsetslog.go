package group

// # The offsets log
//
// Kafka stores committed offsets in a compacted topic, which monitoring tools read. Here the groups are a state
// machine, so that topic is a view of them. An offsetsLog stores only the order in which keys last changed. A key is
// a committed offset or a group, and its value is read from the group when a client fetches it.
//
// A log exists from the first read on, when an openLog event numbers all keys. Each tenant has a log of its own, so
// that its offsets tell nothing about other tenants.
//
// Invariants:
//
//  1. Each event that may change the value of a key gives the key a new offset. So an offset stands for one value.
//  2. Offsets are assigned while commands are applied, in sorted order, and are part of checkpoints. So all replicas
//     agree on them.
//  3. Each committed offset and each group has a record. A removed key has a tombstone, until that is older than
//     tombstoneRetention or the tombstones exceed their memory.
//  4. A log starts above all earlier logs of the partition. After a restore or a recovery the machine does not know how
//     far the lost log went, so the start is also at least the time in microseconds.

import (
	"cmp"
	"slices"
	"time"
	"unique"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// tombstoneRetention is Kafka's default for delete.retention.ms. It is part of the replicated behaviour.
	tombstoneRetention = 24 * time.Hour
	// logKeyBytes is the estimated memory of a key in a log. It is part of the replicated behaviour.
	logKeyBytes = 160
	// staleEntriesMin keeps a small log from being compacted at each commit.
	staleEntriesMin = 64
)

// The kinds of the events below, as stored. They need feature.OffsetsTopic.
const (
	kindOpenLog  eventKind = 32
	kindCloseLog eventKind = 33
)

// openLog starts a tenant's log, unless the tenant has one.
type openLog struct {
	tenant tenancy.Key
	// tombstoneBytesMax is shared equally by all logs of the machine from now on.
	tombstoneBytesMax int64
}

// closeLog drops a tenant's log, or all logs.
type closeLog struct {
	tenant tenancy.Key
	all    bool
}

func (*openLog) kind() eventKind  { return kindOpenLog }
func (*openLog) groupID() string  { return "" }
func (*closeLog) kind() eventKind { return kindCloseLog }
func (*closeLog) groupID() string { return "" }

// offsetsLogs are the logs of a Machine, whose lock guards them. The zero value has none.
type offsetsLogs struct {
	open              map[tenancy.Key]*offsetsLog
	floor             record.Offset // the highest end of a closed log
	tombstoneBytesMax int64
	dirty             []*offsetsLog // those with touched keys; empty between events
}

// offsetsLog orders the keys of one tenant.
type offsetsLog struct {
	owner      *offsetsLogs
	tenant     tenancy.Key
	start, end record.Offset
	latest     map[logKey]logSlot
	// entries are sorted by offset, and tombstones are those of them that stand for removed keys. Both include stale
	// entries, whose keys have a later offset or none.
	entries, tombstones []logEntry
	tombstoneBytes      int64
	keysPeak            int      // the most keys since latest was allocated
	touched             []logKey // by the running event
}

// logKey names a committed offset, or with the partition groupRecord a group. It holds stored names.
type logKey struct {
	group, topic unique.Handle[string]
	partition    int32
}

const groupRecord = -1

type logSlot struct {
	offset  record.Offset
	deleted bool
}

type logEntry struct {
	logKey
	offset record.Offset
	at     int64 // Unix ms, never falling
}

func newLogKey(group string, tp api.TopicPartition) logKey {
	return logKey{unique.Make(group), unique.Make(tp.Topic), tp.Partition}
}

func (k logKey) isGroup() bool { return k.partition == groupRecord }

func (k logKey) topicPartition() api.TopicPartition {
	return api.TopicPartition{Topic: k.topic.Value(), Partition: k.partition}
}

func (k logKey) tombstoneBytes() int64 {
	return int64(logKeyBytes + len(k.group.Value()) + len(k.topic.Value()))
}

// compareLogKeys puts a group behind its offsets, which is the order of Kafka's tombstones. Topics sort in descending
// order for that, since a group's key has the empty topic.
func compareLogKeys(a, b logKey) int {
	return cmp.Or(cmp.Compare(a.group.Value(), b.group.Value()), cmp.Compare(b.topic.Value(), a.topic.Value()),
		cmp.Compare(a.partition, b.partition))
}

// of returns the log that a group belongs in, or nil.
func (ls *offsetsLogs) of(group string) *offsetsLog {
	if len(ls.open) == 0 {
		return nil
	}
	return ls.open[tenancy.Of(group)]
}

func (ls *offsetsLogs) add(tenant tenancy.Key, start record.Offset) *offsetsLog {
	if ls.open == nil {
		ls.open = map[tenancy.Key]*offsetsLog{}
	}
	l := &offsetsLog{owner: ls, tenant: tenant, start: start, end: start, latest: map[logKey]logSlot{}}
	ls.open[tenant] = l
	return l
}

// touch notes that the running event may have changed an offset. An operator's group can have offsets in the topics of
// another tenant. Those stay out of the log.
func (g *group) touch(tp api.TopicPartition) {
	if g.log != nil && tenancy.Of(tp.Topic) == g.log.tenant {
		g.log.touch(newLogKey(g.id, tp))
	}
}

// touchMembers notes that the running event may have changed the group's own record.
func (g *group) touchMembers() {
	if g.log != nil {
		g.log.touch(newLogKey(g.id, api.TopicPartition{Partition: groupRecord}))
	}
}

func (g *group) touchAll() {
	if g.log != nil {
		g.eachOffset(func(tp api.TopicPartition, _ offset) { g.touch(tp) })
		g.touchMembers()
	}
}

// logBytes estimates the memory that the group takes in its log.
func (g *group) logBytes() int64 {
	if g.log == nil {
		return 0
	}
	return logKeyBytes * int64(g.offsetCount+1)
}

func (l *offsetsLog) touch(k logKey) {
	if len(l.touched) == 0 {
		l.owner.dirty = append(l.owner.dirty, l)
	}
	l.touched = append(l.touched, k)
}

func (m *Machine) openLog(e *openLog, at int64) {
	if m.logs.open[e.tenant] != nil {
		return
	}
	m.logs.tombstoneBytesMax = e.tombstoneBytesMax
	l := m.logs.add(e.tenant, max(m.logs.floor, record.Offset(at*1000)))
	for _, other := range m.logs.open {
		other.dropTombstones(at)
	}
	for id, g := range m.groups {
		if tenancy.Of(id) == e.tenant {
			g.log = l
			g.touchAll()
			m.ledger.Set(id, g.heap())
		}
	}
}

func (m *Machine) closeLog(e *closeLog) {
	for tenant, l := range m.logs.open {
		if e.all || tenant == e.tenant {
			m.logs.floor = max(m.logs.floor, l.end)
			delete(m.logs.open, tenant)
			m.watchers.wake(tenant)
		}
	}
	for id, g := range m.groups {
		if g.log != nil && m.logs.of(id) == nil {
			g.log = nil
			m.ledger.Set(id, g.heap())
		}
	}
}

// publish gives new offsets to the keys that an event has touched.
func (m *Machine) publish(at int64) {
	for _, l := range m.logs.dirty {
		before := l.end
		slices.SortFunc(l.touched, compareLogKeys)
		for _, k := range slices.Compact(l.touched) {
			l.update(k, m.hasValue(k), at)
		}
		l.touched = nil
		l.dropTombstones(at)
		l.compact()
		if l.end > before {
			m.watchers.wake(l.tenant)
		}
	}
	m.logs.dirty = nil
}

// hasValue is false for share groups, because Kafka describes those in records of other types.
func (m *Machine) hasValue(k logKey) bool {
	g := m.groups[k.group.Value()]
	if g == nil {
		return false
	}
	if k.isGroup() {
		return !g.share()
	}
	_, ok := g.offset(k.topicPartition())
	return ok
}

// update appends a key's record or tombstone. A key that has had no value needs no tombstone.
func (l *offsetsLog) update(k logKey, hasValue bool, at int64) {
	old, known := l.latest[k]
	if hasValue || known && !old.deleted {
		l.put(logEntry{k, l.end, at}, !hasValue)
		l.end++
	}
}

func (l *offsetsLog) put(e logEntry, deleted bool) {
	if l.latest[e.logKey].deleted {
		l.tombstoneBytes -= e.tombstoneBytes()
	}
	l.latest[e.logKey] = logSlot{e.offset, deleted}
	l.keysPeak = max(l.keysPeak, len(l.latest))
	l.entries = append(l.entries, e)
	if deleted {
		l.tombstones = append(l.tombstones, e)
		l.tombstoneBytes += e.tombstoneBytes()
	}
}

func (l *offsetsLog) stale(e logEntry) bool {
	slot, known := l.latest[e.logKey]
	return !known || slot.offset != e.offset
}

// dropTombstones drops the oldest tombstones while they are expired or exceed the log's share of the memory.
func (l *offsetsLog) dropTombstones(at int64) {
	share := l.owner.tombstoneBytesMax / int64(len(l.owner.open))
	for ; len(l.tombstones) > 0; l.tombstones = l.tombstones[1:] {
		e := l.tombstones[0]
		if l.stale(e) {
			continue
		}
		if l.tombstoneBytes <= share && at-e.at < tombstoneRetention.Milliseconds() {
			return
		}
		delete(l.latest, e.logKey)
		l.tombstoneBytes -= e.tombstoneBytes()
	}
}

// compact frees the stale entries once they are a third of all. Readers and checkpoints do not notice it.
func (l *offsetsLog) compact() {
	keys := len(l.latest)
	if len(l.entries) <= keys+keys/2+staleEntriesMin {
		return
	}
	l.entries = slices.Clone(slices.DeleteFunc(l.entries, l.stale))
	l.tombstones = slices.Clone(slices.DeleteFunc(l.tombstones, l.stale))
	if l.keysPeak > 2*keys {
		l.latest, l.keysPeak = copyOf(l.latest), keys
	}
}

// tombstoneMemory returns the bytes of all tombstones, and their limit. Both are 0 without logs.
func (m *Machine) tombstoneMemory() (used, limit int64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, l := range m.logs.open {
		used += l.tombstoneBytes
		limit = m.logs.tombstoneBytesMax
	}
	return used, limit
}
