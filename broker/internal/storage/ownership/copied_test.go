package ownership

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// stoppedOwner returns the metadata of three brokers that owned a store, and have stopped.
func stoppedOwner(t *testing.T, store objectstore.Store) *metadata.State {
	c := start(t, nil, store, store, store)
	want(t, c.fences[0].CheckWrite(t.Context()), nil)
	<-time.After(2 * every)
	synctest.Wait()
	c.stop()
	synctest.Wait()
	return c.State()
}

func TestCopyOfAStoppedClusterWaitsForTheOperator(t *testing.T) {
	for copies := 2; copies <= 3; copies++ { // with two, the controller has a new directory
		synctest.Test(t, func(t *testing.T) {
			store, ctx := objectstore.NewMemory(1), t.Context()
			original := stoppedOwner(t, store)
			clone := startCopies(t, original, copies, store, store, store)
			clone.leaders.Store(1 << 2)
			<-time.After(time.Hour)
			want(t, clone.fences[0].CheckWrite(ctx), objectstore.ErrFenced)
			want(t, clone.fences[0].Doubt(), ErrCopied)
			f := clone.fences[2]
			if f.CheckDelete(ctx) == nil || f.CheckEvict() == nil || f.owner() != original.ObjectStore.Owner {
				t.Fatalf("%d copies have taken over", copies)
			}
			want(t, f.TakeOwnership(ctx), nil)
			<-time.After(3 * every)
			for _, f := range clone.fences {
				want(t, errors.Join(f.CheckDelete(ctx), f.CheckEvict(), f.Doubt()), nil)
			}
			if n := clone.adopted.Load(); int(n) != copies {
				t.Errorf("%d of %d directories were adopted", n, copies)
			}
		})
	}
}

// One directory is moved to another disk while the cluster runs, and its broker even becomes the controller.
func TestMovedDirectoryNeedsNoOperator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, ctx := objectstore.NewMemory(1), t.Context()
		c := start(t, stoppedOwner(t, store), store, store, store)
		<-time.After(5*every + time.Second)
		cfg := c.fences[0].cfg
		cfg.Copied = true
		c.leaders.Store(0) // the old process of broker 0 stands for a stopped one
		moved := New(cfg)
		want(t, moved.CheckWrite(ctx), ErrCopied)
		c.fences[0].turn <- struct{}{} // and compares no more
		go moved.Run(ctx)
		<-time.After(2 * watchIntervals * every)
		want(t, errors.Join(moved.CheckDelete(ctx), moved.CheckEvict()), nil)
		if c.adopted.Load() != 1 {
			t.Error("the directory was not adopted")
		}
	})
}

func TestCopyOfAClusterWithoutObjectsIsAdopted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCopies(t, nil, 1, objectstore.NewMemory(1))
		if c.adopted.Load() != 1 {
			t.Error("the directory was not adopted")
		}
		want(t, c.fences[0].CheckDelete(t.Context()), nil)
	})
}

func TestDataDirKnowsItsCopies(t *testing.T) {
	root := t.TempDir()
	at := func(name string) DataDir { return DataDir{FS: vfs.OS(), Path: filepath.Join(root, name)} }
	wantCopied := func(name string, expected bool) {
		t.Helper()
		if copied, err := at(name).CheckCopied(); err != nil || copied != expected {
			t.Fatalf("%s: %v, %v", name, copied, err)
		}
	}
	want(t, os.Mkdir(at("new").Path, 0o700), nil)
	wantCopied("new", false)
	want(t, os.Rename(at("new").Path, at("renamed").Path), nil)
	want(t, os.Chmod(filepath.Join(at("renamed").Path, locationFile), 0o660), nil) // as Kubernetes does for fsGroup
	wantCopied("renamed", false)
	for born := birthTime(filepath.Join(at("renamed").Path, locationFile)); ; { // birth times advance in ticks
		want(t, errors.Join(os.RemoveAll(at("copy").Path), os.CopyFS(at("copy").Path, os.DirFS(at("renamed").Path))), nil)
		if born == 0 || born != birthTime(filepath.Join(at("copy").Path, locationFile)) {
			break
		}
	}
	wantCopied("copy", true)
	wantCopied("copy", true)
	want(t, at("copy").Adopt(), nil)
	wantCopied("copy", false)
	for content, copied := range map[string]bool{`{"born_ns":1,"inode":1}`: true, `{"inode":1}`: true, `{"ino`: false} {
		want(t, os.WriteFile(filepath.Join(at("copy").Path, locationFile), []byte(content), 0o600), nil)
		wantCopied("copy", copied)
	}
}
