package stream

import (
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/record"
)

// fixture is a cursor on one partition, which has one batch.
type fixture struct {
	*testing.T
	*cursor
	read api.FetchResult
}

func newFixture(t *testing.T, sizes ...int) *fixture {
	builder := record.NewBuilder(record.BuilderOptions{})
	for _, size := range sizes {
		if err := builder.Append(record.Record{Value: make([]byte, size)}); err != nil {
			t.Fatal(err)
		}
	}
	batch, err := builder.Take()
	if err != nil {
		t.Fatal(err)
	}
	c := &cursor{service: New(Config{}), queue: &mq.Queue{}, positions: []position{{}}}
	return &fixture{t, c, api.FetchResult{Read: record.Read{Batches: [][]byte{batch}, Next: record.Offset(len(sizes))}}}
}

// expect decodes what it can, and takes up to count messages.
func (f *fixture) expect(count int, want ...int64) {
	f.Helper()
	d := decoder{cursor: f.cursor, room: aheadBytes, count: aheadBytes}
	d.decode(&f.read, f.positionOf(0))
	list, _ := f.take(count, windowBytes)
	var got []int64
	for _, d := range list {
		got = append(got, d.Token.Offset)
	}
	if !slices.Equal(got, want) {
		f.Fatalf("offsets %v, want %v", got, want)
	}
}

func TestOnlyUnseenMessagesAreRepeated(t *testing.T) {
	f := newFixture(t, 1, 1, 1, 1, 1, 1)
	f.expect(4, 0, 1, 2, 3)
	f.repeat([]mq.Token{{Offset: 3}, {Offset: 1}})
	f.expect(1, 1)
	f.discard()
	f.expect(9, 3, 4, 5)
	if used := f.service.memory.used.Load(); used != 0 {
		t.Errorf("%d bytes stay charged", used)
	}
}

func TestLargeMessagesWaitForMemory(t *testing.T) {
	f := newFixture(t, 1, tightBytes+1, 1)
	m := f.service.memory
	m.used.Add(m.limit)
	f.expect(9, 0)
	m.used.Add(-m.limit)
	f.expect(9, 1, 2)
}
