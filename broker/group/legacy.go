package group

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// The commands and checkpoints of the first release have version 1, but differ from the version 1 of later releases:
//
//   - They hold no partition IDs. Their offsets get the ID 0; see Config.Migrated.
//   - A group in a checkpoint ends after its offsets.
//   - Event kind 12 is a barrier, which changes nothing, and kind 13 is Forget.
const (
	legacyVersion               = 1
	legacyKindBarrier eventKind = 12
	legacyKindForget  eventKind = 13
)

// decodeLegacyCommand decodes a command of the first release. DecodeCommand tries the later layout first. That layout
// has one more field before the events, so it takes a legacy event's kind for the count and its length for the kind,
// and fails. All replicas decode the same bytes in the same way.
func decodeLegacyCommand(b []byte) (l Limits, events []Event, ok bool) {
	r := newLegacyReader(b)
	if r.Byte() != Commands|legacyVersion {
		return Limits{}, nil, false
	}
	l = Limits{GroupsMax: r.limit(), MembersMax: r.limit(), OffsetsMax: r.limit(), StateBytesMax: int64(r.limit())}
	count := r.Count(2)
	for range count {
		kind, in := eventKind(r.Byte()), newLegacyReader(r.Raw())
		switch {
		case kind >= kindJoin && kind < legacyKindBarrier:
			events = append(events, in.payload(kind))
		case kind == legacyKindForget:
			events = append(events, in.payload(kindForget))
		case kind != legacyKindBarrier:
			return Limits{}, nil, false
		}
		if in.End() != nil {
			return Limits{}, nil, false
		}
	}
	return l, events, count > 0 && r.End() == nil
}

// ConvertLegacyCheckpoint converts a checkpoint of the first release to one that Machine.Restore accepts.
func ConvertLegacyCheckpoint(b []byte) ([]byte, error) {
	groups, err := newLegacyReader(b).checkpoint()
	if err != nil {
		return nil, fmt.Errorf("group checkpoint of the first release: %w", err)
	}
	return encodeCheckpoint(groups, 0), nil
}

func newLegacyReader(b []byte) *reader { return &reader{Reader: wire.NewReader(b), legacy: true} }

// partitionID reads a field that the first release did not write.
func (r *reader) partitionID() api.PartitionID {
	if r.legacy {
		return 0
	}
	return api.PartitionID(r.Uint())
}

// migrated says whether an offset was committed under the first release, in a partition that still exists.
func (c *Coordinator) migrated(tp api.TopicPartition, id api.PartitionID) bool {
	return id == 0 && c.cfg.Migrated != nil && c.cfg.Migrated(tp)
}
