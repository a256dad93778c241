package groups

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Partition 0 advances in every sample, which must not pass for progress in partition 1.
func TestOffsetsAreFollowedByPartition(t *testing.T) {
	var f followedOffsets
	d := api.GroupDescription{Group: "g", Offsets: make([]api.GroupOffset, 2)}
	d.Offsets[0].Topic, d.Offsets[1].Topic, d.Offsets[1].Partition = "t", "t", 1
	for i, c := range []struct {
		name         string
		offset, end  record.Offset // an end of 0 is unknown
		seen, growth int64         // the numbers of samples, from 1
	}{
		{"the first sample", 5, 10, 1, 0},
		{"nothing happens", 5, 10, 1, 0},
		{"the leader does not answer", 5, 0, 1, 0},
		{"the leader is back", 5, 10, 1, 0},
		{"records arrive", 5, 20, 1, 5},
		{"no more arrive", 5, 20, 1, 5},
		{"the member commits", 6, 30, 7, 0},
	} {
		d.Offsets[0].Offset, d.Offsets[1].Offset = record.Offset(i), c.offset
		topics := topicSamples{"t": {{bounds: replicas.Status{Leads: true, HighWatermark: 100}},
			{bounds: replicas.Status{Leads: c.end > 0, HighWatermark: c.end}}}}
		f.follow(lagsOf("g", d.Offsets), topics, time.UnixMilli(int64(i+1)))
		f.fill(&d)
		if o := d.Offsets[1]; o.SeenTime != c.seen || o.GrowthTime != c.growth || d.Offsets[0].SeenTime != int64(i+1) {
			t.Errorf("%s: got %+v", c.name, d.Offsets)
		}
	}
	d.Offsets[1].Offset++
	f.fill(&d)
	if d.Offsets[1].SeenTime != 0 {
		t.Errorf("an offset that is newer than the sample has been seen: %+v", d.Offsets[1])
	}
	f.follow(nil, nil, time.Now())
	if len(f.commits) > 0 {
		t.Errorf("a group that has stopped is still followed: %+v", f.commits)
	}
}
