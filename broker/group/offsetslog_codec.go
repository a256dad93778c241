package group

import (
	"maps"
	"slices"
	"unique"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The checkpoint of a machine that has, or has had, an offsets log:
//
//	byte     0x10
//	uvarint  floor, memory for tombstones
//	uvarint  number of logs, sorted by tenant; each:
//	           tenant, start, end
//	           number of names; each: the name of a group or topic
//	           number of records; each: distance from the previous offset or the start, the same for the time,
//	           index of the group's name, index of the topic's name, partition
//	uvarint  length, and the checkpoint of the groups
//
// A record is a tombstone if the groups have no value for its key.
const logsCheckpointVersion = 0x10

func (e *openLog) payload() []byte {
	return wire.PutUint(wire.PutString(nil, string(e.tenant)), uint64(e.tombstoneBytesMax))
}

func (e *closeLog) payload() []byte {
	return wire.PutBool(wire.PutString(nil, string(e.tenant)), e.all)
}

func (r *reader) openLog() *openLog   { return &openLog{tenancy.Key(r.Str()), int64(r.limit())} }
func (r *reader) closeLog() *closeLog { return &closeLog{tenancy.Key(r.Str()), r.Bool()} }

// wrap adds the logs to a checkpoint of the groups. Without logs, older releases can read the result.
func (ls *offsetsLogs) wrap(groups []byte) []byte {
	if len(ls.open) == 0 && ls.floor == 0 {
		return groups
	}
	b := wire.PutUint(wire.PutUint([]byte{logsCheckpointVersion}, uint64(ls.floor)), uint64(ls.tombstoneBytesMax))
	b = wire.PutList(b, slices.Sorted(maps.Keys(ls.open)), func(b []byte, tenant tenancy.Key) []byte {
		return putLog(b, ls.open[tenant])
	})
	return wire.PutBytes(b, groups)
}

func putLog(b []byte, l *offsetsLog) []byte {
	var names []string
	indexes := map[unique.Handle[string]]uint64{}
	indexOf := func(name unique.Handle[string]) uint64 {
		if _, known := indexes[name]; !known {
			indexes[name] = uint64(len(names))
			names = append(names, name.Value())
		}
		return indexes[name]
	}
	records, previous := wire.PutUint(nil, uint64(len(l.latest))), logEntry{offset: l.start}
	for _, e := range l.entries {
		if l.stale(e) {
			continue
		}
		records = wire.PutInt(wire.PutUint(records, uint64(e.offset-previous.offset)), e.at-previous.at)
		records = wire.PutUint(records, indexOf(e.group))
		records = wire.PutUint(records, indexOf(e.topic))
		records = wire.PutInt(records, int64(e.partition))
		previous = e
	}
	b = wire.PutUint(wire.PutUint(wire.PutString(b, string(l.tenant)), uint64(l.start)), uint64(l.end))
	return append(wire.PutList(b, names, wire.PutString), records...)
}

// storedLogs are the logs of a checkpoint, before they are attached to a machine.
type storedLogs struct {
	floor             record.Offset
	tombstoneBytesMax int64
	logs              []storedLog
}

type storedLog struct {
	tenant     tenancy.Key
	start, end record.Offset
	entries    []logEntry
}

// decodeMachine decodes a checkpoint with or without logs.
func decodeMachine(b []byte) (map[string]*group, storedLogs, error) {
	var s storedLogs
	if b[0] == logsCheckpointVersion {
		r := newReader(b[1:])
		s = storedLogs{record.Offset(r.limit()), int64(r.limit()), wire.List(&r.Reader, 5, r.storedLog)}
		for i := 1; i < len(s.logs); i++ {
			if s.logs[i].tenant <= s.logs[i-1].tenant {
				r.Fail("offsets logs out of order")
			}
		}
		b = r.Raw()
		if err := r.End(); err != nil {
			return nil, s, err
		}
	}
	groups, err := decodeCheckpoint(b)
	return groups, s, err
}

func (r *reader) storedLog() storedLog {
	l := storedLog{tenant: tenancy.Key(r.Str()), start: record.Offset(r.limit()), end: record.Offset(r.limit())}
	names := wire.List(&r.Reader, 1, r.Str)
	previous, next := logEntry{offset: l.start}, l.start
	l.entries = wire.List(&r.Reader, 5, func() logEntry {
		e := logEntry{offset: previous.offset + record.Offset(r.limit()), at: previous.at + r.Int()}
		e.logKey = logKey{unique.Make(r.topicOf(names)), unique.Make(r.topicOf(names)), r.Int32()}
		if e.offset < next || e.offset >= l.end {
			r.Fail("records of an offsets log out of order")
		}
		previous, next = e, e.offset+1
		return e
	})
	return l
}

// restoreLogs replaces the logs. The machine has the groups of the same checkpoint.
func (m *Machine) restoreLogs(s storedLogs) {
	m.logs = offsetsLogs{floor: s.floor, tombstoneBytesMax: s.tombstoneBytesMax}
	for _, stored := range s.logs {
		l := m.logs.add(stored.tenant, stored.start)
		l.end = stored.end
		for _, e := range stored.entries {
			l.put(e, !m.hasValue(e.logKey))
		}
	}
	for id, g := range m.groups {
		g.log = m.logs.of(id)
	}
}
