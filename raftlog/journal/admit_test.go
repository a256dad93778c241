package journal

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// Appends that wait for the same sync count together, and each file counts by itself.
func TestWhichAppendsAreCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfs.NewMem()
		j, err := Open(Options{FS: m, Root: root, Path: journalPath, Bytes: 2 << 20, BufferBytes: 1 << 20})
		check(t, err)
		busy, quiet := createAppendFile(t, j, "busy", 2<<20), createAppendFile(t, j, "quiet", 1<<20)
		want := func(what string, copied bool, a *appendFile, sizes ...int) {
			t.Helper()
			for _, size := range sizes {
				check(t, a.append(make([]byte, size)))
			}
			if got := a.PrepareSync() != nil; got != copied {
				t.Errorf("%s: copied is %t", what, got)
			}
			check(t, a.Datasync())
		}
		const part = syncCost * 2 / 5
		want("light load", true, busy, part, part, part, part)
		want("too much for a light load", false, busy, 2*syncCost)
		want("burst", false, busy, lightRate/2)
		want("two parts", true, busy, part, part)
		want("two more parts", true, busy, part, part)
		want("three parts", false, busy, part, part, part)
		want("another file", true, quiet, 100)
		want("after a sync of its own", true, busy, part)
		want("large append of another file", false, quiet, syncCost)
		time.Sleep(2 * lightWindow)
		want("light load again", true, quiet, syncCost)
		check(t, errors.Join(busy.Close(), quiet.Close(), j.Close()))
	})
}

// Quiet files that are never synced, as with flush=os, leave room for the appends of the others.
func TestUnsyncedFilesLeaveRoom(t *testing.T) {
	j, err := Open(Options{FS: vfs.NewMem(), Root: root, Path: journalPath, Bytes: leastBytes})
	check(t, err)
	for i := range 70 {
		f := createAppendFile(t, j, fmt.Sprint("unsynced", i), 1000)
		_, err := f.WriteAt(make([]byte, 500), 0)
		check(t, errors.Join(err, f.Close()))
	}
	durable := createAppendFile(t, j, "durable", 2000)
	check(t, durable.append(make([]byte, 1000)))
	if durable.PrepareSync() == nil {
		t.Error("the append needs a sync of its own")
	}
	check(t, errors.Join(durable.Datasync(), durable.Close(), j.Close()))
}
