package storageadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
)

const (
	// retryTicksMax is the longest pause after a failure.
	retryTicksMax = 64
	// verifyEveryMax bounds how long expired backups wait for the verification of a newer one.
	verifyEveryMax = 24 * time.Hour
)

// engine is what the schedule does with backups.
type engine struct {
	list   func(context.Context) ([]backup.Info, error) // readable backups of this cluster, oldest first
	create func(context.Context, backup.CreateOptions) (backup.Info, error)
	verify func(context.Context, string) (backup.Info, error)
	delete func(context.Context, string) error
}

// schedule takes its state from the store, so a new controller continues where the last one stopped.
type schedule struct {
	engine
	every, retention time.Duration
	now              func() time.Time
	pruned           time.Time
	full             bool // a verification failed, so the next backup reuses nothing
}

// RunSchedule takes and deletes scheduled backups while this broker is the controller, until ctx ends.
func (a *Admin) RunSchedule(ctx context.Context) {
	if a.cfg.BackupEvery == 0 {
		return
	}
	s := schedule{engine: engine{a.ownBackups, a.create, a.cfg.Backups.Verify, a.delete},
		every: a.cfg.BackupEvery, retention: a.cfg.BackupRetention, now: a.cfg.Now}
	var next time.Time
	for backoff := a.cfg.Tick; ; {
		select {
		case <-time.After(a.cfg.Tick):
		case <-ctx.Done():
			return
		}
		// A new cluster without topics must not make "latest" ambiguous: it may stand in for one that lost its disks.
		if !a.route.Metadata.IsLeader() || time.Now().Before(next) || !a.hasTopics() {
			continue
		}
		wait, err := s.run(ctx)
		a.scheduleErr.Store(&err)
		if err == nil {
			backoff = a.cfg.Tick
		} else if ctx.Err() == nil {
			a.route.Logger.Warn("the backup schedule failed", "error", err)
			wait, backoff = max(wait, min(backoff, s.every)), min(2*backoff, retryTicksMax*a.cfg.Tick)
		}
		next = time.Now().Add(wait)
	}
}

func (a *Admin) hasTopics() bool {
	s := a.route.Metadata.Latest()
	return s.TopicCount() > 0 || s.ObjectStore.LastBackupMs != 0
}

// run takes a backup if one is due, and returns the time until the next one.
func (s *schedule) run(ctx context.Context) (time.Duration, error) {
	list, err := s.list(ctx)
	if err != nil {
		return 0, err
	}
	list = slices.DeleteFunc(list, func(b backup.Info) bool { return !b.Scheduled })
	for _, b := range slices.Backward(list) {
		if age := s.now().Sub(b.Time); age.Abs() < s.every { // a backup dated far ahead must not stop the schedule
			return s.every - age, gapsOf(b)
		}
	}
	newest, err := s.create(ctx, backup.CreateOptions{Scheduled: true, Full: s.full})
	if err != nil {
		return 0, err
	}
	s.full = false
	err = errors.Join(gapsOf(newest), s.prune(ctx, list, newest))
	return s.every - s.now().Sub(newest.Time), err
}

// gapsOf returns an error for an incomplete backup, so that the status and the alert report it.
func gapsOf(b backup.Info) error {
	if b.GapCount == 0 {
		return nil
	}
	return fmt.Errorf("backup %s lacks records, so more complete backups are kept: %s", b.ID, b.Gaps)
}

// replaces reports whether an older backup has expired, has no fewer gaps than the newest, and is not named for the
// records of one of those.
func (s *schedule) replaces(newest, older backup.Info) bool {
	return newest.Time.Sub(older.Time) > s.retention && older.GapCount >= newest.GapCount &&
		!strings.Contains(newest.Gaps, "backup "+older.ID+" ")
}

// prune deletes expired backups once the newest has been verified. That reads all data, so it happens at most daily.
func (s *schedule) prune(ctx context.Context, older []backup.Info, newest backup.Info) error {
	expired := slices.DeleteFunc(older, func(b backup.Info) bool { return !s.replaces(newest, b) })
	if s.retention == 0 || len(expired) == 0 || newest.Time.Sub(s.pruned).Abs() < min(s.retention, verifyEveryMax) {
		return nil
	}
	if _, err := s.verify(ctx, newest.ID); err != nil {
		s.full = backup.Unusable(err)
		return fmt.Errorf("expired backups are kept, because the newest was not verified: %w", err)
	}
	s.pruned = newest.Time
	var errs []error
	for _, b := range expired {
		errs = append(errs, s.delete(ctx, b.ID))
	}
	return errors.Join(errs...)
}
