package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/scripts/internal/volume"
)

// volumes are those of the servers.
type volumes []*volume.Volume

func (c *config) usesVolumes() bool {
	return strings.Contains(c.parts, "volumes") || strings.Contains(c.parts, "tail")
}

// withVolumes gives new volumes to the cluster that f starts.
func (c *config) withVolumes(fileSystem string, f func() error) (err error) {
	dir, err := os.MkdirTemp(c.dir, "volumes-")
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, c.setup.volumes.each((*volume.Volume).Close))
		c.setup.volumes = nil
	}()
	for i := range c.setup.nodes() {
		v, err := volume.New(filepath.Join(dir, fmt.Sprint(i)), fileSystem)
		if err != nil {
			return err
		}
		c.setup.volumes = append(c.setup.volumes, v)
	}
	return f()
}

func (vs volumes) dataDir(i int) string { return filepath.Join(vs[i].Dir(), "data") }

// each calls do for all volumes at the same time.
func (vs volumes) each(do func(*volume.Volume) error) error {
	var g errgroup.Group
	for _, v := range vs {
		g.Go(func() error { return do(v) })
	}
	return g.Wait()
}

func (vs volumes) limit(l volume.Limits) {
	for _, v := range vs {
		v.Limit(l)
	}
}

// since returns the mean counts of a volume, less an earlier result.
func (vs volumes) since(before volume.Counts) volume.Counts {
	var sum volume.Counts
	for _, v := range vs {
		c := v.Counts()
		sum.Operations += c.Operations
		sum.ReadBytes += c.ReadBytes
		sum.WrittenBytes += c.WrittenBytes
	}
	n := int64(len(vs))
	return volume.Counts{Operations: sum.Operations/n - before.Operations, ReadBytes: sum.ReadBytes/n - before.ReadBytes,
		WrittenBytes: sum.WrittenBytes/n - before.WrittenBytes}
}

func (vs volumes) counts() volume.Counts { return vs.since(volume.Counts{}) }

// drain writes what the servers have deferred, and returns when that was complete. A server may hold data outside the
// page cache, so drain goes on until little more is written.
func (vs volumes) drain(ctx context.Context) (time.Time, error) {
	const watch, littleBytes = 500 * time.Millisecond, 2 << 20
	err := vs.each((*volume.Volume).Sync)
	for {
		end, before := time.Now(), vs.counts()
		err = errors.Join(err, sleep(ctx, watch), vs.each((*volume.Volume).Sync))
		if err != nil || vs.since(before).WrittenBytes < littleBytes {
			return end, err
		}
	}
}

// reclaim waits until the servers have removed the deleted topics, and frees their memory.
func (vs volumes) reclaim(ctx context.Context) error {
	err := until(ctx, time.Minute, func(ctx context.Context) error {
		for i := range vs {
			if left := vs.replicaDirs(i, "t[0-9]"); len(left) > 0 {
				return errors.Join(fmt.Errorf("%s is not removed", left[0]), sleep(ctx, 100*time.Millisecond))
			}
		}
		return nil
	})
	return errors.Join(err, vs.each((*volume.Volume).Sync), vs.each((*volume.Volume).Trim))
}

// replicaDirs returns the folders in which server i, of either system, stores the topics that begin with a pattern.
func (vs volumes) replicaDirs(i int, pattern string) []string {
	kafka, _ := filepath.Glob(filepath.Join(vs.dataDir(i), pattern+"*"))
	ours, _ := filepath.Glob(filepath.Join(vs.dataDir(i), "partitions", pattern+"*"))
	return append(kafka, ours...)
}
