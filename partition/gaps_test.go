package partition

import (
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestGapsFollowTheLog(t *testing.T) {
	c := newCluster(t, 1)
	c.fillKeys(0, 40)
	r := c.leader().rep
	want := func(gaps record.Gaps) {
		t.Helper()
		if got := r.Gaps(); got != gaps {
			t.Fatalf("got %v, want %v", got, gaps)
		}
	}
	const first, second = 40 + record.RecoveryGap, 45 + 2*record.RecoveryGap
	c.skipTo(record.RecoveryGap + 1) // an attempt that was interrupted
	want(record.Gaps{})
	c.skipTo(first)
	want(record.Gaps{first})
	if age, err := r.Age(500); age != 0 || err != nil {
		t.Errorf("a gap at the end has the age %v: %v", age, err)
	}
	c.fillKeys(0, 5)
	want(record.Gaps{first})
	c.skipTo(second)
	c.fillKeys(0, 5)
	want(record.Gaps{second, first})

	start, err := r.DeleteRecords(t.Context(), 500)
	if start != 500 || err != nil {
		t.Fatalf("the log starts at %d: %v", start, err)
	}
	if n := r.Gaps().Distance(r.Bounds()); n != 10 || r.RetainedBytes() == 0 {
		t.Errorf("the log has %d records in %d bytes, want 10", n, r.RetainedBytes())
	}
}

func TestUpkeepFindsAnArchivedGap(t *testing.T) {
	c, _ := tieredCluster(t, 1)
	c.fillKeys(0, 40)
	const next = 40 + record.RecoveryGap
	c.skipTo(next)
	c.fillKeys(0, 200)
	r := c.offload()
	c.eventually("the gap has left the disk", func() bool { return r.log.Segments()[0].BaseOffset > next })
	r.gaps.Store(nil) // as after a restart
	r.Gaps()
	r.upkeep.wakeUp()
	c.eventually("the gap is found", func() bool { return r.Gaps() == record.Gaps{next} })
}
