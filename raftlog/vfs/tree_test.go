package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
)

func TestWalkedTreeSyncsEverything(t *testing.T) {
	dir := t.TempDir()
	link := filepath.Join(dir, "link")
	if err := errors.Join(os.MkdirAll(filepath.Join(dir, "root", "log"), 0o700), os.Symlink("root", link),
		os.WriteFile(filepath.Join(link, "log", "segment"), []byte("x"), 0o600)); err != nil {
		t.Fatal(err)
	}
	tree, err := newWalkedTree(link, "test")
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var synced []string
	tree.(*walkedTree).fsync = func(f *os.File) error {
		mu.Lock()
		defer mu.Unlock()
		synced = append(synced, filepath.Base(f.Name()))
		return f.Sync()
	}
	err = tree.Sync()
	if slices.Sort(synced); err != nil || !slices.Equal(synced, []string{"log", "root", "segment"}) {
		t.Errorf("synced %v: %v", synced, err)
	}
	tree.(*walkedTree).fsync = func(*os.File) error { return syscall.ENOSPC }
	if err := tree.Sync(); !errors.Is(err, ErrNoSpace) {
		t.Errorf("a failed sync gives %v", err)
	}
}
