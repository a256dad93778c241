package partition

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/partition/internal/archive"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// sampleSnapshot has some of everything.
func sampleSnapshot() *snapshot {
	s := &snapshot{next: 1000, logStart: 17, clock: 1_700_000_000_000_000_000, lastBatch: 1_600_000_000_000_000_000,
		writing: 12345, digest: 0xFEEDFACE, trimIndex: 9, machine: []byte("machine")}
	s.cleaned = cleaned{upTo: 90, at: 1_500_000_000_000_000_000, removable: 80}
	for i := range int64(20) {
		for seq := range int32(i%7 + 1) {
			s.producers.record(record.Header{ProducerID: i, ProducerEpoch: int16(i % 3), BaseSequence: seq, Count: 1,
				BaseOffset: record.Offset(i), MaxTimestamp: -1}, nil, s.clock+i)
		}
	}
	for i := range int64(5) {
		begins := &openTransaction{Transaction: raftlog.Transaction{First: record.Offset(100 + i), Number: uint64(i),
			CoordinatorEpoch: int32(i) - 1}, since: s.clock + i}
		s.producers.record(record.Header{ProducerID: 2 * i, ProducerEpoch: 7, Count: 1, BaseOffset: begins.First}, begins,
			s.clock+20+i)
	}
	s.producers.end(record.Marker{ProducerID: 2, ProducerEpoch: 8}, s.clock+30) // known, with an epoch, and no batches
	return s
}

func TestSnapshotRoundTrip(t *testing.T) {
	for name, s := range map[string]*snapshot{"full": sampleSnapshot(), "empty": {},
		"empty machine": {machine: []byte{}}} {
		b := s.encode()
		got, err := decodeSnapshot(b)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if !bytes.Equal(got.encode(), b) {
			t.Errorf("%s: encodes differently after decoding", name)
		}
		if !bytes.Equal(got.machine, s.machine) || got.producers.len() != s.producers.len() {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestDecodeSnapshotRefuses(t *testing.T) {
	good := sampleSnapshot().encode()
	for n := range len(good) {
		if _, err := decodeSnapshot(good[:n]); !errors.Is(err, errState) {
			t.Fatalf("cut to %d of %d bytes: %v", n, len(good), err)
		}
	}
	newer := bytes.Clone(good)
	newer[0] = shardStateVersion + 1
	beyond := (&snapshot{next: 1, logStart: 2}).encode()
	for name, b := range map[string][]byte{"newer": newer, "too long": append(bytes.Clone(good), 0),
		"log start beyond the end": beyond} {
		if _, err := decodeSnapshot(b); !errors.Is(err, errState) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestProducerTableIsBounded(t *testing.T) {
	var tab producerTable
	for i := range int64(maxProducers + 100) {
		tab.record(record.Header{ProducerID: i, Count: 1}, nil, i)
	}
	if tab.len() != maxProducers || tab.get(99) != nil || tab.get(100) == nil {
		t.Errorf("%d producers are known; 99: %v, 100: %v", tab.len(), tab.get(99), tab.get(100))
	}
	tab.record(record.Header{ProducerID: 100, BaseSequence: 1, Count: 1}, nil, 1<<40)
	tab.record(record.Header{ProducerID: -1 << 40, Count: 1}, nil, 1<<40)
	if tab.get(100) == nil || tab.get(101) != nil {
		t.Error("the one unheard of for longest should have gone, and not the one that wrote again")
	}
}

var firstObject = archive.Entry{Term: 3, Nonce: 1, Newest: 7, ObjectInfo: raftlog.ObjectInfo{
	FirstIndex: 1, LastIndex: 5, PrevTerm: 1, LastTerm: 2, NextOffset: 10, MaxTimestamp: 6, FirstAborted: -1,
	SegmentBytes: 100, Size: 400,
}}

func FuzzDecodeSnapshot(f *testing.F) {
	f.Add(sampleSnapshot().encode())
	f.Add((&snapshot{}).encode())
	s := &snapshot{next: 20}
	archived := archiveCommand{firstObject}.apply(s, firstObject.Term)
	if !archived {
		f.Fatal("the object is not archived")
	}
	f.Add(s.encode())
	s.mirror = mirrorState{role: Role{ModeMirror, 1}, offset: 10, flags: mirrorHasRecords, stopped: "reason"}
	f.Add(s.encode())
	s.shardEpoch = 3
	f.Add(s.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := decodeSnapshot(b)
		if err != nil {
			return
		}
		again, err := decodeSnapshot(s.encode())
		if err != nil || !bytes.Equal(again.encode(), s.encode()) {
			t.Fatalf("does not survive a round trip: %v", err)
		}
	})
}

func FuzzDecodeCommand(f *testing.F) {
	for _, c := range []command{
		trimCommand{logStart: 1, index: 2}, cleanCommand{upTo: 300}, rewindCommand{}, forgetProducersCommand{},
		expireProducersCommand{ids: []int64{7, 300}}, importedProducer(FirstPortableProducerID),
		archiveCommand{firstObject}, evictCommand{to: 10}, forgetCommand{to: firstObject.End()},
		roleCommand{role: Role{ModeMirror, 1}, term: 2}, mirrorStatusCommand{epoch: 1, stopped: "reason"},
		shardEpochCommand{epoch: 3, term: 2},
	} {
		if _, err := decodeCommand(c.encode()); err != nil {
			f.Fatal(err)
		}
		f.Add(c.encode())
	}
	f.Add([]byte{0xF1, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := decodeCommand(b)
		if err != nil {
			return
		}
		if trim, ok := c.(trimCommand); ok && trim.logStart < 0 {
			t.Fatalf("negative log start %d", trim.logStart)
		}
		if again, err := decodeCommand(c.encode()); err != nil || !reflect.DeepEqual(again, c) {
			t.Fatalf("%+v comes back as %+v, %v", c, again, err)
		}
	})
}

func TestDecodeCommandRefuses(t *testing.T) {
	good := trimCommand{logStart: 300, index: raftlog.Index(1 << 40)}.encode()
	for _, b := range [][]byte{nil, {0xF1}, {0xF2, 1, 0, 0}, {0xF1, 3, 0, 0}, {0xF1, 2, 0, 0}, good[:len(good)-1],
		append(bytes.Clone(good), 0)} {
		if _, err := decodeCommand(b); !errors.Is(err, errCommand) {
			t.Errorf("%x: %v", b, err)
		}
	}
}
