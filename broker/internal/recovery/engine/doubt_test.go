package engine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

func TestVerdictNamesTheOffsetAndTheLastContact(t *testing.T) {
	contact := time.Date(2026, 3, 1, 13, 0, 5, 0, time.FixedZone("", 3600))
	const at = "last known contact: 2026-03-01T12:00:05Z)"
	for name, tt := range map[string]struct {
		serverID     string
		term         uint64
		committed    int64
		lastAppended time.Time
		want         string
	}{
		"the last known leader": {"2-old-2", 7, 10, contact, "records from offset 10 on (the survivor's " + at},
		"a missed leadership":   {"1-old-1", 6, 10, contact, "records from offset 10 on (the survivor was behind; " + at},
		"an uncommitted tail": {"2-old-2", 7, 8, contact,
			"records from offset 10 on, and from offset 8 on if they were overwritten elsewhere (the survivor's " + at},
		"no time": {"1-old-1", 7, 10, time.Time{}, "records from offset 10 on (the survivor's last known contact: unknown)"},
	} {
		c := copyOf(tt.serverID, tt.term, 9, "1-old-1 2-old-2 3-old-3")
		c.NextOffset, c.Committed, c.LastAppended = 10, tt.committed, tt.lastAppended
		h := holding(c)
		plan := h.plan(fourBrokers(t), false)
		planned := planReport(fourBrokers(t), &metadata.Recovery{Partitions: plan}, h.doubts(plan))
		s := fourBrokers(t, &metadata.BeginRecovery{ID: "a"}, &metadata.ForcePartitions{ID: "a", Partitions: plan},
			metadata.NewAddFindings("a", append(h.doubts(plan).findings(plan), "another finding")))
		stored := reportOf(s, s.Recovery)
		if planned.Partitions[0].Missing != tt.want || stored.Partitions[0].Missing != tt.want ||
			!slices.Equal(stored.Findings, []string{"another finding"}) {
			t.Errorf("%s: the plan has %+v, and the report %+v", name, planned.Partitions, stored)
		}
	}
}

// The controller may have failed before it stored the doubts, or have run an earlier release.
func TestRecordWithoutDoubtsDoesNotReassure(t *testing.T) {
	p := metadata.RecoveredPartition{Action: metadata.PartitionForced, NextOffset: 10, Led: true}
	got := reportOf(fourBrokers(t), &metadata.Recovery{Partitions: []metadata.RecoveredPartition{p}}).Partitions[0].Missing
	if !strings.Contains(got, "from offset 0 on") || !strings.Contains(got, "contact: unknown") {
		t.Errorf("got %q", got)
	}
}

func TestDoubtsLeaveRoomForOtherFindings(t *testing.T) {
	var plan []metadata.RecoveredPartition
	all := doubts{}
	for i := range int32(20_000) {
		tp := api.TopicPartition{Topic: "@tenant@orders", Partition: i}
		plan = append(plan, metadata.RecoveredPartition{TP: tp})
		all[tp] = doubt{from: int64(i), contact: "2026-03-01T12:00:05Z"}
	}
	lines := metadata.NewAddFindings("a", all.findings(plan)).Findings
	stored, others := splitFindings(lines)
	if len(lines) != doubtLinesMax || len(stored) < 5000 || len(others) > 0 {
		t.Fatalf("%d lines have %d doubts and %d other findings", len(lines), len(stored), len(others))
	}
	for tp, d := range stored {
		if d != all[tp] {
			t.Fatalf("%v: got %v, want %v", tp, d, all[tp])
		}
	}
}
