package partition

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func TestOnlyTheSourceTrimsAMirror(t *testing.T) {
	c := newCluster(t, 1, asMirror)
	w, r, ctx := c.mirrorWriter(nil), c.leader().rep, t.Context()
	wantError(t, w.Append(ctx, recordtest.Batch(4, 8, recordtest.At(0, 0), recordtest.Time(1000))), nil)
	wantError(t, w.Trim(ctx, 1), nil)
	wantError(t, w.Flush(ctx), nil)
	_, err := r.DeleteRecords(ctx, 2)
	wantError(t, err, ErrReadOnly)

	s := *r.settings.Load()
	s.RetentionAge = time.Hour
	r.UpdateSettings(s)
	retains := func(want record.Offset) {
		t.Helper()
		wantError(t, r.retain(ctx), nil)
		if start, _ := r.Bounds(); start != want {
			t.Fatalf("the log starts at %d, want %d", start, want)
		}
	}
	retains(1)
	c.setRole(Role{ModeWritable, 2})
	retains(4)
}
