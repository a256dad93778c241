package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

// checkObjects checks the store after all brokers have stopped: every object in a catalog is intact, and no other
// object is left.
func (r *run) checkObjects() error {
	if !r.plan.Tiering {
		return nil
	}
	t := &r.tiers
	t.objects, t.listed = map[string]string{}, map[string]bool{}
	for o, err := range t.store.List(context.Background(), "") {
		if err != nil {
			return err
		}
		if strings.Count(o.Name, "/") == 3 { // cluster, topic, partition
			t.objects[path.Base(o.Name)] = o.Name
		}
	}
	for _, n := range r.c.Members() {
		if err := r.checkCatalogs(n); err != nil {
			return fmt.Errorf("broker %d: %w", n.ID, err)
		}
	}
	for name, full := range t.objects {
		if object, _, _ := strings.Cut(name, ".key-"); !t.listed[object] {
			return fmt.Errorf("%s is in no catalog, and was not deleted", full)
		}
	}
	return nil
}

// replicaDir matches the directories of replicas, but not those that were set aside or are being deleted.
var replicaDir = regexp.MustCompile(`-\d+\.\d+-\d+$`)

// checkCatalogs verifies the objects that a broker's replicas list.
func (r *run) checkCatalogs(n *Node) error {
	verify := func(o partition.RemoteObject, content *bytes.Reader) error {
		if r.tiers.listed[o.Name] = true; o.Page {
			r.checked("catalog pages", 1)
			return nil
		}
		return raftlog.VerifyObject(content, o.Info)
	}
	root := filepath.Join(dataDir, "partitions")
	dirs, err := n.Disk().mem.ReadDir(root)
	for _, d := range dirs {
		if replicaDir.MatchString(d.Name) {
			err = errors.Join(err, r.tiers.eachObject(n, filepath.Join(root, d.Name), verify))
		}
	}
	return err
}

func (t *tiers) load(name string) ([]byte, error) {
	if t.objects[name] == "" {
		return nil, fmt.Errorf("%s is in the catalog, and not in the store", name)
	}
	b, _, err := t.store.Load(context.Background(), t.objects[name])
	return b, err
}

// eachObject visits the catalog of a replica that has stopped.
func (t *tiers) eachObject(n *Node, dir string, visit func(partition.RemoteObject, *bytes.Reader) error) error {
	state, err := lastState(n, dir)
	if state == nil {
		return err
	}
	for o, err := range partition.RemoteObjects(state, t.load) {
		var b []byte
		if err == nil {
			b, err = t.load(o.Name)
		}
		if err == nil {
			err = visit(o, bytes.NewReader(b))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lastState returns the state in a replica's newest checkpoint, or nil.
func lastState(n *Node, dir string) ([]byte, error) {
	files, err := n.Disk().mem.ReadDir(dir)
	var newest string
	for _, f := range files {
		if strings.HasSuffix(f.Name, ".ckpt") {
			newest = max(newest, f.Name)
		}
	}
	if newest == "" {
		return nil, err
	}
	f, err := n.Disk().mem.Open(filepath.Join(dir, newest))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	c, err := raftlog.ReadCheckpoint(io.NewSectionReader(f, 0, math.MaxInt32))
	return c.State, err
}

// storedInTiers is stored, preceded by the records that only the replica's catalog has. The checker then requires
// every offset to be in one of the tiers.
func (r *run) storedInTiers(n *Node, dir string, start, end int64) (found []history.Read, err error) {
	local, err := stored(n, dir, start, end)
	if err != nil || !r.plan.Tiering {
		return local, err
	}
	if len(local) > 0 {
		end = local[0].Offset
	}
	err = r.tiers.eachObject(n, dir, func(o partition.RemoteObject, content *bytes.Reader) error {
		records, err := objectRecords(o, content)
		for _, x := range records {
			if at := int64(x.Offset); at >= start && at < end {
				found = append(found, history.Read{Offset: at, Value: string(x.Value)})
			}
		}
		return err
	})
	r.checked("archived records", len(found))
	return append(found, local...), err
}

func objectRecords(o partition.RemoteObject, content io.ReaderAt) (all []record.Record, err error) {
	if o.Page {
		return nil, nil
	}
	index, err := raftlog.OpenObject(content, o.Info)
	if err != nil {
		return nil, err
	}
	read, err := index.ReadBatches(content, o.Info.BaseOffset, o.Info.NextOffset, int(o.Info.Size))
	for _, b := range read.Batches {
		records, err := record.Decode(b, decodeLimit)
		if err != nil {
			return nil, err
		}
		all = append(all, records...)
	}
	return all, err
}
