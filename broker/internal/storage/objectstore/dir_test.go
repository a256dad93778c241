package objectstore

import (
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// TestDirSyncsWithoutItsLock: a broker whose syncs hang must not keep the others from writing.
func TestDirSyncsWithoutItsLock(t *testing.T) {
	d := NewDir(t.TempDir())
	var synced []string
	d.syncDir = func(dir string) error {
		lock, err := vfs.OS().Lock(d.path(lockFile))
		if err != nil {
			return err
		}
		defer lock.Close()
		err = vfs.OS().SyncDir(dir)
		if err == nil {
			synced = append(synced, dir)
		}
		return err
	}
	if err := d.Create(t.Context(), "a/b/object", strings.NewReader("x"), 1); err != nil {
		t.Fatal(err)
	}
	if err := d.Delete(t.Context(), "a/b/object"); err != nil {
		t.Fatal(err)
	}
	if want := []string{d.path("a/b"), d.root}; !slices.Equal(synced, want) {
		t.Errorf("synced %q, want %q", synced, want)
	}
}
