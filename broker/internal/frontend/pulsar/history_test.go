package pulsar

import (
	"context"
	"fmt"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/proto/record"
)

type savedState struct {
	pulsar.Leader
	state []byte
}

func (s *savedState) ProducerState() []byte { return s.state }

func (s *savedState) SaveProducerState(_ context.Context, state []byte) error {
	s.state = state
	return nil
}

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
