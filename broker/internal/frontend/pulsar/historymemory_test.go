package pulsar

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/cursor"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestWorstHistory(t *testing.T) {
	pooltest.CheckCharge(t, func() (any, int64) {
		saved := &savedState{}
		h := saved.load(t)
		for i := range 14_500 { // just past a doubling of the map
			name := strconv.FormatInt(int64(i), 36)
			h.producers[name] = progress{Name: name}
		}
		if err := h.save(t.Context()); err != nil {
			t.Fatal(err)
		}
		h.forgetAbsent(t.Context(), nil)
		var charged int64
		m := cursor.NewMachine()
		m.OnGrowth(func(bytes int64) { charged += bytes })
		m.Apply(cursor.Encode(cursor.Event{Kind: cursor.SetProducers, Cursor: cursor.Cursor{Data: saved.state}}),
			time.Time{}, 1)
		return []any{h, m}, charged
	})
}

var errNoRoom = errors.New("no room")

// fullState has no memory for another producer, and an empty log.
type fullState struct {
	savedState
	emptyLog
}

type emptyLog struct{ api.Log }

func (emptyLog) ListOffset(context.Context, api.TopicPartition, api.Position) (api.ListedOffset, error) {
	return api.ListedOffset{}, nil
}

func (*fullState) AdmitProducer(int) error { return errNoRoom }

func TestFullHistoryRefusesOnlyNewProducers(t *testing.T) {
	full := &fullState{}
	h, err := loadHistory(full, full.emptyLog, api.TopicPartition{}, 1)
	if err != nil {
		t.Fatal(err)
	}
	h.producers["old"], h.following = progress{Name: "old", Sequence: 7}, true
	if _, err := h.attach(t.Context(), nil, "new"); !errors.Is(err, errNoRoom) {
		t.Errorf("a new producer: %v", err)
	}
	if p, err := h.attach(t.Context(), nil, "old"); err != nil || p.Sequence != 7 {
		t.Errorf("a known producer: %+v, %v", p, err)
	}
}

// shortState has memory for 5 producers, of which silentMax may be silent.
type shortState struct {
	savedState
	silentMax int
}

func (s *shortState) SilentProducersMax() int { return s.silentMax }

func (*shortState) AdmitProducer(names int) error {
	if names >= 5 {
		return errNoRoom
	}
	return nil
}

func TestSilentProducersMakeRoom(t *testing.T) {
	const names = 10
	s, log := &shortState{silentMax: 2}, new(entryLog)
	h := s.load(t)
	for i := range names {
		log.add(t, 2, 0) // an entry that the history ignores
		h.producers[strconv.Itoa(i)] = progress{Name: strconv.Itoa(i), Sequence: 7, Offset: record.Offset(i)}
	}
	h.producers["p"], h.next = progress{Name: "p", Sequence: 1}, names
	if err := h.save(t.Context()); err != nil {
		t.Fatal(err)
	}
	h, err := loadHistory(s, log, api.TopicPartition{}, 1)
	if err != nil {
		t.Fatal(err)
	}
	h.following, h.users = true, 1 // so that attach starts no goroutine
	expire := func(rounds, want int) {
		t.Helper()
		for range rounds {
			h.expire(t.Context())
		}
		if got := len(s.load(t).producers); got != want {
			t.Fatalf("the snapshot has %d producers, want %d", got, want)
		}
	}
	expire(silentRounds, names+1)
	s.silentMax = 100
	expire(silentRounds, names+1)
	if _, err := h.attach(t.Context(), nil, "new"); !errors.Is(err, errNoRoom) {
		t.Fatalf("a new producer: %v", err)
	}

	log.add(t, 1, 8) // the oldest producer writes again, and the history has not read that yet
	s.silentMax = 2
	expire(1, 3)
	if saved := s.load(t); saved.of("p").Sequence != 8 || saved.of("9").Sequence != 7 || saved.of("8").Sequence != 7 {
		t.Errorf("the snapshot has %+v", saved.producers)
	}
	if _, err := h.attach(t.Context(), nil, "new"); err != nil {
		t.Errorf("a new producer: %v", err)
	}
}
