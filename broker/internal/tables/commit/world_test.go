package commit

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert/converttest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
	"github.com/flotilla-log/flotilla/proto/record"
)

const interval = 10 * time.Second

var errInjected = errors.New("injected failure")

// world is a cluster with one topic, its store and its catalog, in a synctest bubble. Broker n leads partition n at
// first.
type world struct {
	*testing.T
	house   *tablestest.Warehouse
	store   *objectstore.Memory
	schemas converttest.Schemas
	cfg     Config
	running sync.WaitGroup

	mu sync.Mutex
	knobs
	counts
	progress Progress
}

// knobs are what a test changes, with world.set.
type knobs struct {
	src  Source
	logs []*converttest.Log
	// waiting makes Source fail, and publishFails does that for Publish.
	waiting, publishFails bool
	// onConvert and onCatalog take the place of a request, which they may make with call.
	onConvert func(broker int32, call func() (*convert.Result, error)) (*convert.Result, error)
	onCatalog func(c *format.Commit, call func() (*format.Table, error)) (*format.Table, error)
}

type counts struct{ sources, publishes, conversions, catalogRequests int }

func inWorld(t *testing.T, partitions int, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, house: tablestest.NewWarehouse(t)}
		w.store = w.house.Store.(*objectstore.Memory)
		w.src = Source{ClusterID: "one", Topic: "t", TopicID: [16]byte{1}, Settings: settings.Of(nil)}
		w.src.Settings.Mode, w.src.Settings.CommitEvery, w.src.Settings.Maintenance = settings.Schema, interval, false
		for range partitions {
			w.grow()
		}
		w.cfg = Config{Cluster: w, Catalog: catalog{w.house.Catalog, w}, Open: w.house.Open,
			Budget: convert.NewBudget(1000, 64<<30), Schemas: func(*convert.Request) convert.Schemas { return &w.schemas }}
		t.Cleanup(w.running.Wait)
		test(w)
	})
}

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *world) grow() {
	w.set(func() {
		w.src.Leaders = append(w.src.Leaders, int32(len(w.logs)))
		w.logs = append(w.logs, &converttest.Log{})
	})
}

// start runs a committer until kill or the end of the test.
func (w *world) start() (kill func()) {
	ctx, kill := context.WithCancel(w.Context())
	w.running.Go(func() { Run(ctx, w.cfg) })
	synctest.Wait()
	return kill
}

// pass lets the bubble's time pass.
func (w *world) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (w *world) published() (p Progress) {
	w.set(func() { p = w.progress })
	return p
}

func (w *world) counted() (c counts) {
	w.set(func() { c = w.counts })
	return c
}

func (w *world) resume() { w.set(func() { w.progress.Stopped = "" }) }

func (w *world) Source(context.Context) (Source, error) {
	w.set(func() { w.sources++ })
	return w.LocalSource()
}

func (w *world) LocalSource() (Source, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiting || w.progress.Stopped != "" {
		return Source{}, errInjected
	}
	src := w.src
	src.Leaders, src.TableUUID = slices.Clone(src.Leaders), w.progress.TableUUID
	return src, nil
}

func (w *world) Idle(_ context.Context, next []record.Offset) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, log := range w.logs {
		if i >= len(next) || log.Bounds().Stable > next[i] {
			return false
		}
	}
	return true
}

func (w *world) Publish(ctx context.Context, p Progress) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.publishFails || ctx.Err() != nil {
		return errInjected
	}
	w.publishes++
	if p.TableUUID != "" {
		w.progress = p
	}
	w.progress.Problem, w.progress.Stopped = p.Problem, p.Stopped
	return nil
}

// overTheWire returns what a peer would receive.
func overTheWire[T any](v *T, err error) (*T, error) {
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	out := new(T)
	return out, json.Unmarshal(data, out)
}

func (w *world) Convert(ctx context.Context, broker int32, req *convert.Request) (*convert.Result, error) {
	var k knobs
	w.set(func() {
		w.conversions++
		k = w.knobs
	})
	cfg := convert.Config{
		Log:     func(_ context.Context, _ string, _ [16]byte, p int32) (convert.Log, error) { return k.logs[p], nil },
		Schemas: func(*convert.Request) convert.Schemas { return &w.schemas },
		Open:    w.house.Open, Budget: w.cfg.Budget, RecordsBytesMax: 1 << 20,
	}
	call := func() (*convert.Result, error) {
		req, err := overTheWire(req, nil)
		if err != nil {
			return nil, err
		}
		return overTheWire(convert.Convert(ctx, cfg, req))
	}
	if k.onConvert == nil {
		return call()
	}
	return k.onConvert(broker, call)
}

// catalog passes the committer's requests through world.onCatalog. A request goes on if its sender is killed.
type catalog struct {
	format.Catalog
	w *world
}

func (c catalog) request(commit *format.Commit, call func() (*format.Table, error)) (*format.Table, error) {
	var k knobs
	c.w.set(func() {
		c.w.catalogRequests++
		k = c.w.knobs
	})
	if k.onCatalog == nil {
		return call()
	}
	return k.onCatalog(commit, call)
}

func (c catalog) Load(ctx context.Context) (*format.Table, error) {
	return c.request(nil, func() (*format.Table, error) { return c.Catalog.Load(ctx) })
}

func (c catalog) Create(ctx context.Context, d format.Definition) (*format.Table, error) {
	return c.request(&format.Commit{}, func() (*format.Table, error) { return c.Catalog.Create(ctx, d) })
}

func (c catalog) Commit(_ context.Context, commit format.Commit) (*format.Table, error) {
	return c.request(&commit, func() (*format.Table, error) { return c.Catalog.Commit(c.w.Context(), commit) })
}

// onCommit sets a hook for the commits that change the progress.
func (w *world) onCommit(hook func(call func() (*format.Table, error)) (*format.Table, error)) {
	w.set(func() {
		w.onCatalog = func(c *format.Commit, call func() (*format.Table, error)) (*format.Table, error) {
			setsProgress := func(u format.Update) bool { return u.Properties[ProgressProperty] != "" }
			if hook == nil || c == nil || !slices.ContainsFunc(c.Updates, setsProgress) {
				return call()
			}
			return hook(call)
		}
	})
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) table() (*format.Metadata, format.Files) {
	w.Helper()
	table, err := w.house.Catalog.Load(w.Context())
	w.check(err)
	files, err := w.house.Open(table.Metadata.Location)
	w.check(err)
	return table.Metadata, files
}

// change commits as another program does.
func (w *world) change(updates ...format.Update) {
	w.Helper()
	_, err := w.house.Catalog.Commit(w.Context(), format.Commit{Updates: updates})
	w.check(err)
}

// addSnapshot adds a snapshot as another program does.
func (w *world) addSnapshot() {
	w.Helper()
	m, files := w.table()
	s, err := snapshots.Append(w.Context(), files, m, nil, time.Now())
	w.check(err)
	w.change(format.AddSnapshot(s)...)
}

func (w *world) dataFiles() (list []format.DataFile) {
	w.Helper()
	m, files := w.table()
	for file, err := range snapshots.DataFiles(w.Context(), files, m) {
		w.check(err)
		list = append(list, file)
	}
	return list
}

func (w *world) expectRows(want ...string) {
	w.Helper()
	_, files := w.table()
	if got := converttest.Strings(converttest.Rows(w, files, w.dataFiles())); !slices.Equal(got, want) {
		w.Fatalf("the table has the rows\n%q, and not\n%q. The progress is %+v", got, want, w.published())
	}
}

// expectHealthy checks the published offsets.
func (w *world) expectHealthy(next ...record.Offset) {
	w.Helper()
	if p := w.published(); !slices.Equal(p.Next, next) || p.Problem+p.Warning+p.Stopped != "" {
		w.Fatalf("the progress is %+v, and want the offsets %v", p, next)
	}
}

func (w *world) expectProblem(text string) {
	w.Helper()
	if p := w.published(); !strings.Contains(p.Problem, text) || p.Stopped != "" {
		w.Fatalf("the progress is %+v, and want the problem %q", p, text)
	}
}

func (w *world) expectWarning(text string) {
	w.Helper()
	if p := w.published(); !strings.Contains(p.Warning, text) || p.Problem != "" || p.Stopped != "" {
		w.Fatalf("the progress is %+v, and want the warning %q", p, text)
	}
}
