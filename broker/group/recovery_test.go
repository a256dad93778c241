package group

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestPassGapsMovesOnlyOffsetsInAGap(t *testing.T) {
	for _, c := range []struct {
		id           api.PartitionID
		offset, want record.Offset
		epoch        int32
	}{{5, 9, 9, 3}, {5, 10, 100, -1}, {5, 99, 100, -1}, {5, 100, 100, 3}, {6, 50, 50, 3}} {
		m, tp := NewMachine(nil), api.TopicPartition{Topic: "t"}
		commit := api.OffsetCommit{TopicPartition: tp, PartitionID: c.id, Offset: c.offset, LeaderEpoch: 3, Metadata: "m"}
		pass := &PassGaps{[]Gap{{Partition: 5, From: 10, To: 100}}}
		m.Apply(EncodeCommand(Limits{}, &SetOffsets{Group: "g", Offsets: []api.OffsetCommit{commit}}, pass, pass),
			time.Now(), 1)
		if got, _ := m.groups["g"].offset(tp); got.offset != c.want || got.leaderEpoch != c.epoch || got.metadata != "m" {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
