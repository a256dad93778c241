package links

import (
	"fmt"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestUrgentPositions(t *testing.T) {
	const end = 2 * advancesMax
	tp, have := at("t", 0), map[string]record.Offset{"rewound": end}
	positions := []mirror.QueuePosition{
		{TopicPartition: tp, Subscription: "rewound", Offset: end - 1}, {TopicPartition: tp, Subscription: "new"}}
	for i := end; i >= 0; i-- {
		have[fmt.Sprint(i)] = record.Offset(i)
		positions = append(positions, mirror.QueuePosition{TopicPartition: tp, Subscription: fmt.Sprint(i), Offset: end})
	}
	views := survey{tp: {Status: mirror.PartitionStatus{End: end}, Queues: have}}
	got := urgentPositions(views, positions, func(string) bool { return true })
	if len(got) != advancesMax+2 || got[0] != positions[0] || got[1] != positions[1] {
		t.Fatalf("got %d positions, beginning with %v", len(got), got[:2])
	}
	for _, p := range got[2:] {
		if have[p.Subscription] >= advancesMax {
			t.Fatalf("subscription %s went before one that lags more", p.Subscription)
		}
	}
}
