package journal

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

func createPriorityFile(t *testing.T, j *FS, preallocated int64) *appendFile {
	a := createAppendFile(t, j, "priority", preallocated)
	a.JournaledFile.(vfs.PriorityFile).Prioritize()
	return a
}

func TestPriorityFileOvertakesAFullJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfs.NewMem()
		j := mount(t, m)
		bulk, small := createAppendFile(t, j, "bulk", 1<<20), createPriorityFile(t, j, 1<<20)
		sharesACommit := func() bool {
			check(t, small.append([]byte("offset")))
			shared := small.PrepareSync() != nil
			check(t, small.Datasync())
			small.mustSurvive(t, m)
			return shared
		}
		if !sharesACommit() {
			t.Error("a sync of its own, although the journal is empty")
		}

		j.ring.slots <- struct{}{} // no sync of all files can end
		filled := make(chan error, 1)
		go func() {
			var err error
			for range 2 * leastBytes / 1000 {
				err = errors.Join(err, bulk.append(bytes.Repeat([]byte{1}, 1000)), bulk.Datasync())
			}
			filled <- err
		}()
		synctest.Wait()
		if len(filled) > 0 {
			t.Error("the other file does not wait for room")
		}
		if sharesACommit() {
			t.Error("a commit in a full journal")
		}

		<-j.ring.slots
		check(t, <-filled)
		synctest.Wait()
		if !sharesACommit() {
			t.Error("a sync of its own, although the journal has room again")
		}
		bulk.mustSurvive(t, m)
		check(t, errors.Join(bulk.Close(), small.Close(), j.Close()))
	})
}

// A crash at any moment leaves what was synced, while a file changes between the journal and syncs of its own.
func TestEveryCrashWithAPriorityFile(t *testing.T) {
	for seed := range uint64(2) {
		r := &run{
			t: t, rng: rand.New(rand.NewPCG(seed, 3)), torn: rand.New(rand.NewPCG(seed, 4)), disk: vfs.NewMem(),
			sure: map[string]int{}, after: map[string]content{}, killed: map[string]content{},
		}
		check(t, r.disk.MkdirAll("/data"))
		r.j = mountAs(t, r.disk, seed == 1)
		a := createPriorityFile(t, r.j, 1)
		r.disk.OnMutation(r.crash)
		congested := 0
		for step := range 70 {
			if r.rng.IntN(6) == 0 {
				r.j.ring.reserveWrite("other", 0, 4<<10).fill([][]byte{make([]byte, 4<<10)})
			}
			if r.j.ring.congested() {
				congested++
			}
			r.appendStep(a)
			if !a.isIn(t, r.j) || t.Failed() {
				t.Fatalf("seed %d, step %d: a read or a crash is wrong", seed, step)
			}
		}
		check(t, errors.Join(a.Datasync(), a.Close(), r.j.Close()))
		r.disk.OnMutation(nil)
		a.mustSurvive(t, r.disk)
		if congested == 0 || congested == 70 {
			t.Errorf("seed %d: the journal was congested in %d of 70 steps", seed, congested)
		}
	}
}
