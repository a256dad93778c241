package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Each broker keeps meters for the calls that it serves and for the partitions that it downloads, only while they run.
// Progress asks all brokers for their meters. The downloads of a restore outlive its call, so the metadata says which
// restores are running, and the manifest says how large they are.

const (
	// progressWait is how long Progress waits for another broker.
	progressWait = 500 * time.Millisecond
	// progressLogEvery is the interval of the log lines about a backup that is verified before a cluster restore.
	progressLogEvery = 10 * time.Second
)

// backupPartition names a partition in a backup.
type backupPartition struct {
	Backup    string
	TopicID   [16]byte
	Partition int32
}

// download says how much of a partition one replica has read.
type download struct {
	Of    backupPartition
	Bytes int64
}

// track makes an operation visible to Progress until stop is called.
func (e *Engine) track(kind, backup, topic string) (_ *meter, stop func()) {
	m := &meter{progress: storage.Progress{Kind: kind, Backup: backup, Topic: topic, Phase: phasePreparing}}
	e.meters.Store(m, nil)
	return m, func() { e.meters.Delete(m) }
}

// trackDownload is track for the download of one replica.
func (e *Engine) trackDownload(of backupPartition) (_ *meter, stop func()) {
	m := new(meter)
	e.meters.Store(m, of)
	return m, func() { e.meters.Delete(m) }
}

// loggingMeter is for a broker that does not serve clients yet, so that only its log can show progress.
func (e *Engine) loggingMeter(id string) *meter {
	logged := time.Now()
	return &meter{notify: func(p storage.Progress) {
		if time.Since(logged) >= progressLogEvery {
			logged = time.Now()
			e.log.Info("still verifying the backup to restore", "id", id, "done", p.DoneBytes, "bytes", p.TotalBytes)
		}
	}}
}

// ownProgress answers stepProgress.
func (e *Engine) ownProgress() (rep reply) {
	for key, value := range e.meters.Range {
		p := key.(*meter).read()
		if of, ok := value.(backupPartition); ok {
			rep.Downloads = append(rep.Downloads, download{of, p.DoneBytes})
		} else {
			rep.Running = append(rep.Running, p)
		}
	}
	return rep
}

// Progress lists the backups, verifications and restores that are running in the cluster.
func (e *Engine) Progress(ctx context.Context) ([]storage.Progress, error) {
	if e.cfg.Store == nil {
		return nil, nil
	}
	var list []storage.Progress
	downloaded := map[backupPartition]int64{} // by the replica that is furthest
	for _, rep := range e.askForProgress(ctx) {
		list = append(list, rep.Running...)
		for _, d := range rep.Downloads {
			downloaded[d.Of] = max(downloaded[d.Of], d.Bytes)
		}
	}
	for restore, topics := range runningRestores(e.route.Metadata.Latest()) {
		if err := e.measureRestore(ctx, &restore, topics, downloaded); err != nil {
			// A restore that cannot read its manifest is still running, and must not hide the other operations.
			restore.DoneBytes, restore.TotalBytes = 0, 0
		}
		list = append(list, restore)
	}
	slices.SortStableFunc(list, func(a, b storage.Progress) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Backup, b.Backup), cmp.Compare(a.Topic, b.Topic))
	})
	return list, nil
}

// askForProgress has an empty reply for a broker that is down, slow, or of a release that refuses stepProgress.
func (e *Engine) askForProgress(ctx context.Context) []reply {
	ctx, cancel := context.WithTimeout(ctx, progressWait)
	defer cancel()
	brokers := e.route.Metadata.Latest().SortedBrokers()
	replies := make([]reply, len(brokers))
	var asking panics.WaitGroup
	for i, b := range brokers {
		if b.ID == e.route.ID {
			replies[i] = e.ownProgress()
			continue
		}
		asking.Go(func() { replies[i], _ = e.call(ctx, b.ID, request{Step: stepProgress}) })
	}
	asking.Wait()
	return replies
}

// runningRestores returns the topics of each restore that has a partition without a leader so far.
func runningRestores(s *metadata.State) map[storage.Progress][]*metadata.Topic {
	restores := map[storage.Progress][]*metadata.Topic{}
	for _, t := range s.AllTopics() {
		if t.Origin == nil {
			continue
		}
		restore := storage.Progress{Kind: storage.KindRestore, Backup: t.Origin.Backup, Phase: phaseDownloading}
		if t.ID != t.Origin.TopicID { // only the restore of a cluster keeps the IDs
			restore.Topic = t.Name
		}
		restores[restore] = append(restores[restore], t)
	}
	maps.DeleteFunc(restores, func(_ storage.Progress, topics []*metadata.Topic) bool {
		return !slices.ContainsFunc(topics, func(t *metadata.Topic) bool { return t.Origin.Pending && !hasBeenLed(t) })
	})
	return restores
}

// measureRestore counts one replica of each partition. A partition that has had a leader is complete.
func (e *Engine) measureRestore(
	ctx context.Context, restore *storage.Progress, topics []*metadata.Topic, downloaded map[backupPartition]int64,
) error {
	for _, t := range topics {
		for _, p := range t.Partitions[:min(len(t.Partitions), int(t.Origin.Partitions))] {
			_, l, err := e.sourceOf(ctx, t.Origin, p.Partition)
			if err != nil {
				return err
			}
			var size int64
			for _, x := range l.Ranges {
				size += x.Info.Size
			}
			restore.TotalBytes += size
			if p.LeaderEpoch == 0 {
				size = min(size, downloaded[backupPartition{t.Origin.Backup, t.Origin.TopicID, p.Partition}])
			}
			restore.DoneBytes += size
		}
	}
	return nil
}
