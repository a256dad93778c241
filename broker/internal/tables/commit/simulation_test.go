package commit

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert/converttest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
	"github.com/flotilla-log/flotilla/proto/record"
)

var seeds = flag.Uint64("seeds", 2, "the number of simulations")

// The seed fixes the workload. Which request meets which fault also depends on the order of goroutines.
func TestSimulation(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				s := &simulation{world: w, random: rand.New(rand.NewPCG(seed, 1)),
					faults: rand.New(rand.NewPCG(seed, 2)), open: map[transaction][]converttest.Row{}}
				s.run()
			})
		})
	}
}

type transaction struct {
	partition int32
	producer  int64
}

type simulation struct {
	*world
	random *rand.Rand
	kills  [2]func()
	// open has the rows of open transactions, and committed those that the table must have.
	open      map[transaction][]converttest.Row
	committed []converttest.Row
	columns   int

	faultsMu    sync.Mutex
	faults      *rand.Rand
	catalogDown bool
}

func (s *simulation) run() {
	s.cfg.OrphanAge, s.cfg.MaintainEvery = 4*time.Minute, 20*time.Second
	s.src.Settings.CommitEvery = 3 * time.Second
	s.src.Settings.Maintenance, s.src.Settings.SnapshotRetention = true, 20*time.Second
	s.onCatalog, s.onConvert = s.unreliableCatalog, s.unreliableBroker
	s.store.SetFaults(objectstore.Faults{Unavailable: 0.005, LoseResponse: 0.005})
	s.kills = [2]func(){s.start(), s.start()}
	for range 100 {
		s.produce()
		s.disturb()
		s.pass(time.Duration(s.random.IntN(4000)) * time.Millisecond)
	}

	s.outage(-1)
	s.store.SetFaults(objectstore.Faults{})
	s.set(func() { s.onCatalog, s.onConvert = nil, nil })
	for _, t := range slices.Collect(maps.Keys(s.open)) {
		s.end(t, true)
	}
	s.pass(2 * s.cfg.OrphanAge)
	slices.SortFunc(s.committed, func(a, b converttest.Row) int {
		return int(a.Partition-b.Partition)<<20 + int(a.Offset-b.Offset)
	})
	s.expectRows(converttest.Strings(s.committed)...)
	// The last word may have been that of the committer that has lost a race.
	s.kills[0]()
	s.kills[1]()
	s.start()
	var ends []record.Offset
	for _, log := range s.logs {
		ends = append(ends, log.Bounds().HighWatermark)
	}
	s.expectHealthy(ends...)
	if p := s.published(); p.Rows != int64(len(s.committed)) || p.Missed != 0 {
		s.Errorf("the progress is %+v, and the table has %d rows", p, len(s.committed))
	}
}

func (s *simulation) produce() {
	t := transaction{s.random.Int32N(int32(len(s.logs))), s.random.Int64N(3)}
	var values [][]byte
	for range 1 + s.random.IntN(4) {
		switch n := s.random.IntN(40); n {
		case 0:
			values = append(values, nil)
		case 1:
			values = append(values, []byte("junk"))
		case 2:
			s.columns++
			fallthrough
		default:
			values = append(values, fmt.Appendf(nil, "c%d=%d", s.columns-s.random.IntN(min(s.columns+1, 3)), n))
		}
	}
	first := s.logs[t.partition].Append(converttest.Batch(t.producer, record.Compression(s.random.IntN(3)), values...))
	for i, value := range values {
		row := converttest.Row{Partition: t.partition, Offset: int64(first) + int64(i), Value: string(value)}
		row.Value = strings.Replace(row.Value, "junk", "!junk", 1)
		s.open[t] = append(s.open[t], row)
	}
	if t.producer == 0 || s.random.IntN(3) > 0 {
		s.end(t, t.producer == 0 || s.random.IntN(3) > 0)
	}
}

func (s *simulation) end(t transaction, commit bool) {
	if t.producer > 0 {
		s.logs[t.partition].End(t.producer, commit)
	}
	if commit {
		s.committed = append(s.committed, s.open[t]...)
	}
	delete(s.open, t)
}

// disturb changes the cluster. Retention and compaction go as far as the published offsets let them.
func (s *simulation) disturb() {
	partition, choice, other := s.random.IntN(len(s.logs)), s.random.IntN(30), s.random.IntN(12)
	log, next := s.logs[partition], record.Offset(0)
	if published := s.published().Next; partition < len(published) {
		next = published[partition]
	}
	switch choice {
	case 0, 1, 2:
		s.kills[other%2]()
		s.kills[other%2] = s.start()
	case 3, 4:
		log.Elect()
		s.set(func() { s.src.Leaders[partition] = int32(other % 3) })
	case 5, 6:
		log.Trim(next)
	case 7, 8:
		log.Compact(func(o record.Offset) bool { return o < next && int(o)%2 == other%2 })
	case 9:
		if len(s.logs) < 4 {
			s.grow()
		}
	case 10, 11, 12, 13:
		s.outage(other)
	case 14:
		s.foreignCommit()
	}
}

// outage makes one part fail, and the others work.
func (s *simulation) outage(part int) {
	s.store.SetDown(part == 0)
	s.schemas.Down.Store(part == 1)
	s.set(func() { s.waiting, s.publishFails = part == 2, part == 3 })
	s.logs[0].Fail(map[bool]error{true: errInjected}[part == 4])
	s.faultsMu.Lock()
	defer s.faultsMu.Unlock()
	s.catalogDown = part == 5
}

// foreignCommit adds a snapshot as another program does, unless a fault prevents that.
func (s *simulation) foreignCommit() {
	table, err := s.house.Catalog.Load(s.Context())
	if err != nil {
		return
	}
	files, err := s.house.Open(table.Metadata.Location)
	s.check(err)
	if snapshot, err := snapshots.Append(s.Context(), files, table.Metadata, nil, time.Now()); err == nil {
		_, _ = s.house.Catalog.Commit(s.Context(),
			format.Commit{Requirements: format.Unchanged(table.Metadata), Updates: format.AddSnapshot(snapshot)})
	}
}

// draw returns the fate of a request, from 0 to 11, and its latency.
func (s *simulation) draw() (fate int, latency time.Duration, catalogDown bool) {
	s.faultsMu.Lock()
	defer s.faultsMu.Unlock()
	return s.faults.IntN(12), time.Duration(s.faults.IntN(600)) * time.Millisecond, s.catalogDown
}

func (s *simulation) wait(d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.Context().Done():
	}
}

func (s *simulation) unreliableCatalog(commit *format.Commit, call tableCall) (*format.Table, error) {
	fate, latency, down := s.draw()
	s.wait(latency)
	switch {
	case down:
		return nil, errInjected
	case commit == nil:
	case fate == 0:
		_, _ = call()
		return nil, errInjected
	case fate == 1:
		_, _ = call()
	case fate < 4:
		s.running.Go(func() {
			s.wait(10 * latency)
			_, _ = call()
		})
		return nil, errInjected
	}
	defer s.wait(latency)
	return call()
}

func (s *simulation) unreliableBroker(_ int32, call resultCall) (*convert.Result, error) {
	fate, latency, _ := s.draw()
	result, err := call()
	if fate == 1 { // The answer comes in a later round.
		latency *= 20
	}
	s.wait(latency)
	if fate == 0 {
		return nil, errInjected
	}
	return result, err
}
