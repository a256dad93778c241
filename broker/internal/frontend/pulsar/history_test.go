package pulsar

import (
	"context"
	"fmt"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

type savedState struct {
	pulsar.Leader
	state []byte
}

func (s *savedState) ProducerState() []byte { return s.state }

func (*savedState) AdmitProducer(int) error { return nil }

func (s *savedState) SaveProducerState(_ context.Context, state []byte) error {
	s.state = state
	return nil
}

func (*savedState) Ledger() pulsar.Ledger { return pulsar.LedgerOf(1) }

func (s *savedState) load(t *testing.T) *history {
	h, err := loadHistory(s, nil, api.TopicPartition{}, 1)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// Later releases must read this snapshot.
func TestSnapshotFormat(t *testing.T) {
	h := (&savedState{state: []byte("\x08\x02\x10\x09\x1a\x0d\x0a\x01p\x10\x04\x18\x08\x20\x01\x28\x05\x30\x07")}).load(t)
	want := progress{Name: "p", Sequence: 4, Offset: 8, Chunks: 1, ChunkSequence: 5, ChunkTime: 7}
	if h.epoch.Load() != 2 || h.next != 9 || h.of("p") != want {
		t.Errorf("epoch %d, next %d, %+v", h.epoch.Load(), h.next, h.producers)
	}
	if restored := (&savedState{state: []byte("\x08\x02\x10\x09\x20\x07")}).load(t); restored.writtenAs != 7 {
		t.Errorf("the entries carry the ID %d", restored.writtenAs)
	}
}

func TestSnapshotForgetsTheOldest(t *testing.T) {
	s, name := new(savedState), func(i int) string { return fmt.Sprintf("%0*d", nameMax, i) }
	h := s.load(t)
	for i := range 5000 {
		h.producers[name(i)] = progress{Name: name(i), Sequence: 7, Offset: record.Offset(i)}
	}
	if err := h.save(t.Context()); err != nil {
		t.Fatal(err)
	}
	if h = s.load(t); len(s.state) > historyBytes || h.of(name(0)).Sequence != -1 || h.of(name(4999)).Sequence != 7 {
		t.Errorf("%d producers in %d bytes", len(h.producers), len(s.state))
	}
}

// entryLog has a batch of one entry at each offset.
type entryLog struct {
	api.Log
	batches [][]byte
}

// add appends an entry of the producer "p" that the partition with an ID has written.
func (l *entryLog) add(t *testing.T, id api.PartitionID, sequence int64) {
	b := record.NewBuilder(record.BuilderOptions{BaseOffset: record.Offset(len(l.batches)), ProducerID: 1})
	err := b.Append(record.Record{Headers: []record.HeaderField{
		{Key: pulsar.HeaderPrefix + "metadata", Value: wire.Marshal(nil, &wire.Metadata{Producer: "p", Sequence: sequence})},
		{Key: deduplicatedHeader, Value: tagOf(id)}, pulsar.Writer(1, 0)}})
	if err != nil {
		t.Fatal(err)
	}
	batch, err := b.Take()
	if err != nil {
		t.Fatal(err)
	}
	l.batches = append(l.batches, batch)
}

func (l *entryLog) ListOffset(context.Context, api.TopicPartition, api.Position) (api.ListedOffset, error) {
	return api.ListedOffset{Offset: record.Offset(len(l.batches))}, nil
}

func (l *entryLog) Fetch(_ context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	var read api.FetchResult
	read.Batches, read.Next = l.batches[req.Partitions[0].Offset:], record.Offset(len(l.batches))
	return []api.FetchResult{read}, nil
}

func TestRestoredPartitionCountsEntriesBehindItsSnapshot(t *testing.T) {
	const original, restored, foreign = 1, 2, 3
	s, log := new(savedState), new(entryLog)
	lead := func(id api.PartitionID) *history {
		h, err := loadHistory(s, log, api.TopicPartition{}, id)
		if err != nil {
			t.Fatal(err)
		}
		h.following = true // so that attach starts no goroutine
		return h
	}
	want := func(h *history, sequence int64) {
		t.Helper()
		if p, err := h.attach(t.Context(), nil, "p"); err != nil || p.Sequence != sequence {
			t.Fatalf("got sequence ID %d, %v; want %d", p.Sequence, err, sequence)
		}
	}
	want(lead(original), -1)
	log.add(t, original, 41)
	log.add(t, foreign, 99)

	// An exclusive producer saves a snapshot before anything was read.
	if err := lead(restored).saveEpoch(t.Context()); err != nil {
		t.Fatal(err)
	}
	want(lead(restored), 41)
	log.add(t, restored, 42)
	log.add(t, original, 99) // a copy from the original topic
	want(lead(restored), 42)
}
