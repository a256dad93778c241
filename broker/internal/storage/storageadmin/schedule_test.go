package storageadmin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

func TestScheduleKeepsTheLastGoodBackup(t *testing.T) {
	start := time.Unix(1e9, 0)
	now, stored := start, []backup.Info{{ID: "manual", Time: start}}
	var createErr, verifyErr error
	s := schedule{every: 2 * time.Hour, retention: 3 * time.Hour, now: func() time.Time { return now }, engine: engine{
		list:   func(context.Context) ([]backup.Info, error) { return slices.Clone(stored), nil },
		verify: func(context.Context, string) (backup.Info, error) { return backup.Info{}, verifyErr },
		create: func(_ context.Context, o backup.CreateOptions) (backup.Info, error) {
			b := backup.Info{ID: fmt.Sprint(now.Sub(start).Hours()), Time: now, Scheduled: o.Scheduled}
			if o.Full {
				b.ID += "-full"
			}
			if createErr == nil {
				stored = append(stored, b)
			}
			return b, createErr
		},
		delete: func(_ context.Context, id string) error {
			stored = slices.DeleteFunc(stored, func(b backup.Info) bool { return b.ID == id })
			return nil
		},
	}}
	failure := objectstore.ErrNotFound
	for _, step := range []struct {
		hour                 time.Duration
		createErr, verifyErr error
		want                 string
	}{
		{0, nil, nil, "[manual 0]"},
		{1, nil, nil, "[manual 0]"},
		{2, nil, nil, "[manual 0 2]"},
		{4, nil, nil, "[manual 2 4]"},
		{50, failure, nil, "[manual 2 4]"},
		{51, nil, failure, "[manual 2 4 51]"},
		{55, nil, nil, "[manual 55-full]"},
		{10, nil, nil, "[manual 55-full 10]"}, // the clock was set back
	} {
		now, createErr, verifyErr = start.Add(step.hour*time.Hour), step.createErr, step.verifyErr
		_, err := s.run(t.Context())
		var ids []string
		for _, b := range stored {
			ids = append(ids, b.ID)
		}
		if fmt.Sprint(ids) != step.want || (err != nil) != (createErr != nil || verifyErr != nil) {
			t.Fatalf("hour %d: %v, want %s: %v", step.hour, ids, step.want, err)
		}
	}
}

func TestScheduleKeepsBackupsThatAreMoreComplete(t *testing.T) {
	now := time.Unix(1e9, 0)
	expired := func(id string, gaps int) backup.Info {
		return backup.Info{ID: id, Time: now.Add(-100 * time.Hour), Scheduled: true, GapCount: gaps}
	}
	stored := []backup.Info{expired("complete", 0), expired("better", 1), expired("same", 2), expired("other", 2)}
	newest := backup.Info{ID: "newest", Time: now, Scheduled: true, GapCount: 2,
		Gaps: "t/0: offsets 0 to 5; backup other has these records"}
	var deleted []string
	s := schedule{every: time.Hour, retention: time.Hour, now: func() time.Time { return now }, engine: engine{
		list:   func(context.Context) ([]backup.Info, error) { return slices.Clone(stored), nil },
		verify: func(context.Context, string) (backup.Info, error) { return newest, nil },
		create: func(context.Context, backup.CreateOptions) (backup.Info, error) {
			stored = append(stored, newest)
			return newest, nil
		},
		delete: func(_ context.Context, id string) error {
			deleted = append(deleted, id)
			return nil
		},
	}}
	for range 2 { // a new controller reports the gap too
		wait, err := s.run(t.Context())
		if wait != time.Hour || !strings.Contains(fmt.Sprint(err), newest.Gaps) || fmt.Sprint(deleted) != "[same]" {
			t.Fatalf("waits for %v, and has deleted %v: %v", wait, deleted, err)
		}
	}
}
