package kafka

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func TestOldestUnstoredBatch(t *testing.T) {
	var u unstoredBatches
	var software string
	arrive := func(partition int32, epoch int16, sequence int32, oldest bool) trackedBatch {
		t.Helper()
		b := u.arrive(&kmsg.ProduceRequestTopic{Topic: "t"}, &kmsg.ProduceRequestTopicPartition{Partition: partition,
			Records: recordtest.Batch(2, 1, recordtest.Producer(7, epoch, sequence))}, software)
		if b.oldest != oldest {
			t.Fatalf("partition %d, epoch %d, sequence %d: oldest is %v", partition, epoch, sequence, b.oldest)
		}
		return b
	}
	first := arrive(0, 0, 10, true)
	arrive(0, 0, 12, false)
	arrive(1, 0, 12, true)
	u.stored(first)
	arrive(0, 0, 14, false) // 12 may have been refused
	arrive(0, 0, 12, true)
	arrive(0, 0, 14, false)
	u.stored(arrive(0, 0, 14, true)) // the client has given 12 up
	arrive(0, 0, 16, true)
	arrive(0, 0, 30, true) // another leader has stored those between
	arrive(0, 1, math.MaxInt32, true)
	arrive(0, 1, 1, false) // the numbers have wrapped
	arrive(0, 1, math.MaxInt32, true)

	software = javaClient
	arrive(1, 1, 8, false) // the batches before it have been renumbered, and are not resent yet
	arrive(1, 2, 6, false)
	arrive(1, 2, 2, true)
	arrive(1, 2, 30, false)

	software = ""
	for partition := range int32(2 * unstoredMax) {
		arrive(2+partition, 0, 10, true)
	}
	if len(u.sequences) != unstoredMax {
		t.Errorf("the connection tracks %d partitions", len(u.sequences))
	}
}
