package group

import (
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The versions of Kafka's records. Version 4 of the values is flexible, and older tools do not read it.
const (
	offsetKeyVersion = 1
	groupKeyVersion  = 2
	valueVersion     = 3
)

const (
	// logReadBytesMax bounds one read, which holds the machine's lock.
	logReadBytesMax = 256 << 10
	// listedMembersBytesMax is the size of a group's members beyond which its record does not list them.
	listedMembersBytesMax = 4 << 20
	// noEpoch is the leader epoch of all batches. Committed records are never truncated, so clients need none.
	noEpoch = -1
)

func (l *offsetsLog) bounds() record.Offsets {
	return record.Offsets{LogStart: l.start, Stable: l.end, HighWatermark: l.end}
}

// readLog returns the records from an offset on, each in a batch of its own. The first may exceed maxBytes.
func (m *Machine) readLog(l *offsetsLog, from record.Offset, maxBytes int) (record.Read, error) {
	read := record.Read{Next: from}
	first, _ := slices.BinarySearchFunc(l.entries, from,
		func(e logEntry, o record.Offset) int { return cmp.Compare(e.offset, o) })
	for _, e := range l.entries[first:] {
		if l.stale(e) {
			continue
		}
		b := record.NewBuilder(record.BuilderOptions{BaseOffset: e.offset, LeaderEpoch: noEpoch})
		if err := b.Append(m.recordOf(e)); err != nil {
			return record.Read{}, err
		}
		batch, err := b.Take()
		if err != nil {
			return record.Read{}, err
		}
		if more := read.Add(batch, e.offset+1, l.end, min(maxBytes, logReadBytesMax)); !more {
			return read, nil
		}
	}
	if read.Next < l.end { // an empty batch takes the reader to the end
		read.Add(record.BuildEmpty(l.end-1, l.end, noEpoch), l.end, l.end, maxBytes)
	}
	return read, nil
}

// search returns the offset at a position, and the timestamp of its record. Each is -1 if there is none.
func (l *offsetsLog) search(pos api.Position) (record.Offset, int64) {
	switch pos.Kind {
	case api.PositionEarliest:
		return l.start, -1
	case api.PositionLatest:
		return l.end, -1
	case api.PositionMaxTimestamp:
		for _, e := range slices.Backward(l.entries) {
			if !l.stale(e) {
				return l.search(api.Position{Kind: api.PositionTimestamp, Timestamp: e.at})
			}
		}
	case api.PositionTimestamp:
		first, _ := slices.BinarySearchFunc(l.entries, pos.Timestamp,
			func(e logEntry, at int64) int { return cmp.Compare(e.at, at) })
		for _, e := range l.entries[first:] {
			if !l.stale(e) {
				return e.offset, e.at
			}
		}
	}
	return -1, -1
}

// recordOf encodes an entry that is not stale, with the names that its tenant uses.
func (m *Machine) recordOf(e logEntry) record.Record {
	r := record.Record{Timestamp: e.at}
	g, name := m.groups[e.group.Value()], tenancy.Local(e.group.Value())
	if e.isGroup() {
		r.Key = (&kmsg.GroupMetadataKey{Version: groupKeyVersion, Group: name}).AppendTo(nil)
		if m.hasValue(e.logKey) {
			r.Value = g.metadataValue(e.at).AppendTo(nil)
		}
		return r
	}
	r.Key = (&kmsg.OffsetCommitKey{Version: offsetKeyVersion, Group: name, Topic: tenancy.Local(e.topic.Value()),
		Partition: e.partition}).AppendTo(nil)
	if m.hasValue(e.logKey) {
		o, _ := g.offset(e.topicPartition())
		r.Value = (&kmsg.OffsetCommitValue{Version: valueVersion, Offset: int64(o.offset), LeaderEpoch: o.leaderEpoch,
			Metadata: shortString(o.metadata), CommitTimestamp: o.commitTime}).AppendTo(nil)
	}
	return r
}

// metadataValue describes a group of any protocol as a classic one, which is the only kind that most tools can read.
func (g *group) metadataValue(at int64) *kmsg.GroupMetadataValue {
	v := &kmsg.GroupMetadataValue{Version: valueVersion, ProtocolType: shortString(g.protocolType),
		Generation: g.generation, Protocol: nullableString(g.protocol), Leader: nullableString(g.leader),
		CurrentStateTimestamp: at}
	if g.memberBytes > listedMembersBytesMax {
		return v
	}
	for _, m := range g.sorted() {
		described := g.describeMember(m)
		v.Members = append(v.Members, kmsg.GroupMetadataValueMember{
			MemberID: shortString(m.id), InstanceID: nullableString(m.instanceID), ClientID: shortString(m.clientID),
			ClientHost: shortString(m.clientHost), RebalanceTimeoutMillis: m.rebalanceMs, SessionTimeoutMillis: m.sessionMs,
			Subscription: described.Metadata, Assignment: described.Assignment,
		})
	}
	return v
}

// shortString truncates a text to what the format's 16-bit length can hold, so that no record stops a reader.
func shortString(s string) string { return s[:min(len(s), math.MaxInt16)] }

func nullableString(s string) *string {
	if s == "" {
		return nil
	}
	return new(shortString(s))
}
