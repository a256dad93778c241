package journal

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

func TestLateDataReachesTheJournal(t *testing.T) {
	large := make([]byte, 2<<20) // more than any pooled frame has room for
	for name, meanwhile := range map[string]func(*ring) *commit{
		"the commit is awaited":    func(r *ring) *commit { return r.add(nil, false) },
		"a record moves the frame": func(r *ring) *commit { return r.add([]record{{kindWrite, "b", 0, large}}, false) },
	} {
		synctest.Test(t, func(t *testing.T) {
			j, err := Open(Options{FS: vfs.NewMem(), Root: "/data", Path: "/journal", Bytes: 8 << 20})
			if err != nil {
				t.Fatal(err)
			}
			defer j.Abandon()
			late := []byte("copied late while " + name)
			place := j.ring.reserveWrite("a", 0, len(late))
			done := make(chan error, 1)
			go func() { done <- meanwhile(j.ring).Wait() }()
			synctest.Wait()
			place.fill([][]byte{late})
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			stored := make([]byte, block)
			if _, err := j.ring.file.ReadAt(stored, place.commit.pos); err != nil || !bytes.Contains(stored, late) {
				t.Errorf("%s: the journal lacks the data (error %v)", name, err)
			}
		})
	}
}
