package ownership

import (
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

const (
	// graceIntervals lets reads and uploads of a deleted topic end. It exceeds validIntervals, after which a broker that
	// is cut off from the metadata starts no upload.
	graceIntervals = 6
	// backoffIntervalsMax is the longest pause between listings of a prefix whose objects are in backups.
	backoffIntervalsMax = 360
	topicsPerPass       = 256
	abortEvery          = time.Hour
)

// Referenced returns a test for the objects that backups need.
type Referenced func(context.Context) (func(name string) bool, error)

// visit is when a deleted topic's prefix is listed next. A new controller starts again with the grace period.
type visit struct {
	at      time.Time
	backoff time.Duration
}

type sweeper struct {
	*Fence
	referenced Referenced
	visits     map[[16]byte]visit
	aborted    time.Time
}

// Sweep empties the prefixes of deleted topics and aborts abandoned uploads while this broker is the controller.
func (f *Fence) Sweep(ctx context.Context, referenced Referenced) {
	if f.cfg.Store == nil || !f.awaitUse(ctx) {
		return
	}
	s := sweeper{Fence: f, referenced: referenced}
	for sleep(ctx, f.cfg.Every) {
		if !f.cfg.Metadata.IsLeader() || f.CheckDelete(ctx) != nil {
			continue
		}
		if err := errors.Join(s.sweepTopics(ctx), s.abortUploads(ctx)); err != nil && ctx.Err() == nil {
			f.cfg.Logger.Warn("cleaning up the object store failed and will be retried", "error", err)
		}
	}
}

func (s *sweeper) abortUploads(ctx context.Context) error {
	store, ok := s.cfg.Store.(objectstore.Aborter)
	if !ok || time.Since(s.aborted) < abortEvery {
		return nil
	}
	s.aborted = time.Now()
	prefix := objectstore.ClusterPrefix(metadata.LatestOf(s.cfg.Metadata).ClusterID)
	return store.AbortUploads(ctx, prefix, time.Now().Add(-objectstore.UploadAgeMax))
}

func (s *sweeper) dueTopics() (due [][16]byte) {
	visits := map[[16]byte]visit{}
	for _, id := range metadata.LatestOf(s.cfg.Metadata).ObjectStore.DeletedTopics {
		v, known := s.visits[id]
		if !known {
			v = visit{time.Now().Add(graceIntervals * s.cfg.Every), s.cfg.Every}
		} else if len(due) < topicsPerPass && time.Now().After(v.at) {
			due = append(due, id)
		}
		visits[id] = v
	}
	s.visits = visits
	return due
}

// sweepTopics forgets a topic only after a complete listing has found nothing.
func (s *sweeper) sweepTopics(ctx context.Context) error {
	due := s.dueTopics()
	if len(due) == 0 {
		return nil
	}
	needed, err := s.referenced(ctx)
	if err != nil {
		return err
	}
	var empty [][16]byte
	for _, id := range due {
		found, kept, failure := s.sweepPrefix(ctx, objectstore.TopicPrefix(metadata.LatestOf(s.cfg.Metadata).ClusterID, id),
			needed)
		switch backoff := s.visits[id].backoff; {
		case failure != nil:
			err = failure
		case kept:
			s.visits[id] = visit{time.Now().Add(backoff), min(2*backoff, backoffIntervalsMax*s.cfg.Every)}
		case !found:
			empty = append(empty, id)
		}
	}
	if len(empty) > 0 {
		_, failure := s.cfg.Metadata.Propose(ctx, &metadata.ForgetDeletedTopics{IDs: empty})
		err = errors.Join(err, failure)
	}
	return err
}

func (s *sweeper) sweepPrefix(
	ctx context.Context, prefix string, needed func(string) bool,
) (found, kept bool, _ error) {
	store := objectstore.Guard(s.cfg.Store, s.Fence)
	for info, err := range store.List(ctx, prefix) {
		if err != nil {
			return found, kept, err
		}
		if found = true; needed(info.Name) {
			kept = true
		} else if err := store.Delete(ctx, info.Name); err != nil {
			return found, kept, err
		}
	}
	return found, kept, nil
}
