package tablesmodule

import (
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/commit"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestAReplacementHasTheStartOfTheOriginal(t *testing.T) {
	w, start := newWorld(t, "orders", false), []record.Offset{7}
	w.commit(10)
	w.must(func(v *view) error {
		v.noteStart(commit.Progress{TableUUID: "uuid", Start: start})
		v.noteStart(commit.Progress{TableUUID: "other", Start: []record.Offset{9}})
		return nil
	})
	settle := func(v *view) error {
		return v.settleFromStart(func(_ *metadata.Topic, from []record.Offset) (bool, error) {
			return slices.Equal(from, start), nil
		})
	}
	// The second restore comes before the replacement exists.
	for _, cluster := range []string{"b", "c"} {
		w.becomeCluster(cluster)
		w.must(settle)
		w.expect(tables.Starting)
		changes := w.must(settle)
		if got := w.table(); !got.FromStart || !slices.Equal(got.Start, start) || changes != 0 {
			t.Fatalf("the table of cluster %s is %+v", cluster, got)
		}
	}
	w.createTopic(2)
	w.must(settle)
	if got := w.table(); got.FromStart || got.Start != nil {
		t.Fatalf("the table of another topic is %+v", got)
	}
}

func TestLogsReachBackToAStart(t *testing.T) {
	for _, c := range []struct {
		logStart, gaps, end record.Offset
		start               []record.Offset
		compacts, want      bool
	}{
		{0, 0, 9, nil, false, true},
		{1, 0, 9, nil, false, false},
		{5, 5, 9, []record.Offset{5}, false, true},
		{6, 0, 9, []record.Offset{5}, false, false},
		{0, 6, 9, []record.Offset{5}, false, false},
		{0, 0, 9, []record.Offset{5}, true, false},
		{0, 0, 5, []record.Offset{5}, true, true},
	} {
		var log replicas.Status
		log.LogStart, log.CondensedEnd, log.HighWatermark = c.logStart, c.gaps, c.end
		if got := reachBack([]replicas.Status{log}, c.start, c.compacts); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
