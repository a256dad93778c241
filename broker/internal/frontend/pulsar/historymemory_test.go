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
