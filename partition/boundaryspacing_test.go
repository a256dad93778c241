package partition

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog"
)

type logEndingAt uint64

func (l logEndingAt) LastIndex() (uint64, error) { return uint64(l), nil }

func TestLargeStateIsNotSavedForEachSmallSegment(t *testing.T) {
	checkSavedEnds(t, true, []raftlog.Index{1, 17, 33, 36, 40})
}

// Retention, eviction and compaction may have to stop at any segment.
func TestEachSegmentWithRecordsGetsACheckpoint(t *testing.T) {
	var all []raftlog.Index
	for i := range raftlog.Index(49) {
		all = append(all, i+1)
	}
	checkSavedEnds(t, false, all)
}

// Each entry fills a segment, and has a little more than a quarter of the state's size.
func checkSavedEnds(t *testing.T, spaced bool, want []raftlog.Index) {
	synctest.Test(t, func(t *testing.T) {
		var ends boundaries
		for i := range raftlog.Index(50) {
			ends = append(ends, raftlog.Boundary{Index: i + 1, Term: 1})
		}
		var saved []raftlog.Index
		f := &fsm{
			state: &state{host: &wordMachine{words: []string{strings.Repeat("w", 400_000)}}}, log: ends,
			checkpointBytes: 1 << 30, applied: func(applySummary) {}, failed: func(err error) { t.Error(err) },
			spacing: boundarySpacing{enabled: spaced},
			save: func(cp raftlog.Checkpoint) {
				saved = append(saved, cp.Index)
				if cp.NextOffset != record.Offset(cp.Index) {
					t.Errorf("the checkpoint at entry %d has the state after entry %d", cp.Index, cp.NextOffset)
				}
			},
		}
		for i := range uint64(50) {
			switch i {
			case 36:
				f.spacing.require(logEndingAt(i))()
			case 40:
				time.Sleep(spacingTimeMax)
			}
			batch := recordtest.Batch(1, 101_000)
			record.Stamp(batch, record.Offset(i), 1)
			f.ApplyBatch([]*raft.Log{entry(i+1, batch)})
		}
		if !slices.Equal(saved, want) {
			t.Errorf("checkpoints at %v, want %v", saved, want)
		}
	})
}
