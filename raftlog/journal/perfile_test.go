package journal

import (
	"errors"
	"syscall"
	"testing"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// withoutSyncfs is a file system whose trees are of type vfs.PerFileTree.
type withoutSyncfs struct{ vfs.FS }

type perFileTree struct{ vfs.Tree }

func (perFileTree) Reason() string { return "test" }

func (w withoutSyncfs) OpenTree(dir string) (vfs.Tree, error) {
	tree, err := w.FS.OpenTree(dir)
	return perFileTree{tree}, err
}

// mountAs opens a journal that syncs its files one by one, or all at once.
func mountAs(t testing.TB, disk vfs.FS, perFile bool) *FS {
	if perFile {
		disk = withoutSyncfs{disk}
	}
	return mount(t, disk)
}

func TestPerFileFaults(t *testing.T) {
	for name, c := range map[string]struct {
		fault  vfs.Rule
		direct bool // the file's own sync meets the fault
		want   error
	}{
		"a file fails":          {fault: vfs.Rule{Op: vfs.OpSync, Glob: "busy", Err: syscall.EIO}, want: ErrFailed},
		"a directory fails":     {fault: vfs.Rule{Op: vfs.OpSyncDir, Err: syscall.EIO}, want: ErrFailed},
		"idle files are left":   {fault: vfs.Rule{Op: vfs.OpSync, Glob: "idle", Err: syscall.EIO}},
		"descriptors come back": {fault: vfs.Rule{Op: vfs.OpOpen, Times: 2, Err: syscall.EMFILE}},
		"an earlier sync took the error": {
			fault: vfs.Rule{Op: vfs.OpSync, Glob: "busy", Times: 1, Err: syscall.EIO}, direct: true, want: ErrFailed},
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewMem()
			check(t, disk.MkdirAll(root))
			for _, name := range []string{"/busy", "/idle"} {
				f, err := disk.Create(root + name)
				check(t, err)
				check(t, f.Close())
			}
			faulty := vfs.NewFaulty(disk)
			j := mountAs(t, faulty, true)
			f, err := j.OpenFile(root + "/busy")
			check(t, err)
			const text = "acknowledged"
			_, err = f.WriteAt([]byte(text), 0)
			check(t, errors.Join(err, f.Datasync()))

			faulty.Add(c.fault)
			if c.direct {
				_, err = f.WriteAt(make([]byte, syncCost), int64(len(text)))
				check(t, err)
				if err := f.Datasync(); !errors.Is(err, syscall.EIO) {
					t.Fatalf("the file's own sync: %v", err)
				}
			}
			check(t, f.Close())
			if err := j.Close(); !errors.Is(err, c.want) {
				t.Errorf("Close: %v, want %v", err, c.want)
			}
			disk.Crash(nil)
			defer mount(t, disk).Abandon()
			if got, _ := read(t, disk, root+"/busy"); len(got) < len(text) || string(got[:len(text)]) != text {
				t.Errorf("after a power failure the file holds %.20q", got)
			}
		})
	}
}
