package commit

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert/converttest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit/edittest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
)

// This test has the faults of TestSimulation, and an engine that rewrites files and deletes rows. After each step, the
// table must have exactly the latest records below its own positions. Depending on the seed, all, half or none of the
// keys have a schema and many spellings.
func TestUpsertSimulation(t *testing.T) {
	for seed := range max(*seeds, 3) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			inUpsertWorld(t, 2, func(w *world) {
				s := &simulation{world: w, random: rand.New(rand.NewPCG(seed, 1)),
					faults: rand.New(rand.NewPCG(seed, 2)), open: map[transaction][]converttest.Row{}}
				(&upsertModel{simulation: s, other: newEngine(w, seed), erased: map[string]bool{},
					spelledKeys: []int{modelKeys, modelKeys / 2, 0}[seed%3], usual: map[string]string{}}).run()
			})
		})
	}
}

// upsertModel has the changes of world.put as the values of its rows. No two values are equal.
type upsertModel struct {
	*simulation
	other  *engine
	values int
	// erased has the rows that the engine has deleted.
	erased map[string]bool
	// The keys with numbers below spelledKeys have a schema. usual maps their spellings to the first.
	spelledKeys int
	usual       map[string]string
}

const modelKeys = 15

func (s *upsertModel) run() {
	s.cfg.OrphanAge, s.cfg.MaintainEvery = 4*time.Minute, 20*time.Second
	s.src.Columns = true
	s.src.Settings.CommitEvery = 3 * time.Second
	s.src.Settings.Maintenance, s.src.Settings.SnapshotRetention = true, 20*time.Second
	s.onCatalog, s.onConvert = s.unreliableCatalog, s.unreliableBroker
	s.store.SetFaults(objectstore.Faults{Unavailable: 0.002, LoseResponse: 0.002})
	s.kills = [2]func(){s.start(), s.start()}
	compared := int64(0)
	for range 100 {
		s.produce()
		s.disturb()
		s.interfere()
		s.pass(time.Duration(s.random.IntN(4000)) * time.Millisecond)
		if s.other.load() && s.other.m.LastSequenceNumber > compared {
			s.compare()
			compared = s.other.m.LastSequenceNumber
		}
	}

	s.outage(-1)
	s.store.SetFaults(objectstore.Faults{})
	s.set(func() { s.onCatalog, s.onConvert = nil, nil })
	for _, t := range slices.Collect(maps.Keys(s.open)) {
		s.end(t, true)
	}
	s.pass(2 * s.cfg.OrphanAge)
	s.other.m, s.other.files = s.table()
	p := s.compare()
	for i, next := range p.next(len(s.logs)) {
		if end := s.logs[i].Bounds().HighWatermark; next != end {
			s.Errorf("partition %d is at %d of %d: %+v", i, next, end, s.published())
		}
	}
	if p.Upsert.Conflict != nil || p.Upsert.Compacted || p.Upsert.Deleted == 0 || p.Missed != 0 {
		s.Errorf("the progress is %s", p.encode())
	}
	if doubt := p.Upsert.keyDoubt(); (doubt != "") != (s.spelledKeys == modelKeys/2) {
		s.Errorf("with %d spelled keys, the doubt is %q", s.spelledKeys, doubt)
	}
}

func (s *upsertModel) drawKey(partition int32) string {
	// Half of the keys differ only beyond the length of a bound.
	padding, n := strings.Repeat("k", 20*s.random.IntN(2)), s.random.IntN(modelKeys)
	if n >= s.spelledKeys {
		return fmt.Sprintf("%s%d.%d", padding, n, partition)
	}
	name := fmt.Sprint(padding, partition)
	key := spelled(name, n, s.random.IntN(spellings))
	s.usual[key] = spelled(name, n, 0)
	return key
}

func (s *upsertModel) produce() {
	t := transaction{s.random.Int32N(int32(len(s.logs))), s.random.Int64N(3)}
	var changes []string
	for range 1 + s.random.IntN(8) {
		s.values++
		key := s.drawKey(t.partition)
		switch s.random.IntN(20) {
		case 0, 1, 2, 3:
			changes = append(changes, key)
		case 4:
			changes = append(changes, fmt.Sprintf("%s junk%d", key, s.values))
		case 5:
			changes = append(changes, fmt.Sprintf("- junk%d", s.values))
		default:
			changes = append(changes, fmt.Sprintf("%s v=%d", key, s.values))
		}
	}
	first := s.putAt(int(t.partition), t.producer, firstDay.AddDate(0, 0, s.random.IntN(2)), changes...)
	for i, change := range changes {
		s.open[t] = append(s.open[t], converttest.Row{Partition: t.partition, Offset: int64(first) + int64(i),
			Value: strings.Replace(change, "junk", "!junk", 1)})
	}
	if t.producer == 0 || s.random.IntN(3) > 0 {
		s.end(t, t.producer == 0 || s.random.IntN(3) > 0)
	}
}

func (s *upsertModel) interfere() {
	switch s.random.IntN(25) {
	case 0, 1:
		s.other.commit(s.other.rewriteData)
	case 2, 3:
		var victim string
		committed := s.other.commit(func(rows []edittest.Row) {
			victim = changeOf(rows[0])
			s.other.keepOnly(rows[0].File, rows[1:])
		})
		s.erased[victim] = committed
	case 4:
		by := []string{"none", "bucket(2, v)", "day(flotilla.timestamp)"}[s.random.IntN(3)]
		fields := settings.Of(map[string]string{settings.PartitionByKey: by}).PartitionBy
		s.set(func() { s.src.Settings.PartitionBy = fields })
	}
}

// compare checks the version that the engine has loaded last.
func (s *upsertModel) compare() progress {
	p, err := parseProgress(s.other.m.Properties[ProgressProperty])
	s.check(err)
	slices.SortFunc(s.committed, func(a, b converttest.Row) int { return cmp.Compare(a.Offset, b.Offset) })
	latest, next := map[string]string{}, p.next(len(s.logs))
	for _, r := range s.committed {
		key, _, hasValue := strings.Cut(r.Value, " ")
		key = cmp.Or(s.usual[key], key)
		if key == "-" {
			key = r.Value
		}
		switch {
		case r.Offset >= int64(next[r.Partition]):
		case hasValue && !s.erased[r.Value]:
			latest[key] = r.Value
		default:
			delete(latest, key)
		}
	}
	s.expectLatestIn(s.other.m, s.other.files, slices.Collect(maps.Values(latest)))
	return p
}
