package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// A restored partition keeps its catalog of tiered objects, whose names are relative to its prefix. Reads borrow the
// objects from the old prefix until the controller has copied them.

// Borrowing returns a store whose Get, Stat and Load find the objects that are not copied yet.
func (e *Engine) Borrowing(s objectstore.Store) objectstore.Store { return borrowing{s, e} }

type borrowing struct {
	objectstore.Store
	e *Engine
}

// read calls f with a name, and with its name in the backup if the object is missing.
func (b borrowing) read(name string, f func(name string) error) error {
	s := b.e.route.Metadata.Latest() // first: the copy may end during f
	err := f(name)
	if !errors.Is(err, objectstore.ErrNotFound) {
		return err
	}
	for _, t := range pendingTopics(s) {
		if rest, ok := strings.CutPrefix(name, objectstore.TopicPrefix(s.ClusterID, t.ID)); ok {
			return f(oldPrefix(t) + rest)
		}
	}
	return err
}

func (b borrowing) Get(ctx context.Context, name string, offset, length int64) (body io.ReadCloser, err error) {
	err = b.read(name, func(name string) (err error) {
		body, err = b.Store.Get(ctx, name, offset, length)
		return err
	})
	return body, err
}

func (b borrowing) Stat(ctx context.Context, name string) (info objectstore.Info, err error) {
	err = b.read(name, func(name string) (err error) {
		info, err = b.Store.Stat(ctx, name)
		return err
	})
	return info, err
}

func (b borrowing) Load(ctx context.Context, name string) (data []byte, v objectstore.Version, err error) {
	err = b.read(name, func(name string) (err error) {
		data, v, err = b.Store.Load(ctx, name)
		return err
	})
	return data, v, err
}

func oldPrefix(t *metadata.Topic) string {
	return objectstore.TopicPrefix(t.Origin.ClusterID, t.Origin.TopicID)
}

// pendingTopics returns the restored topics that still depend on their backups.
func pendingTopics(s *metadata.State) (topics []*metadata.Topic) {
	for _, t := range s.PendingTopics() {
		topics = append(topics, t)
	}
	return topics
}

// Problems lists, on the controller, the topics that still depend on their backups.
func (e *Engine) Problems() (out []api.PartitionProblem) {
	if !e.route.Metadata.IsLeader() {
		return nil
	}
	for _, t := range pendingTopics(e.route.Metadata.Latest()) {
		p := api.ClusterProblem("topic %q is still being restored from backup %s", t.Name, t.Origin.Backup)
		if cause, ok := e.problems.Load(t.ID); ok {
			p.Problem += ": " + cause.(error).Error()
		}
		out = append(out, p)
	}
	return out
}

// finishRestores runs until the broker stops.
func (e *Engine) finishRestores() {
	ctx, pauses := e.route.Context, wake.NewBackoff(100*time.Millisecond, time.Minute)
	for wake.Pause(ctx, pauses.NextBackOff()) {
		changed, ok := e.route.Metadata.Changed(), false
		pending := pendingTopics(e.route.Metadata.Latest())
		_ = e.route.Contain("restore", func() { ok = !e.route.Metadata.IsLeader() || e.finishTopics(ctx, pending) })
		if ok {
			pauses.Reset()
		}
		if len(pending) == 0 {
			e.restoring.drop(ctx)
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// finishTopics makes the topics that serve independent of their backups. It returns false after an error.
func (e *Engine) finishTopics(ctx context.Context, pending []*metadata.Topic) (ok bool) {
	byBackup := map[string][]*metadata.Topic{}
	for _, t := range pending {
		if hasBeenLed(t) {
			byBackup[t.Origin.Backup] = append(byBackup[t.Origin.Backup], t)
		}
	}
	cmd, ok := &metadata.FinishRestore{}, true
	for _, id := range slices.Sorted(maps.Keys(byBackup)) {
		failed := e.copyTiered(ctx, byBackup[id])
		for _, t := range byBackup[id] {
			if err := failed[t]; err != nil {
				e.log.Warn("could not copy the tiered objects of a restored topic; will retry", "topic", t.Name, "error", err)
				e.problems.Store(t.ID, err)
				ok = false
				continue
			}
			e.problems.Delete(t.ID)
			cmd.TopicIDs = append(cmd.TopicIDs, t.ID)
		}
	}
	if len(cmd.TopicIDs) == 0 {
		return ok
	}
	_, err := e.route.Metadata.Propose(ctx, cmd)
	return ok && err == nil
}

// copyTiered copies the objects of topics from one backup, with one scan of its manifest. It goes on past a corrupt
// object, so that all others are saved. It returns the first error of each topic that is incomplete.
func (e *Engine) copyTiered(ctx context.Context, topics []*metadata.Topic) map[*metadata.Topic]error {
	var mu sync.Mutex
	failed := map[*metadata.Topic]error{}
	note := func(t *metadata.Topic, err error) {
		mu.Lock()
		defer mu.Unlock()
		failed[t] = cmp.Or(failed[t], err)
	}
	var source *manifest
	copies := map[transport.GroupID][]*metadata.Topic{} // by the group in the backup; a topic can be restored twice
	for _, t := range topics {
		for number := range t.Origin.Partitions {
			m, _, err := e.sourceOf(ctx, t.Origin, number)
			if err != nil {
				note(t, err)
				break
			}
			source = m
			group := m.topics[t.Origin.TopicID].Partitions[number].Group
			copies[group] = append(copies[group], t)
		}
	}
	if source == nil {
		return failed
	}
	var g panics.Group
	g.SetLimit(transfers)
	err := source.eachExtent(ctx, func(x listed) error {
		if x.role != roleTiered && x.role != roleTieredRange {
			return nil
		}
		for _, t := range copies[x.partition.Group] {
			g.Go(func() error {
				note(t, e.copyObject(ctx, t, x.extent))
				return nil
			})
		}
		return ctx.Err()
	})
	err = cmp.Or(g.Wait(), err)
	for _, t := range topics {
		note(t, err)
	}
	return failed
}

func (e *Engine) copyObject(ctx context.Context, t *metadata.Topic, x extent) error {
	s := e.route.Metadata.Latest()
	if now := s.Topic(s.CurrentName(t.Name, t.ID)); now == nil || now.ID != t.ID || !e.route.Metadata.IsLeader() {
		return errors.New("the topic was deleted, or the controller has moved")
	}
	to := objectstore.TopicPrefix(s.ClusterID, t.ID) + strings.TrimPrefix(x.Object, oldPrefix(t))
	return x.copyTo(ctx, e.cfg.Store, to)
}

// copyTo creates an object, unless it exists or the extent is corrupt.
func (x extent) copyTo(ctx context.Context, store objectstore.Store, name string) error {
	if _, err := store.Stat(ctx, name); err == nil {
		return nil
	}
	return x.stream(ctx, store, func(source io.Reader) error { return x.create(ctx, store, name, source) })
}

// create stores source under a name if it is the extent's content, unless the name exists.
func (x extent) create(ctx context.Context, store objectstore.Store, name string, source io.Reader) error {
	r, w := io.Pipe()
	var g panics.Group
	g.Go(func() error {
		defer w.Close()
		// Only the last byte completes the upload, so it waits for the verification.
		var last bytes.Buffer
		err := x.verify(io.MultiReader(io.TeeReader(io.LimitReader(source, x.Info.Size-1), w), io.TeeReader(source, &last)))
		if err == nil {
			_, err = last.WriteTo(w)
		}
		return err
	})
	err := store.Create(ctx, name, r, x.Info.Size)
	r.Close()
	if invalid := g.Wait(); errors.Is(invalid, errCorrupt) {
		return invalid
	}
	if errors.Is(err, objectstore.ErrConflict) {
		return nil
	}
	return err
}
