package metrics

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// sampler returns a Set, and a function that adds one step with the given samples.
func sampler() (*Set, func(map[ReaderKey]ReaderSample)) {
	s, now := New("test"), time.Now()
	return s, func(samples map[ReaderKey]ReaderSample) {
		s.LookAtReaders(func() map[ReaderKey]ReaderSample { return samples })
		now = now.Add(api.HistoryStep)
		s.Remember(now, Disk{}, nil)
	}
}

func TestStepsWithoutASampleAreUnknown(t *testing.T) {
	s, step := sampler()
	key := ReaderKey{Topic: "orders", Kind: "subscription", Name: "billing"}
	step(nil)
	step(map[ReaderKey]ReaderSample{key: {}})
	step(nil)
	step(map[ReaderKey]ReaderSample{key: {Backlog: 7, AgeMs: -1, AcksPerSecond: 0.2}})
	step(nil)
	got := fmt.Sprint(s.ReaderHistory(key, 10))
	if want := "{[0 -1 7 -1] [0 -1 -1 -1] [0 -1 1 -1]}"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for range api.HistoryPoints {
		step(nil)
	}
	if n := s.ReaderHistories(); n != 0 {
		t.Errorf("%d histories remain an hour after the last sample", n)
	}
}

func TestReaderHistoriesAreBounded(t *testing.T) {
	s, step := sampler()
	for _, topic := range []string{"old", "new"} {
		samples := map[ReaderKey]ReaderSample{}
		for i := range ReaderHistoriesMax - 1 {
			samples[ReaderKey{Topic: topic, Name: fmt.Sprint(i)}] = ReaderSample{}
		}
		step(samples)
	}
	if n := s.ReaderHistories(); n != ReaderHistoriesMax {
		t.Errorf("%d histories, want %d", n, ReaderHistoriesMax)
	}
	for i := range ReaderHistoriesMax - 1 {
		if got := s.ReaderHistory(ReaderKey{Topic: "new", Name: fmt.Sprint(i)}, 1); len(got.Backlog) != 1 {
			t.Fatalf("reader %d was sampled last, and has the history %v", i, got)
		}
	}
}

func TestCommitRateCountsOnlyProgress(t *testing.T) {
	s, now := New("test"), time.Now()
	gap := int64(record.RecoveryGap)
	for _, l := range []Lag{
		{Partitions: 1, Committed: 100}, {Partitions: 1, Committed: 150}, {Partitions: 2, Committed: 900},
		{Partitions: 2, Committed: 400}, {Partitions: 2, Committed: 400 + gap}, {Partitions: 2, Committed: 500 + gap},
	} {
		l.Group, l.Topic = "billing", "orders"
		now = now.Add(api.HistoryStep)
		s.Remember(now, Disk{}, []Lag{l})
	}
	got := s.GroupHistory("billing", "orders", 10).AcksPerSecond
	if !slices.Equal(got, []int64{0, 10, unknown, 0, 0, 20}) {
		t.Errorf("the rates are %v", got)
	}
	if got := s.History(api.HistoryRequest{Type: api.ResourceGroup, Points: 1}); len(got) != 2 {
		t.Errorf("a group has only the series of its lag, but got %v", got)
	}
}
