package sim

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

// files reads the files of all replicas of a broker.
func (r *run) files(n *Node) error {
	finals := map[history.Partition]history.Final{}
	for _, f := range r.rec.History().Finals {
		finals[f.Partition] = f
	}
	modelled := errors.Join(r.tableFilesOf(n), r.keptFilesOf(n), r.shapedFilesOf(n))
	return errors.Join(modelled, r.eachLog(n, func(p history.Partition, dir string) error {
		final, known := finals[p]
		if !known {
			return r.intact(n, dir)
		}
		// What lies behind the records that were read back was never committed and may differ.
		records, err := r.storedInTiers(n, dir, final.LogStart, final.LogStart+int64(len(final.Records)))
		if err == nil {
			r.rec.Replica(history.Replica{Broker: int(n.ID), Partition: p, Records: records})
		}
		return err
	}))
}

// intact verifies the files of a replica whose records were not read back, unless a fault may have damaged them.
func (r *run) intact(n *Node, dir string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.harmed[n.ID] {
		return nil
	}
	report, err := raftlog.Inspect(n.disk.mem, dir, raftlog.InspectOptions{Verify: true},
		func(raftlog.EntryInfo) error { return nil })
	if err == nil && !report.Healthy() {
		err = fmt.Errorf("damage: %v", report.Damage)
	}
	return err
}

// noteComplete has eachLog leave out the replicas that are added from now on. The balancer may begin a move at any
// time, and the brokers may stop in the middle of it.
func (r *run) noteComplete() error {
	complete := map[history.Partition][]string{}
	for _, n := range r.c.Members() {
		err := r.eachLog(n, func(p history.Partition, dir string) error {
			complete[p] = append(complete[p], dir)
			return nil
		})
		if err != nil {
			return err
		}
	}
	r.complete = complete
	return nil
}

// eachLog calls f with the directory of each replica that a machine has.
func (r *run) eachLog(n *Node, f func(p history.Partition, dir string) error) error {
	root, disk := filepath.Join(dataDir, "partitions"), n.Disk().mem
	dirs, err := disk.ReadDir(root)
	errs := []error{err}
	for _, d := range dirs {
		dir := filepath.Join(root, d.Name)
		p, ok := r.partitionOfDir(d.Name)
		if is, err := raftlog.IsLogDir(disk, dir); !ok || err != nil || !is {
			continue
		}
		if complete, noted := r.complete[p]; noted && !slices.Contains(complete, dir) {
			continue
		}
		if err := f(p, dir); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", d.Name, err))
		}
	}
	return errors.Join(errs...)
}

var replicaDirName = regexp.MustCompile(`^(.+)-(\d+)\.\d+-\d+$`)

// partitionOfDir reads the partition off the name of a replica's directory, "<topic>-<partition>.<group>-<generation>".
// It returns false for replicas that were set aside or are being deleted.
func (r *run) partitionOfDir(name string) (history.Partition, bool) {
	parts := replicaDirName.FindStringSubmatch(name)
	if parts == nil {
		return history.Partition{}, false
	}
	id, err := strconv.ParseInt(parts[2], 10, 32)
	p := history.Partition{Topic: parts[1], ID: int32(id)}
	if p.Topic == remadeTopic {
		p.Life = r.work.lives.Since(r.work.lives.Mark())[0]
	}
	return p, err == nil
}

// stored verifies the files of a replica, and returns their records from start to before end.
func stored(n *Node, dir string, start, end int64) (found []history.Read, err error) {
	records, err := storedRecords(n, dir, record.Offset(start), record.Offset(end))
	for _, x := range records {
		found = append(found, history.Read{Offset: int64(x.Offset), Value: string(x.Value)})
	}
	return found, err
}

// storedRecords is like stored, and returns whole records.
func storedRecords(n *Node, dir string, start, end record.Offset) (found []record.Record, err error) {
	report, err := raftlog.Inspect(n.disk.mem, dir, raftlog.InspectOptions{Verify: true}, func(e raftlog.EntryInfo) error {
		if e.Kind != raftlog.KindBatch || e.Batch == nil || !e.Batch.Accepted {
			return nil
		}
		records, err := record.Decode(bytes.Clone(e.Data), decodeLimit)
		for _, x := range records {
			if x.Offset >= start && x.Offset < end {
				found = append(found, x)
			}
		}
		return err
	})
	if err == nil && !report.Healthy() {
		err = fmt.Errorf("damage: %v", report.Damage)
	}
	return found, err
}
