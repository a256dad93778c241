package storageadmin

import (
	"context"
	"fmt"
	"slices"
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
