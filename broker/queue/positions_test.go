package queue

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sort"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/base/positions"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// meteredLog counts the bytes that are read. Each batch is a segment of its own.
type meteredLog struct {
	*fakePartition
	read  atomic.Int64
	shift atomic.Int64 // of all positions, as after a compaction
}

func (l *meteredLog) Read(ctx context.Context, req partition.ReadRequest) (partition.ReadResult, error) {
	res, err := l.fakePartition.Read(ctx, req)
	l.read.Add(int64(res.Bytes))
	return res, err
}

func (l *meteredLog) Command(i raftlog.Index) ([]byte, error) {
	cmd, err := l.fakePartition.Command(i)
	l.read.Add(int64(len(cmd)))
	return cmd, err
}

func (l *meteredLog) batchOf(offset record.Offset) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.batches[sort.Search(len(l.batches), func(i int) bool {
		h, _ := record.ParseHeader(l.batches[i])
		return h.Next() > offset
	})]
}

func (l *meteredLog) ScanAround(offset record.Offset, visit func([]byte, int64)) bool {
	batch := l.batchOf(offset)
	l.read.Add(int64(len(batch)))
	visit(batch, l.shift.Load())
	return true
}

func (l *meteredLog) ReadPosition(offset record.Offset, position int64, b []byte) bool {
	l.read.Add(int64(len(b)))
	position -= l.shift.Load()
	return position >= 0 && copy(b, l.batchOf(offset)[position:]) == len(b)
}

func delayedValue(offset record.Offset) string { return fmt.Sprint(offset, strings.Repeat(".", 200)) }

// sendDelayed stores batches of 200 messages with random delays of one to two minutes, and returns their bytes.
func (l *meteredLog) sendDelayed(batches int) (bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	random, now := rand.New(rand.NewPCG(9, 0)), time.Now()
	for range batches {
		b := record.NewBuilder(record.BuilderOptions{BaseOffset: l.end})
		for range 200 {
			due := now.Add(time.Minute + time.Duration(random.Int64N(int64(time.Minute))))
			r := record.Record{Timestamp: now.UnixMilli() - int64(l.end), Value: []byte(delayedValue(l.end)),
				Headers: []record.HeaderField{record.Due(due)}}
			if err := b.Append(r); err != nil {
				l.t.Fatal(err)
			}
			l.end++
		}
		batch, err := b.Take()
		if err != nil {
			l.t.Fatal(err)
		}
		l.batches, bytes = append(l.batches, batch), bytes+int64(len(batch))
	}
	return bytes
}

// consumeDue accepts the messages that are due.
func (l *meteredLog) consumeDue(check func(*record.Record)) {
	got, err := l.service.Take(l.t.Context(), TakeRequest{Max: 1000, MaxBytes: 1 << 20})
	list := make([]Settlement, len(got))
	for i := range got {
		check(&got[i].Record)
		list[i].Item = Item{Offset: got[i].Offset, Turn: got[i].Turn, Verb: Accept}
	}
	if err == nil {
		_, err = l.service.Settle(l.t.Context(), "", list)
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

func TestRandomDelaysReadAtMostThreeTimesTheirBytes(t *testing.T) {
	for _, name := range []string{"consumer", "scheduler", "compacted"} {
		synctest.Test(t, func(t *testing.T) {
			const batches = 25
			p := newFake(t, Settings{Queue: true, Lock: time.Minute, OpenMax: 2000})
			defer func() { p.service.LeaderStop() }()
			log, began := &meteredLog{fakePartition: p}, time.Now().UnixMilli()
			var seen atomic.Int64
			check := func(r *record.Record) {
				seen.Add(1)
				if string(r.Value) != delayedValue(r.Offset) || r.Timestamp != began-int64(r.Offset) {
					t.Errorf("%s: offset %d has time %d and value %.10q", name, r.Offset, r.Timestamp, r.Value)
				}
			}
			forward := func(_ context.Context, dead []Dead) []error {
				for i := range dead {
					check(&dead[i].Record)
				}
				return make([]error, len(dead))
			}
			stored := log.sendDelayed(batches)
			if name == "scheduler" {
				p.policy.Store(&Policy{TTL: -1, EarlierTTL: -1, MaxLength: -1, MaxBytes: -1, Redeliveries: -1,
					Scheduler: true, DeadLetter: forward})
			}
			p.configure = func(cfg *Config) { cfg.Records = func() Records { return log } }
			p.fail()
			p.service.TopicsChanged()
			time.Sleep(50 * time.Second)
			log.read.Store(0)
			for second := range 75 {
				time.Sleep(time.Second)
				if name == "compacted" && second == 40 {
					log.shift.Store(1)
				}
				log.consumeDue(check)
			}
			most := 3 * stored
			if name == "compacted" { // the first read that fails in a batch takes all of it, and so does the next scan
				most += 2 * stored
			}
			if read := log.read.Load(); seen.Load() != int64(p.end) || read > most {
				t.Errorf("%s: %d of %d messages, and %d bytes were read for %d", name, seen.Load(), p.end, read, stored)
			}
			if left := p.machine.leader.Load().positions.Bytes(); left != 0 {
				t.Errorf("%s: positions keep %d bytes", name, left)
			}
		})
	}
}

func TestPositionsTakeOnlySpareMemory(t *testing.T) {
	const limit = 1 << 20
	memory := NewMemoryPool(limit, hclog.NewNullLogger())
	ps, other := newDelayedPositions(memory.Open("jobs")), memory.Open("other")
	pooltest.CheckCharge(t, func() (keep any, charged int64) {
		for o := range record.Offset(10_000) {
			ps.Add(&positions.Extent{From: 2 * o, To: 2*o + 2, Note: new(dueLater)})
		}
		return ps, ps.Bytes()
	})
	if used, _ := memory.Usage(); used != ps.Bytes() || used < limit/4 || used > limit/2 {
		t.Errorf("%d bytes are charged for %d", used, ps.Bytes())
	}
	other.Add(limit / 2)
	ps.Shed()
	if ps.Bytes() != 0 {
		t.Errorf("%d bytes remain in a pool that is half full", ps.Bytes())
	}
}
