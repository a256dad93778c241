package backup

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// draft is what the coordinator keeps of a new backup across its attempts.
type draft struct {
	store     objectstore.Store
	clusterID string
	broker    api.BrokerID
	dir       string // of the spools

	// stored is what the store has: the ranges of the previous backup, and the logs that an attempt has completed.
	stored        logs
	uploadedBytes int64

	mu     sync.Mutex
	spools []*spool
}

// newSpool returns a spool that lasts until close.
func (d *draft) newSpool() *spool {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := &spool{dir: d.dir}
	d.spools = append(d.spools, s)
	return s
}

func (d *draft) close() {
	for _, s := range d.spools {
		s.close()
	}
}

// reuseLatest takes the logs of the cluster's latest backup, without tiered, missing and truncated objects.
func (d *draft) reuseLatest(ctx context.Context) error {
	objects, err := newListing(ctx, d.store, d.dir, dataPrefix(d.clusterID))
	if err != nil {
		return err
	}
	defer objects.close()
	ranges := d.newSpool()
	m, err := loadManifest(ctx, d.store, d.clusterID, Latest, func(x listed) error {
		if x.role != roleRange || objects.missing(x.extent) {
			return objects.err
		}
		list := &x.log.spooled.Ranges
		if list.spool == nil {
			*list = ranges.begin()
		}
		return list.add(x.extent)
	})
	switch {
	case Unusable(err):
		return nil
	case err != nil:
		return err
	}
	d.stored = m.Logs
	return objects.err
}

// known returns what a leader may reuse for its partitions.
func (d *draft) known(groups []transport.GroupID) logs {
	known := logs{}
	for _, g := range groups {
		if l := d.stored[g]; l != nil {
			known[g] = &partitionLog{Ranges: l.Ranges, Compaction: l.Compaction, spooled: lists{Ranges: l.spooled.Ranges}}
		}
	}
	return known
}

// add puts the logs that a leader has completed in the manifest of an attempt, and keeps them for the next attempt.
func (d *draft) add(m *manifest, r *uploadResult) {
	maps.Copy(m.Logs, r.Logs)
	maps.Copy(d.stored, r.Logs)
	d.uploadedBytes += r.Bytes
}

// finish completes the description of a manifest that has all its logs, checks the manifest, and encodes it.
func (d *draft) finish(ctx context.Context, m *manifest) (encoded, error) {
	m.info.UploadedBytes = d.uploadedBytes
	if err := d.checkStored(ctx, m); err != nil {
		return encoded{}, err
	}
	if err := m.count(); err != nil {
		return encoded{}, err
	}
	m.info = m.describe(m.state.SortedTopics())
	return m.encodeTo(d.newSpool())
}

func (m *manifest) count() error {
	for _, t := range m.state.AllTopics() {
		if !t.Internal {
			m.info.Topics++
			m.info.Partitions += len(t.Partitions)
		}
	}
	for _, l := range m.Logs {
		size, err := l.size(dataPrefix(m.info.ClusterID))
		if err != nil {
			return err
		}
		m.info.Bytes += size
	}
	return nil
}

// size counts each extent once. A range that is not under the prefix of the backups' own objects is among Tiered too.
func (l *partitionLog) size(ownPrefix string) (int64, error) {
	total := l.Begin.Info.Size + l.Cut.Info.Size
	err := l.eachRange(func(x extent) error {
		if strings.HasPrefix(x.Object, ownPrefix) {
			total += x.Info.Size
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	err = l.eachTiered(func(x extent) error {
		total += x.Info.Size
		return nil
	})
	return total, err
}

// checkStored finds a leader that has uploaded to another store, such as a directory that is not shared, and tiered
// objects that are lost and not recorded as such. A restore would refuse either backup.
func (d *draft) checkStored(ctx context.Context, m *manifest) error {
	objects, err := newListing(ctx, d.store, d.dir, objectstore.ClusterPrefix(d.clusterID))
	if err != nil {
		return err
	}
	defer objects.close()
	if m.hasLost() && m.state.Level < feature.BackupGaps {
		return errors.New("the feature level rose during the backup: take another one")
	}
	for _, l := range m.Logs {
		if objects.missing(l.Cut) {
			return api.Errorf(api.CodePolicyViolation, "broker %d cannot find object %s: all brokers need the same store",
				d.broker, l.Cut.Object)
		}
	}
	if err := m.check(); err != nil {
		return err
	}
	for _, t := range m.state.SortedTopics() {
		for _, p := range t.Partitions {
			if err := checkTiered(p, m.Logs[p.Group], objects); err != nil {
				return err
			}
		}
	}
	return objects.err
}

// checkTiered names the newest missing object, since deleting the records before its end also covers the others.
func checkTiered(p *metadata.Partition, l *partitionLog, objects *listing) error {
	var newest extent
	err := l.eachTiered(func(x extent) error {
		if x.isRange() && objects.missing(x) { // the leader has just read the pages
			newest = x
		}
		return objects.err
	})
	if err != nil || newest.Object == "" {
		return err
	}
	return api.Errorf(api.CodePolicyViolation,
		"%s: tiered object %s is missing or truncated: put it back, or delete the records before offset %d",
		p, newest.Object, newest.Info.NextOffset)
}
