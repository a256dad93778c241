package queue

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// switchOver is the step "switch" of a trace.
func (tr *tracer) switchOver(args []string) {
	for _, arg := range args {
		tr.end = record.Offset(tr.int(strings.TrimPrefix(arg, "end=")))
	}
	var ev *importGroup
	tr.m.view("", func(g *group, _ int64) { ev, _ = g.patchFor(base{}, min(tr.end, g.next), 0, nil) })
	tr.m, tr.log = NewMachine(nil), map[raftlog.Index][]byte{}
	if tr.apply(ev).Stale {
		tr.t.Fatal("the patch is stale")
	}
}

// cluster is a partition with a role.
type cluster struct {
	*fakePartition
	mode atomic.Uint32
}

func newCluster(t *testing.T, s Settings, mode partition.Mode) *cluster {
	c := &cluster{fakePartition: newFake(t, s)}
	c.mode.Store(uint32(mode))
	c.service.LeaderStop()
	c.configure = func(cfg *Config) { cfg.Records = func() Records { return c } }
	c.lead(NewMachine(nil))
	t.Cleanup(func() { c.service.LeaderStop() })
	return c
}

func (c *cluster) ReadOnly() bool { return c.MirrorState().Mode != partition.ModeWritable }

func (c *cluster) MirrorState() partition.MirrorState {
	return partition.MirrorState{Role: partition.Role{Mode: partition.Mode(c.mode.Load())}}
}

func check[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// follow copies all but the last lag batches of the source, and then its groups. It returns the bytes of the patches.
func (c *cluster) follow(source *cluster, lag int) (bytes int) {
	c.t.Helper()
	synctest.Wait()
	c.mu.Lock()
	c.batches = slices.Clone(source.batches[:max(len(source.batches)-lag, len(c.batches))])
	if n := len(c.batches); n > 0 {
		c.end = check(record.ParseHeader(c.batches[n-1])).Next()
	}
	c.mu.Unlock()
	from, to := check(source.service.Mirror(1)), check(c.service.Mirror(2))
	for name := range check(from.SourceDigests()) {
		for more := true; more; {
			var patch []byte
			var err error
			patch, more, err = from.Export(name, check(to.TargetDigests())[name], check(to.Base(name)), c.end)
			if err == nil && patch != nil {
				err = to.Import(c.t.Context(), []string{name}, [][]byte{patch})[0]
			}
			if err != nil {
				c.t.Fatal(err)
			}
			bytes += len(patch)
		}
	}
	if lag == 0 && !maps.Equal(check(from.SourceDigests()), check(to.TargetDigests())) {
		c.t.Fatal("the digests differ after a round without lag")
	}
	return bytes
}

// promote goes on from a checkpoint, so that a test fails if the checkpoint lacks a part of the state.
func (c *cluster) promote() {
	c.service.LeaderStop()
	m := NewMachine(nil)
	if err := m.Restore(check(c.machine.Checkpoint())); err != nil {
		c.t.Fatal(err)
	}
	c.mode.Store(uint32(partition.ModeWritable))
	c.lead(m)
}

func elapse(d time.Duration) { <-time.After(d) }

// work sends, takes and settles some messages. ids numbers their deduplication IDs.
func (c *cluster) work(rng *rand.Rand, ids *int) {
	for range rng.IntN(30) {
		var headers []record.HeaderField
		switch s := c.settings; {
		case s.Dedup > 0:
			*ids += min(rng.IntN(5), 1)
			headers = append(headers, record.HeaderField{Key: record.DedupHeader, Value: fmt.Append(nil, *ids)})
		case s.Priorities:
			headers = append(headers, record.HeaderField{Key: record.PriorityHeader, Value: fmt.Append(nil, rng.IntN(3))})
		case !s.Order && rng.IntN(3) > 0:
			headers = append(headers, record.Due(time.Now().Add(time.Duration(rng.IntN(3600))*time.Second)))
		}
		c.sendKeyed(1, []byte{byte(rng.IntN(3))}, headers...)
	}
	for _, m := range c.take(1 + rng.IntN(10)) {
		if verb := Verb(rng.IntN(4)); verb == Accept || verb == Release {
			c.settle(m, Settlement{Item: Item{Verb: verb, Ms: int64(rng.IntN(60_000))}})
		}
	}
	elapse(time.Duration(rng.IntN(30)) * time.Second)
}

// TestMirrorAgainstSource: without lag, a promoted mirror delivers what its source would. With lag, it may repeat
// messages, but skips none that it has.
func TestMirrorAgainstSource(t *testing.T) {
	variants := map[string]Settings{"delays": {}, "order": {Order: true}, "priorities": {Priorities: true},
		"deduplication": {Order: true, Dedup: 24 * time.Hour}}
	for name, s := range variants {
		s.Queue, s.Lock, s.OpenMax = true, time.Minute, 200
		for seed := range uint64(6) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { mirrorAgainstSource(t, s, seed, name == "delays") })
			})
		}
	}
}

func mirrorAgainstSource(t *testing.T, s Settings, seed uint64, paged bool) {
	rng := rand.New(rand.NewPCG(seed, 0))
	source, target := newCluster(t, s, partition.ModeWritable), newCluster(t, s, partition.ModeMirror)
	ids, lag := 0, int(seed%2)*25
	for range 40 {
		source.work(rng, &ids)
		target.follow(source, rng.IntN(2)*rng.IntN(40))
	}
	source.work(rng, &ids)
	target.follow(source, lag)
	if writes := target.proposed.Load(); target.follow(source, lag) > 0 || target.proposed.Load() != writes {
		t.Error("a round without a change has written")
	}
	if paged && lag == 0 && len(target.machine.groups[""].pages) == 0 {
		t.Error("no page was copied")
	}
	target.promote()
	elapse(2 * time.Hour)
	want := slices.DeleteFunc(source.takeAll(""), func(o record.Offset) bool { return o >= target.end })
	got := target.takeAll("")
	if lag > 0 {
		got = slices.DeleteFunc(got, func(o record.Offset) bool { return !slices.Contains(want, o) })
	}
	if len(want) == 0 || !slices.Equal(got, want) {
		t.Fatalf("the mirror delivers %v, and the source %v", got, want)
	}
}

func withMirror(t *testing.T, s Settings, test func(t *testing.T, source, target *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		s.Queue, s.Lock = true, time.Minute
		test(t, newCluster(t, s, partition.ModeWritable), newCluster(t, s, partition.ModeMirror))
	})
}

func TestMirrorCopiesOnlyWhatDiffers(t *testing.T) {
	withMirror(t, Settings{Dedup: time.Hour}, func(t *testing.T, source, target *cluster) {
		for i := range 5000 {
			source.sendWith(1, record.HeaderField{Key: record.DedupHeader, Value: fmt.Append(nil, i)})
		}
		held := source.take(4990)
		all := target.follow(source, 0)
		source.settle(held[4980], Settlement{Item: Item{Verb: Accept}})
		source.take(10)
		if changes := target.follow(source, 0); changes == 0 || changes > all/10 {
			t.Errorf("the state has %d bytes, and a small change %d", all, changes)
		}
	})
}

// TestMirrorForgetsTheIDsOfLostMessages: a producer repeats a message that the failover has lost.
func TestMirrorForgetsTheIDsOfLostMessages(t *testing.T) {
	withMirror(t, Settings{Dedup: time.Hour}, func(t *testing.T, source, target *cluster) {
		id := func(text string) record.HeaderField {
			return record.HeaderField{Key: record.DedupHeader, Value: []byte(text)}
		}
		source.sendWith(1, id("copied"))
		source.sendWith(1, id("lost"))
		source.takeAll("")
		target.follow(source, 1)
		target.promote()
		target.sendWith(1, id("copied"))
		target.sendWith(1, id("lost"))
		if got := target.takeAll(""); !slices.Equal(got, []record.Offset{2}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestMirrorReleasesPinnedLocksAndPostponesDeadLetters(t *testing.T) {
	withMirror(t, Settings{DeadLetter: "dead"}, func(t *testing.T, source, target *cluster) {
		source.send(2)
		source.refuseDead(api.Errorf(api.CodeLeaderNotAvailable, "no leader"))
		held := check(source.service.Take(t.Context(), TakeRequest{Max: 2, MaxBytes: 1 << 20, Lock: UntilSettled}))
		if err := source.service.Discard(t.Context(), []Item{{Offset: 1, Turn: held[1].Turn}}); err != nil {
			t.Fatal(err)
		}
		target.follow(source, 0)
		elapse(time.Minute)
		if len(target.dead()) > 0 {
			t.Error("the mirror has written a dead letter")
		}
		target.mode.Store(uint32(partition.ModeWritable))
		target.eventually("the dead letter", func() bool { return len(target.dead()) == 1 })
		if got := target.take(2); len(got) != 1 || got[0].Offset != 0 || got[0].Count != 2 {
			t.Errorf("got %+v", got)
		}
	})
}

// TestDemotionDuringASettlement: the target may have got its last copy before the settlement is applied.
func TestDemotionDuringASettlement(t *testing.T) {
	withMirror(t, Settings{}, func(t *testing.T, source, _ *cluster) {
		source.send(1)
		m := source.take(1)[0]
		synctest.Wait()
		source.sender = func() { source.mode.Store(uint32(partition.ModeReadOnly)) }
		_, err := source.service.Settle(t.Context(), "",
			[]Settlement{{Item: Item{Offset: m.Offset, Turn: m.Turn, Verb: Accept}}})
		if api.CodeOf(err) != api.CodePolicyViolation {
			t.Errorf("got %v", err)
		}
	})
}

func TestMirrorCopiesPurgesAndTTLs(t *testing.T) {
	withMirror(t, Settings{}, func(t *testing.T, source, target *cluster) {
		call := PurgeCall{ID: 7, Partitions: 1}
		source.send(2)
		source.apply(encoded(&Purge{UpTo: 1, Call: call}, &setTTLs{ttlHistory{{0, 10}, {2, 20}, {3, 30}}}))
		target.follow(source, 0)
		shared := check(source.service.Mirror(1)).ExportShared(target.end)
		if err := check(target.service.Mirror(2)).ImportShared(t.Context(), shared); err != nil {
			t.Fatal(err)
		}
		if got := target.machine.ttlHistory(); !slices.Equal(got, ttlHistory{{0, 10}, {2, 20}}) {
			t.Errorf("the TTLs are %v", got)
		}
		target.promote()
		check(target.service.PurgeOnce(t.Context(), Attempt{}, "", call))
		if got := target.takeAll(""); !slices.Equal(got, []record.Offset{1}) {
			t.Errorf("a repeated purge has left %v", got)
		}
	})
}

// FuzzPatch: no patch leaves a state that its checkpoint cannot restore.
func FuzzPatch(f *testing.F) {
	events := oneOfEach()
	f.Add((&patch{pages: []*importPage{events[kindImportPage-1].(*importPage)},
		group: events[kindImportGroup-1].(*importGroup)}).encode())
	f.Add(append(putSummary(nil, summary{next: 3, buckets: map[byte]uint64{1: 2}, ids: 1}), 0))
	f.Fuzz(func(t *testing.T, b []byte) {
		if have, err := decodeBase(b); err == nil {
			newGroup().patchFor(have, 0, 0, nil)
		}
		p, err := decodePatch("g", b)
		if err != nil {
			return
		}
		var events []Event
		for _, e := range p.pages {
			events = append(events, e)
		}
		if p.group != nil {
			events = append(events, p.group)
		}
		m := NewMachine(nil)
		if err, failed := m.Apply(encoded(events...), time.Unix(1, 0), 1).(error); failed {
			t.Fatal(err)
		}
		if err := m.Restore(check(m.Checkpoint())); err != nil {
			t.Fatal(err)
		}
	})
}
