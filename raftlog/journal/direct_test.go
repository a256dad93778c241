package journal

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// directDisk is a vfs.DirectFS that checks the alignment of direct writes.
type directDisk struct {
	vfs.FS
	t      *testing.T
	err    error // of each direct write
	writes int
}

type directFile struct {
	vfs.File
	disk *directDisk
}

func (d *directDisk) OpenDirect(name string) (vfs.File, error) {
	f, err := d.OpenFile(name)
	return directFile{f, d}, err
}

func (f directFile) WriteAt(p []byte, off int64) (int, error) {
	f.disk.writes++
	if len(p)%vfs.DirectAlignment != 0 || off%vfs.DirectAlignment != 0 {
		f.disk.t.Errorf("a direct write of %d bytes at %d", len(p), off)
	}
	if f.disk.err != nil {
		return 0, f.disk.err
	}
	return f.File.WriteAt(p, off)
}

// TestDirectWritesSpareOtherFrames: the pages around a frame hold the one before it, and at times the oldest one that a
// replay needs. The files are synced only when the journal is full, so that it often is.
func TestDirectWritesSpareOtherFrames(t *testing.T) {
	m, rng := vfs.NewMem(), rand.New(rand.NewPCG(1, 1))
	disk := &directDisk{FS: m, t: t}
	j := mount(t, disk)
	j.ring.settles = true
	a := createAppendFile(t, j, "segment", 1)
	for i := range 250 {
		if i == 20 { // the oldest frame is in the middle of the journal from now on
			check(t, j.ring.settleAll())
		}
		check(t, errors.Join(a.append(bytes.Repeat([]byte("e"), 1+rng.IntN(900))), a.Datasync()))
		a.mustSurvive(t, m)
	}
	if disk.writes < 200 {
		t.Errorf("only %d direct writes", disk.writes)
	}
	check(t, errors.Join(a.Close(), j.Close()))
}

func TestDirectWritesThatFail(t *testing.T) {
	for cause, want := range map[error]error{syscall.EINVAL: nil, syscall.EIO: ErrFailed} {
		m := vfs.NewMem()
		disk := &directDisk{FS: m, t: t}
		j := mount(t, disk)
		a := createAppendFile(t, j, "segment", 1000)
		disk.err, disk.writes = cause, 0
		for range 2 {
			if err := errors.Join(a.append([]byte("entry")), a.Datasync()); !errors.Is(err, want) {
				t.Errorf("%v: a sync returns %v", cause, err)
			}
		}
		if disk.writes != 1 {
			t.Errorf("%v: %d direct writes were tried", cause, disk.writes)
		}
		if want == nil {
			a.mustSurvive(t, m)
		}
		check(t, a.Close())
		j.Abandon()
	}
}

// TestReplayOnTheRealDisk: the journal wraps around, with direct writes where the file system has them.
func TestReplayOnTheRealDisk(t *testing.T) {
	dir := t.TempDir()
	opts := Options{FS: vfs.Unsynced(vfs.OS()), JournalFS: vfs.OS(), Root: filepath.Join(dir, "logs"),
		Path: filepath.Join(dir, "journal"), Bytes: leastBytes, BufferBytes: bufferMax}
	j, err := Open(opts)
	check(t, err)
	direct := j.ring.direct.file != nil
	a := &appendFile{path: filepath.Join(opts.Root, "segment")}
	f, err := j.Create(a.path)
	check(t, err)
	check(t, errors.Join(j.SyncDir(opts.Root), f.Preallocate(0, 1<<20)))
	a.JournaledFile = f.(vfs.JournaledFile)
	for i := range 60 {
		check(t, errors.Join(a.append(bytes.Repeat([]byte{byte(i)}, 900)), a.Datasync()))
	}
	if direct && j.ring.direct.file == nil {
		t.Error("the kernel has refused a direct write")
	}
	j.Abandon() // drops the buffer
	check(t, a.Close())
	j, err = Open(opts)
	check(t, err)
	if !a.isIn(t, opts.FS) {
		t.Error("the replay lacks appends")
	}
	check(t, j.Close())
}

// TestLargeFramesLeaveGaps: large frames begin at a page, between small ones that do not, in a journal that is often
// full. Several goroutines write the buffers.
func TestLargeFramesLeaveGaps(t *testing.T) {
	m, rng := vfs.NewMem(), rand.New(rand.NewPCG(1, 1))
	check(t, m.MkdirAll("/data"))
	opts := Options{FS: &directDisk{FS: m, t: t}, Root: root, Path: "/data/large", Bytes: 640 << 10,
		BufferBytes: 1 << 20, Writers: 3}
	j, err := Open(opts)
	check(t, err)
	j.ring.settles = true
	var files []*appendFile
	for _, name := range []string{"a", "b", "c", "d"} {
		files = append(files, createAppendFile(t, j, name, 400<<10))
	}
	gaps := 0
	for round := range 40 {
		for _, a := range files {
			check(t, a.append(bytes.Repeat([]byte{byte(1 + round)}, round%2*pagesMin/4+1+rng.IntN(900))))
		}
		head, last := j.ring.head, files[3].PrepareSync().(*commit)
		check(t, last.Wait())
		if last.pos > head && last.pos == pageEnd(head) {
			gaps++
		}
		opts.FS = m.CrashClone(nil)
		replayed, err := Open(opts)
		check(t, err)
		replayed.Abandon()
		for _, a := range files {
			if !a.isIn(t, opts.FS) {
				t.Fatalf("a crash after round %d has changed %s", round, a.path)
			}
		}
	}
	if gaps < 10 {
		t.Errorf("only %d gaps", gaps)
	}
	for _, a := range files {
		check(t, a.Close())
	}
	check(t, j.Close())
}
