package groups

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/proto/record"
)

// sampleOf samples groups that each stand at an offset of one partition.
func sampleOf(
	offsets map[string]record.Offset, bounds replicas.Status, previous lagMemory,
	call func([]replicas.AgeAsked) ([]time.Duration, error),
) lagMemory {
	partitions := []*partitionSample{{partition: &metadata.Partition{Topic: "t"}, bounds: bounds}}
	var lags []*topicLag
	for name, offset := range offsets {
		var o api.GroupOffset
		o.Topic, o.Offset = "t", offset
		l := lagsOf(name, []api.GroupOffset{o})[0]
		l.countRecords(partitions, totalOf(partitions))
		lags = append(lags, l)
	}
	behind := wantAges(lags, topicSamples{"t": partitions}, previous.ages)
	_ = bisectAges(partitions[:len(behind)], call) // the lags show what is missing
	for _, l := range lags {
		l.findTime(partitions, time.Now())
	}
	return lagMemory{lags: keepKnownLag(lags, previous.lags), ages: behind}
}

func TestUnknownLagIsNotZero(t *testing.T) {
	const unknown = api.LagTimeUnknown
	previous := lagMemory{lags: []metrics.Lag{{Group: "g", Topic: "t", Records: 500, Time: time.Minute, Committed: 100}}}
	silent, leader := replicas.Status{}, replicas.Status{Leads: true, HighWatermark: 500}
	for name, c := range map[string]struct {
		group   string
		offset  record.Offset
		bounds  replicas.Status
		wantLag int64
		wantAge time.Duration
	}{
		"no answer":               {"g", 100, silent, 500, time.Minute},
		"no answer about the age": {"g", 100, leader, 400, time.Minute},
		"no answer, some commits": {"g", 300, silent, 300, unknown},
		"no answer, many commits": {"g", 700, silent, -1, unknown},
		"the records expired":     {"g", 100, replicas.Status{Leads: true, LogStart: 500, HighWatermark: 500}, 0, 0},
		"another group":           {"h", 100, silent, -1, unknown},
		"nothing committed":       {"h", -1, leader, 500, unknown},
	} {
		got := sampleOf(map[string]record.Offset{c.group: c.offset}, c.bounds, previous,
			func([]replicas.AgeAsked) ([]time.Duration, error) { return []time.Duration{-1}, nil }).lags[0]
		if got.Records != c.wantLag || got.Time != c.wantAge {
			t.Errorf("%s: got %d and %v, want %d and %v", name, got.Records, got.Time, c.wantLag, c.wantAge)
		}
	}
}

// The partition has a record for each minute, and its leader answers only three calls in a sample.
func TestManyLagsNeedFewReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const end = metrics.LagsMax
		ageAt := func(o record.Offset) time.Duration { return time.Duration(end-o) * time.Minute }
		offsets := map[string]record.Offset{}
		for o := range record.Offset(end) {
			offsets[fmt.Sprint(o)] = o
		}
		var sample lagMemory
		var calls, reads int
		call := func(ask []replicas.AgeAsked) (ages []time.Duration, _ error) {
			calls++
			if calls > 3 {
				return nil, context.DeadlineExceeded
			}
			for _, a := range ask {
				ages = append(ages, ageAt(a.Offset))
			}
			reads += len(ask)
			return ages, nil
		}
		for range 8 {
			calls = 0
			sample = sampleOf(offsets, replicas.Status{Leads: true, HighWatermark: end}, sample, call)
			if slices.ContainsFunc(sample.lags, func(l metrics.Lag) bool { return l.Time <= 0 }) {
				t.Fatal("a group has no lower bound")
			}
		}
		for _, l := range sample.lags {
			if want := ageAt(offsets[l.Group]); l.Time > want || l.Time < want-want/ageToleranceParts {
				t.Fatalf("group %s is %v behind, not %v", l.Group, want, l.Time)
			}
		}
		if reads > end/10 || calls > 0 {
			t.Errorf("%d reads in all, and %d calls in the last sample", reads, calls)
		}
	})
}

func TestRunningAndStoppedGroupsShareTheSample(t *testing.T) {
	const most = metrics.LagsMax
	running, stopped := new(topicLag), new(topicLag)
	for given, want := range map[[2]int][2]int{
		{3, 4}: {3, 4}, {3, 2 * most}: {3, most - 3}, {most, 4}: {most - 4, 4}, {most, most}: {most / 2, most / 2},
	} {
		chosen := chooseLags(slices.Repeat([]*topicLag{running}, given[0]), slices.Repeat([]*topicLag{stopped}, given[1]))
		n := slices.Index(chosen, stopped)
		if got := [2]int{n, len(chosen) - n}; got != want {
			t.Errorf("%v of %v were chosen, want %v", got, given, want)
		}
	}
}

func TestLagOfAGroupThatReadsSomePartitions(t *testing.T) {
	led := &partitionSample{bounds: replicas.Status{Leads: true, LogStart: 100, HighWatermark: 500}}
	partitions := []*partitionSample{led, led, led, led, {}}
	l := topicLag{commits: []commit{{partition: 0, offset: 50}, {partition: 1, offset: 470},
		{partition: 2, offset: 600}, {partition: 4, offset: 10}, {partition: 9, offset: 10}}}
	l.countRecords(partitions, totalOf(partitions))
	if want := int64(400 + 30 + 0 + 400); l.Records != want || !l.recordsMissing {
		t.Errorf("the lag is %d, missing %t; want %d as a lower bound", l.Records, l.recordsMissing, want)
	}
}
