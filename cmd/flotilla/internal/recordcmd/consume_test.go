package recordcmd

import (
	"testing"

	"github.com/flotilla-log/flotilla/client"
)

func TestBeforeEnds(t *testing.T) {
	tp := client.TopicPartition{Topic: "t", Partition: 1}
	records := func() []*client.Record {
		return []*client.Record{{Topic: "t", Partition: 1, Offset: 4}, {Topic: "t", Partition: 1, Offset: 5},
			{Topic: "t", Partition: 2, Offset: 0}}
	}
	if got := beforeEnds(records(), nil); len(got) != 3 {
		t.Errorf("no end in view: %d", len(got))
	}
	if got := beforeEnds(records(), map[client.TopicPartition]int64{tp: 5}); len(got) != 1 || got[0].Offset != 4 {
		t.Errorf("one end in view: %d", len(got))
	}
}

// TestGroupRemaining: a partition is done when this member or the group, as far as committed, has read it to the end.
func TestGroupRemaining(t *testing.T) {
	tp := func(p int32) client.TopicPartition { return client.TopicPartition{Topic: "t", Partition: p} }
	s := &GroupSource{
		ends:      map[client.TopicPartition]int64{tp(0): 0, tp(1): 10, tp(2): 10, tp(3): 10},
		positions: map[client.TopicPartition]int64{tp(1): 10, tp(2): 9},
	}
	if got := s.remaining(nil); got != 2 {
		t.Errorf("by this member alone %d remain, want 2", got)
	}
	if got := s.remaining(map[client.TopicPartition]client.Commit{tp(2): {Offset: 10}, tp(3): {Offset: 3}}); got != 1 {
		t.Errorf("with commits %d remain, want 1", got)
	}
}
