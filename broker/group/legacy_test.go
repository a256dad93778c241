package group

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// legacyEvent returns a random event with its encoding by the first release. The event of a barrier is nil. Names are
// short, because only short events could be mistaken for the later layout.
func legacyEvent(rng *rand.Rand) (Event, []byte) {
	group, topic := "abcdefghijklmnop"[rng.IntN(16):], "topic"[rng.IntN(5):]
	offsets := []api.OffsetCommit{{TopicPartition: api.TopicPartition{Topic: topic, Partition: 1}, Offset: 2}}
	withOffsets := func(kind byte, head []byte) []byte {
		return wire.PutBytes([]byte{kind}, append(wire.PutString(append(head, 1), topic), 2, 4, 0, 0))
	}
	name := wire.PutString(nil, group)
	switch rng.IntN(8) {
	case 0:
		return nil, []byte{12, 0}
	case 1:
		return &Commit{Group: group, Generation: -1, Offsets: offsets}, withOffsets(8, append(name, 0, 0, 1))
	case 2:
		return &SetOffsets{Group: group, Offsets: offsets}, withOffsets(9, name)
	case 3:
		return &Forget{Group: group, Offsets: offsets}, withOffsets(13, name)
	}
	unchanged := []Event{
		&Join{Group: group}, &Sync{Group: group}, &Leave{Group: group}, &ExpireMember{Group: group},
		&JoinDeadline{Group: group}, &SyncDeadline{Group: group}, &Rebalance{Group: group}, &Delete{Group: group},
		&ExpireOffsets{RetentionMs: rng.Int64N(1 << 32)},
	}
	ev := unchanged[rng.IntN(len(unchanged))]
	return ev, encodeEvent(ev)
}

func TestLegacyCommands(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range 20_000 {
		count := 1 + rng.IntN(14)
		command := []byte{0xE1, 1, 2, 3, 4, byte(count)}
		var want []Event
		for range count {
			ev, b := legacyEvent(rng)
			if command = append(command, b...); ev != nil {
				want = append(want, ev)
			}
		}
		limits, got, err := DecodeCommand(command)
		if err != nil || !reflect.DeepEqual(got, want) ||
			limits != (Limits{GroupsMax: 1, MembersMax: 2, OffsetsMax: 3, StateBytesMax: 4}) {
			t.Fatalf("%x: %+v, %+v, %v", command, limits, got, err)
		}
	}
}

func FuzzLegacyCheckpoint(f *testing.F) {
	// An empty group "g" with the offset 2 in t/1.
	group := append(append([]byte{1, 'g'}, make([]byte, 13)...), 1, 1, 't', 2, 4, 0, 0, 0)
	seed := wire.PutBytes([]byte{legacyVersion, 1}, group)
	if _, err := ConvertLegacyCheckpoint(seed); err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		if converted, err := ConvertLegacyCheckpoint(b); err == nil {
			if err := NewMachine(nil).Restore(converted); err != nil {
				t.Fatal(err)
			}
		}
	})
}
