package group

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/scripts/seed"
)

// logReader keeps the latest value of each key, as a consumer of a compacted topic does.
type logReader struct {
	next   record.Offset
	values map[string]string // by "GROUP" or "GROUP TOPIC/PARTITION"
	raw    map[string]string // the undecoded values
}

func newLogReader() *logReader {
	return &logReader{values: map[string]string{}, raw: map[string]string{}}
}

func (r *logReader) take(t *testing.T, read record.Read) (records []record.Record) {
	t.Helper()
	for _, batch := range read.Batches {
		records = append(records, must[[]record.Record](t)(record.Decode(batch, math.MaxInt32))...)
	}
	for _, rec := range records {
		if rec.Offset < r.next {
			t.Fatalf("offset %d follows %d", rec.Offset, r.next-1)
		}
		r.next = rec.Offset + 1
		key, value := decodeLogRecord(t, rec)
		r.values[key], r.raw[key] = value, string(rec.Value)
		if rec.Value == nil {
			delete(r.values, key)
			delete(r.raw, key)
		}
	}
	r.next = read.Next
	return records
}

func (r *logReader) read(t *testing.T, m *Machine, tenant tenancy.Key, maxBytes int) []record.Record {
	t.Helper()
	return r.take(t, must[record.Read](t)(m.readLog(m.logs.open[tenant], r.next, maxBytes)))
}

func (r *logReader) catchUp(t *testing.T, m *Machine, tenant tenancy.Key) *logReader {
	t.Helper()
	for r.next < m.logs.open[tenant].end {
		r.read(t, m, tenant, 1<<20)
	}
	return r
}

func (r *logReader) want(t *testing.T, want map[string]string) {
	t.Helper()
	if !maps.Equal(r.values, want) {
		t.Fatalf("the reader has %.80q, want %.80q", r.values, want)
	}
}

func decodeLogRecord(t *testing.T, rec record.Record) (key, value string) {
	t.Helper()
	decode := func(into interface{ ReadFrom([]byte) error }, b []byte) {
		if err := into.ReadFrom(b); err != nil && b != nil {
			t.Fatal(err)
		}
	}
	if rec.Key[1] == groupKeyVersion {
		var k kmsg.GroupMetadataKey
		var v kmsg.GroupMetadataValue
		decode(&k, rec.Key)
		decode(&v, rec.Value)
		return k.Group, fmt.Sprint("generation ", v.Generation, " of ", len(v.Members))
	}
	var k kmsg.OffsetCommitKey
	var v kmsg.OffsetCommitValue
	decode(&k, rec.Key)
	decode(&v, rec.Value)
	return fmt.Sprintf("%s %s/%d", k.Group, k.Topic, k.Partition), fmt.Sprint(v.Offset, v.Metadata)
}

// currentValues is what a reader of the default tenant must end with.
func currentValues(m *Machine) map[string]string {
	values := map[string]string{}
	for id, g := range m.groups {
		values[id] = fmt.Sprint("generation ", g.generation, " of ", len(g.members))
		g.eachOffset(func(tp api.TopicPartition, o offset) {
			values[fmt.Sprintf("%s %s/%d", id, tp.Topic, tp.Partition)] = fmt.Sprint(int64(o.offset), o.metadata)
		})
	}
	return values
}

// TestOffsetsLogFollowsRandomEvents has a slow reader change between two replicas, one of which restarts now and then.
func TestOffsetsLogFollowsRandomEvents(t *testing.T) {
	first := seed.New(t)
	for round := range uint64(6) {
		rng := rand.New(rand.NewPCG(first, round))
		replicas := []*Machine{NewMachine(nil), NewMachine(nil)}
		events, slow, now := &randomEvents{rng: rng, m: replicas[0]}, newLogReader(), time.UnixMilli(0)
		const opening = 200
		for i := range 1500 {
			now = now.Add(time.Duration(rng.IntN(2000)) * time.Millisecond)
			ev := events.next()
			switch {
			case i == opening:
				ev = &openLog{tombstoneBytesMax: 1 << 20}
			case i%97 == 0:
				ev = &PassGaps{[]Gap{{api.PartitionID(rng.IntN(9)), 0, 2000}}}
			}
			cmd := EncodeCommand(Limits{MembersMax: 3, NextPartition: 5, Ordered: true, Withheld: true}, ev)
			for _, m := range replicas {
				m.Apply(cmd, now, raftlog.Index(i+1))
			}
			if i < opening {
				continue
			}
			slow.read(t, replicas[rng.IntN(2)], tenancy.Default, rng.IntN(300))
			if rng.IntN(20) > 0 {
				continue
			}
			if !bytes.Equal(checkpoint(t, replicas[0]), checkpoint(t, replicas[1])) {
				t.Fatal("the checkpoints differ")
			}
			replicas[1] = restored(t, replicas[1])
			fresh := newLogReader().catchUp(t, replicas[1], tenancy.Default)
			fresh.want(t, currentValues(replicas[0]))
			if !maps.Equal(slow.catchUp(t, replicas[0], tenancy.Default).raw, fresh.raw) {
				t.Fatalf("a value has changed without a new record: %q and %q", slow.values, fresh.values)
			}
		}
		if l := replicas[0].logs.open[tenancy.Default]; len(l.entries) > 2*len(l.latest)+staleEntriesMin {
			t.Fatalf("%d entries for %d keys", len(l.entries), len(l.latest))
		}
	}
}

func commitOf(group, topic string, partition int32, o record.Offset) *Commit {
	return &Commit{Group: group, Generation: -1,
		Offsets: []api.OffsetCommit{{TopicPartition: api.TopicPartition{Topic: topic, Partition: partition}, Offset: o}}}
}

func applyAt(m *Machine, at time.Duration, events ...Event) {
	m.Apply(EncodeCommand(Limits{Ordered: true}, events...), time.UnixMilli(at.Milliseconds()), 1)
}

const noMembers = "generation 0 of 0"

func TestOffsetsLogKeepsTenantsApart(t *testing.T) {
	m, acme := NewMachine(nil), tenancy.NewKey("acme")
	applyAt(m, 0, &openLog{}, &openLog{tenant: acme}, commitOf(acme.Qualify("g"), acme.Qualify("t"), 0, 7))
	end := m.logs.open[acme].end
	applyAt(m, 0, commitOf("g", "t", 0, 8), commitOf("g", acme.Qualify("t"), 0, 9))
	newLogReader().catchUp(t, m, acme).want(t, map[string]string{"g": noMembers, "g t/0": "7"})
	newLogReader().catchUp(t, m, tenancy.Default).want(t, map[string]string{"g": noMembers, "g t/0": "8"})
	if m.logs.open[acme].end != end {
		t.Error("the commits of one tenant have moved the end of another")
	}
}

func TestOffsetsLogShowsOnlyCommittedTransactions(t *testing.T) {
	m, r := NewMachine(nil), newLogReader()
	pending := func(producer int64, o record.Offset) *TxnCommit {
		return &TxnCommit{Group: "g", Generation: -1, ProducerID: producer, Number: 1,
			Offsets: commitOf("g", "t", int32(producer), o).Offsets}
	}
	applyAt(m, 0, &openLog{}, pending(1, 10), pending(2, 20))
	r.catchUp(t, m, tenancy.Default).want(t, map[string]string{"g": noMembers})
	applyAt(m, 0, &TxnEnd{ProducerID: 1, Commit: true}, &TxnEnd{ProducerID: 2})
	r.catchUp(t, m, tenancy.Default).want(t, map[string]string{"g": noMembers, "g t/1": "10"})
}

func TestTombstonesAreBounded(t *testing.T) {
	const limit = 10 * logKeyBytes
	m := NewMachine(nil)
	applyAt(m, 0, &openLog{tombstoneBytesMax: limit})
	for i := range 500 {
		name := fmt.Sprint("g", i)
		applyAt(m, 0, commitOf(name, "t", 0, 1), &Delete{Group: name})
	}
	l := m.logs.open[tenancy.Default]
	if used, _ := m.tombstoneMemory(); used > limit || used < limit/2 || len(l.entries) > 2*staleEntriesMin {
		t.Errorf("%d bytes of tombstones, and %d entries", used, len(l.entries))
	}
	records := newLogReader().read(t, m, tenancy.Default, 1<<20)
	if key, _ := decodeLogRecord(t, records[len(records)-1]); key != "g499" {
		t.Errorf("the last tombstone is that of %q, not of the last group", key)
	}
	applyAt(m, tombstoneRetention, commitOf("new", "t", 0, 1))
	if records := newLogReader().read(t, m, tenancy.Default, 1<<20); len(records) != 2 {
		t.Errorf("%d records after the retention of tombstones", len(records))
	}
}

func TestReopenedLogStartsAboveTheOldOne(t *testing.T) {
	m, r := NewMachine(nil), newLogReader()
	applyAt(m, time.Second, &openLog{}, commitOf("g", "t", 0, 1))
	backup := restored(t, m)
	applyAt(m, time.Second, commitOf("g", "t", 0, 2), commitOf("g", "t", 0, 3))
	r.catchUp(t, m, tenancy.Default)

	applyAt(m, time.Second, &closeLog{})
	m = restored(t, m)
	applyAt(m, time.Second, commitOf("g", "t", 0, 4), &openLog{})
	r.catchUp(t, m, tenancy.Default).want(t, map[string]string{"g": noMembers, "g t/0": "4"})

	applyAt(backup, 2*time.Second, &closeLog{all: true}, &openLog{})
	r.catchUp(t, backup, tenancy.Default).want(t, map[string]string{"g": noMembers, "g t/0": "1"})
}

func TestLongMetadataStopsNoReader(t *testing.T) {
	m, commit := NewMachine(nil), commitOf("g", "t", 0, 1)
	commit.Offsets[0].Metadata = strings.Repeat("m", 40_000)
	applyAt(m, 0, commit, &openLog{})
	newLogReader().catchUp(t, m, tenancy.Default).want(t,
		map[string]string{"g": noMembers, "g t/0": "1" + strings.Repeat("m", math.MaxInt16)})
}

func TestCoordinatorServesTheOffsetsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 2, Settings{OffsetsRetention: 100 * tombstoneRetention})
		defer l.stop()
		l.create("t", 0, 1)
		level := feature.OffsetsTopic - 1
		for _, b := range l.brokers {
			b.cfg.Level = func() feature.Level { return level }
		}
		b, r := l.start(0), newLogReader()
		commit := func(o record.Offset) {
			must[any](t)(nil, b.CommitOffsets(ctx, api.MemberRef{Group: "g", Generation: -1},
				commitOf("g", "t", 0, o).Offsets))
		}
		read := func(from record.Offset) error {
			got, _, err := b.ReadOffsetsTopic(ctx, "", from, 1<<20)
			if err == nil {
				r.take(t, got)
			}
			return err
		}
		commit(1)
		wantCode(t, read(0), api.CodeInvalidTopic)
		if checkpoint(t, b.machine)[0] == logsCheckpointVersion {
			t.Fatal("the checkpoint has the new format although nobody has read the topic")
		}
		synctest.Wait()
		level++
		must[any](t)(nil, read(0))
		r.want(t, map[string]string{"g": noMembers, "g t/0": "1"})
		wantCode(t, read(r.next+1), api.CodeOffsetOutOfRange)

		news := make(chan struct{}, 1)
		stop := b.WatchOffsetsTopic("", news)
		commit(2)
		<-news
		b.LeaderStop()
		<-news
		stop()
		wantCode(t, read(r.next), api.CodeNotCoordinator)

		b = l.start(1)
		found, _, err := b.FindInOffsetsTopic(ctx, "",
			api.Position{Kind: api.PositionTimestamp, Timestamp: time.Now().UnixMilli()})
		if found != r.next || err != nil {
			t.Errorf("the second commit is at %d, want %d: %v", found, r.next, err)
		}
		<-time.After(tombstoneRetention + time.Hour)
		if open := b.machine.logTenants(); len(open) > 0 {
			t.Errorf("the logs %q are open although nobody reads them", open)
		}
		must[any](t)(nil, read(r.next))
		r.want(t, map[string]string{"g": noMembers, "g t/0": "2"})
	})
}

func TestOffsetsTopicNeedsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t, 1, Settings{StateBytesMax: 200_000})
		defer l.stop()
		l.brokers[0].cfg.Level = func() feature.Level { return feature.OffsetsTopic }
		b := l.start(0)
		for p := range int32(1000) {
			applyAt(b.machine, 0, commitOf("g", "t", p, 1))
		}
		_, _, err := b.ReadOffsetsTopic(ctx, "", 0, 1)
		wantCode(t, err, api.CodePolicyViolation)
	})
}

func TestReservationsIncludeTheOffsetsLog(t *testing.T) {
	m := NewMachine(nil)
	applyAt(m, 0, &openLog{tombstoneBytesMax: 1000})
	first, second := commitOf("g", "t", 0, 1), commitOf("g", "t", 1, 1)
	if more := newGroupGrowth(first, m.logs.of("g")) - newGroupGrowth(first, nil); more != 2*logKeyBytes {
		t.Errorf("a log adds %d bytes for a new group with one offset", more)
	}
	applyAt(m, 0, first)
	reserved := m.groups["g"].heap() + m.groups["g"].growth(second)
	applyAt(m, 0, second)
	if heap := m.groups["g"].heap(); heap > reserved {
		t.Errorf("the group takes %d bytes, and %d were reserved", heap, reserved)
	}
}

func FuzzOffsetsLogCheckpoint(f *testing.F) {
	m := NewMachine(nil)
	applyAt(m, time.Second, &openLog{tombstoneBytesMax: 1000}, commitOf("g", "t", 0, 1), commitOf("h", "t", 0, 1),
		&Delete{Group: "h"})
	b, _ := m.Checkpoint()
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		m := NewMachine(nil)
		if m.Restore(b) != nil {
			return
		}
		if first := checkpoint(t, m); !bytes.Equal(checkpoint(t, restored(t, m)), first) {
			t.Fatal("a checkpoint changes in a round trip")
		}
		applyAt(m, time.Second, oneOfEach()...)
		for _, l := range m.logs.open {
			must[record.Read](t)(m.readLog(l, 0, 1<<20))
		}
	})
}
