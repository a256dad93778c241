package migrate_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/bbolt"

	"github.com/flotilla-log/flotilla/broker/internal/migrate"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/stable"
	"github.com/flotilla-log/flotilla/raftlog/journal"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// oldDir has the files of the first release that the migration reads.
type oldDir struct{ identity, votes []byte }

func readOldDir(t testing.TB) oldDir {
	files, _ := openFixture(t, firstRelease, "killed")
	return oldDir{try(fs.ReadFile(files, "broker.json")).must(t), try(fs.ReadFile(files, migrate.StableFile)).must(t)}
}

func (d oldDir) inMemory(t testing.TB) *vfs.Mem {
	mem := vfs.NewMem()
	for name, data := range map[string][]byte{"broker.json": d.identity, migrate.StableFile: d.votes} {
		f := try(mem.Create("/" + name)).must(t)
		try(f.WriteAt(data, 0)).must(t)
		ok(t, errors.Join(f.Sync(), f.Close(), mem.SyncDir("/")))
	}
	return mem
}

// values reads stable.db with bbolt, independently of the migration.
func (d oldDir) values(t testing.TB) map[string]string {
	path := filepath.Join(t.TempDir(), "db")
	ok(t, os.WriteFile(path, d.votes, 0o600))
	db := try(bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})).must(t)
	defer db.Close()
	values := map[string]string{}
	add := func(k, v []byte) error {
		values[fmt.Sprintf("%x/%s", k[:8], k[8:])] = string(v[8:])
		return nil
	}
	ok(t, db.View(func(tx *bbolt.Tx) error {
		return errors.Join(tx.Bucket([]byte("conf")).ForEach(add), tx.Bucket([]byte("markers")).ForEach(add))
	}))
	return values
}

func run(fsys vfs.FS) error {
	identity, err := metadata.OpenIdentityOn(fsys, "/", 1)
	if err != nil {
		return err
	}
	return migrate.Run(migrate.Config{
		FS: fsys, Dir: "/", Identity: identity, VotesPath: "/votes.log", Logger: hclog.NewNullLogger(),
		Journal: journal.Options{FS: fsys, Root: "/partitions", Path: "/journal.log", Bytes: 1},
		Prepare: func() error { return nil },
	})
}

// migratedValues checks that the migration is complete, and returns the content of votes.log.
func migratedValues(t testing.TB, fsys vfs.FS) map[string]string {
	equal(t, "migrated", try(metadata.OpenIdentityOn(fsys, "/", 1)).must(t).Migrated(), true)
	try(journal.View(fsys, "/partitions", "/journal.log")).must(t)
	store := try(stable.OpenWith(stable.Options{FS: fsys, Path: "/votes.log"})).must(t)
	defer store.Close()
	values := map[string]string{}
	for _, group := range store.Groups() {
		for _, key := range []string{"CurrentTerm", "LastVoteTerm", "LastVoteCand"} {
			if v, err := store.Group(group).Get([]byte(key)); err == nil {
				values[fmt.Sprintf("%016x/%s", uint64(group), key)] = string(v)
			}
		}
		if v := store.Get(group, "replica"); v != nil {
			values[fmt.Sprintf("%016x/replica", uint64(group))] = string(v)
		}
	}
	return values
}

// untouched says whether the first release still accepts the directory. No new file may exist then.
func untouched(t testing.TB, fsys vfs.FS) bool {
	if identity := try(metadata.OpenIdentityOn(fsys, "/", 1)).must(t); identity.Migrating() || identity.Migrated() {
		return false
	}
	for _, name := range []string{"/votes.log", "/journal.log"} {
		if _, err := fsys.Stat(name); err == nil {
			t.Fatalf("%s exists in a directory that earlier releases accept", name)
		}
	}
	return true
}

// The process is killed, or the power fails, at each operation of the migration.
func TestCrashAtEveryStep(t *testing.T) {
	t.Parallel()
	old := readOldDir(t)
	want, mem, rng := old.values(t), old.inMemory(t), rand.New(rand.NewPCG(1, 1))
	var disks []*vfs.Mem
	last, repeats := "", 0
	mem.OnMutation(func(op string) {
		if repeats++; op != last {
			last, repeats = op, 0
		}
		if repeats < 3 { // hundreds of equal writes fill a new file with zeros
			disks = append(disks, mem.KillClone(), mem.CrashClone(nil), mem.CrashClone(rng), mem.CrashClone(rng))
		}
	})
	ok(t, run(mem))
	equal(t, "votes after a power failure", migratedValues(t, mem.CrashClone(nil)), want)
	begun := 0
	for i, disk := range disks {
		if !untouched(t, disk) {
			begun++
		}
		ok(t, run(disk))
		equal(t, fmt.Sprint("votes after crash ", i), migratedValues(t, disk), want)
		equal(t, fmt.Sprint("votes after crash ", i, " and a power failure"), migratedValues(t, disk.CrashClone(nil)), want)
	}
	t.Logf("%d values; %d crashes, %d of them after the first step", len(want), len(disks), begun)
	if begun == 0 || begun == len(disks) {
		t.Error("the crashes do not cover the migration")
	}
}

func TestIOErrorAtEveryStep(t *testing.T) {
	t.Parallel()
	old := readOldDir(t)
	want := old.values(t)
	for _, op := range []vfs.Op{vfs.OpOpen, vfs.OpCreate, vfs.OpWrite, vfs.OpSync, vfs.OpRename, vfs.OpSyncDir} {
		for _, glob := range []string{"", "broker.json*", "journal.log*"} {
			for after := range 10 {
				disk := vfs.NewFaulty(old.inMemory(t))
				disk.Add(vfs.Rule{Op: op, Glob: glob, After: after, Err: vfs.ErrNoSpace, Short: 5})
				err := run(disk)
				if disk.Hits() == 0 {
					break
				}
				if op != vfs.OpOpen && !errors.Is(err, vfs.ErrNoSpace) { // some reads are optional
					t.Errorf("%s %d of %q: %v", op, after, glob, err)
				}
				disk.Clear()
				ok(t, run(disk))
				equal(t, fmt.Sprintf("votes after %s %d of %q", op, after, glob), migratedValues(t, disk), want)
			}
		}
	}
}

// A flipped bit in stable.db prevents the migration, or costs one replica all its values. It never changes a vote.
func TestCorruptVotes(t *testing.T) {
	t.Parallel()
	old := readOldDir(t)
	want, rng := old.values(t), rand.New(rand.NewPCG(2, 2))
	refused, dropped := 0, 0
	for tries := 0; tries < 150; {
		at := rng.IntN(len(old.votes))
		if old.votes[at] == 0 {
			continue
		}
		tries++
		corrupt := oldDir{old.identity, bytes.Clone(old.votes)}
		corrupt.votes[at] ^= 1 << rng.IntN(8)
		disk := corrupt.inMemory(t)
		if err := run(disk); err != nil {
			equal(t, err.Error(), errors.Is(err, stable.ErrDamaged) && untouched(t, disk), true)
			refused++
			continue
		}
		got, lost := migratedValues(t, disk), []string{}
		for key := range want {
			if _, found := got[key]; !found && !slices.Contains(lost, key[:16]) {
				lost = append(lost, key[:16])
			}
		}
		for key, value := range got {
			if value != want[key] || len(lost) > 1 || slices.Contains(lost, key[:16]) {
				t.Fatalf("byte %d: %s is %q; lost groups: %v", at, key, value, lost)
			}
		}
		dropped += len(lost)
	}
	if refused == 0 || dropped == 0 {
		t.Errorf("%d refused, %d lost a group", refused, dropped)
	}
}

func FuzzStableFile(f *testing.F) {
	old := readOldDir(f)
	f.Add(old.votes)
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, votes []byte) {
		disk := oldDir{old.identity, votes}.inMemory(t)
		if err := run(disk); err == nil {
			migratedValues(t, disk)
		} else if !errors.Is(err, stable.ErrDamaged) || !untouched(t, disk) {
			t.Fatal(err)
		}
	})
}
