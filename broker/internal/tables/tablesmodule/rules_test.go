package tablesmodule

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/commit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// world applies the rules of one topic name to a real catalog.
type world struct {
	*testing.T
	// base has all of a view that does not come from the catalog.
	base    view
	catalog catalog.Catalog
	index   uint64
	// trimmed makes the log lack records.
	trimmed bool
}

func newWorld(t *testing.T, name string, external bool) *world {
	w := &world{T: t, base: view{name: name, nowMs: 1000, external: external}}
	w.becomeCluster("a")
	w.createTopic(1)
	w.settle()
	return w
}

func (w *world) becomeCluster(id string) {
	w.base.clusterID, w.base.parent = id, "s3://bucket/"+id+"/tables/_"
}

func (w *world) createTopic(id byte) {
	w.base.topic = &metadata.Topic{Name: w.base.name, ID: [16]byte{id}, Kind: metadata.KindData,
		Settings: map[string]string{settings.ModeKey: "raw"}}
}

func (w *world) objects() catalog.Objects { return w.catalog.Of(catalog.Cluster()) }

func (w *world) view() *view {
	w.Helper()
	e, err := state.Kind.Get(w.objects(), w.base.name)
	if err != nil {
		w.Fatal(err)
	}
	v := w.base
	v.version, v.removing = e.Version, state.Removals.Version(w.objects(), externalRemovalName(v.name)) != 0
	if e.Version != 0 {
		v.table = &e.Value
	}
	return &v
}

func (w *world) table() *state.Table { return w.view().table }

func (w *world) write(writes []api.ObjectWrite) error {
	if err := catalog.Check(feature.Tables, catalog.ClusterScope, catalog.Writes(writes)); err != nil {
		return err
	}
	w.index++
	next, err := w.catalog.Apply(catalog.Cluster(), w.index, catalog.Writes(writes))
	w.catalog = next
	return err
}

// must returns the number of writes.
func (w *world) must(rule func(*view) error) int {
	w.Helper()
	writes, err := w.view().apply(rule)
	if err == nil {
		err = w.write(writes)
	}
	if err != nil {
		w.Fatal(err)
	}
	return len(writes)
}

func (w *world) settle() {
	w.Helper()
	rule := func(v *view) error {
		return v.settle(func(*metadata.Topic) (bool, error) { return !w.trimmed, nil })
	}
	w.must(rule)
	writes := w.must(rule)
	if writes != 0 {
		w.Fatalf("settling again changes %+v", w.table())
	}
}

func (w *world) publish(p commit.Progress, owned bool) int {
	w.Helper()
	return w.must(func(v *view) error {
		v.publish(p, owned)
		return nil
	})
}

// commit does what a committer does for a table that ends at these offsets.
func (w *world) commit(next ...record.Offset) {
	w.Helper()
	location := "s3://lake/orders"
	if !w.base.external {
		location = w.base.parent + "/uuid"
		next := format.TagOf(format.NewUUID()).NewURI(location, "metadata", ".json")
		w.must(func(v *view) error { return v.swap(v.table.Pointer, next) })
	}
	w.publish(commit.Progress{TableUUID: "uuid", Location: location, Next: next, Rows: int64(next[0])}, true)
}

func (w *world) drop() {
	w.Helper()
	w.must(func(v *view) error {
		v.drop(v.ownRemoval())
		return nil
	})
	w.settle()
}

func (w *world) expect(want tables.State, parts ...string) {
	w.Helper()
	got, reason := w.view().condition()
	lacks := slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(reason, part) })
	if got != want || lacks {
		w.Fatalf("the table is %s: %q, want %s with %q", got, reason, want, parts)
	}
}

func (w *world) expectNoResume() {
	w.Helper()
	_, err := w.view().apply((*view).resume)
	if api.CodeOf(err) != api.CodePolicyViolation {
		w.Fatalf("resuming: %v", err)
	}
}

func (w *world) removals() []catalog.Entry[state.Removal] {
	w.Helper()
	list, err := state.Removals.List(w.objects())
	if err != nil {
		w.Fatal(err)
	}
	return list
}

func TestTableOutlastsModeOffAndItsTopic(t *testing.T) {
	w := newWorld(t, "orders", false)
	w.expect(tables.Starting)
	w.commit(10)
	w.expect(tables.Running)
	id := w.table().ID

	w.base.topic.Settings[settings.ModeKey] = "off"
	w.settle()
	w.expect(tables.Detached, "iceberg.mode=off")
	w.base.topic.Settings[settings.ModeKey] = "raw"
	w.settle()
	w.expect(tables.Running)

	w.base.topic = nil
	w.settle()
	w.expect(tables.Detached, "deleted")
	if v := w.view(); v.table.ID != id || !v.isLoadable() || len(w.removals()) != 0 {
		t.Fatalf("the table is now %+v", v.table)
	}

	w.createTopic(2)
	w.settle()
	w.expect(tables.Stopped, "earlier topic", "flotilla table delete orders")
	w.expectNoResume()
	w.drop()
	w.expect(tables.Starting)
	if r := w.removals(); len(r) != 1 || r[0].Value.Location != w.base.parent+"/uuid" || w.table().Next != nil {
		t.Fatalf("removals %+v, table %+v", r, w.table())
	}
}

func TestStateWithoutTableGoesWithTheMode(t *testing.T) {
	w := newWorld(t, "orders", false)
	w.base.topic.Settings = nil
	w.settle()
	if len(w.objects()) != 0 {
		t.Fatalf("objects %+v", w.objects())
	}
}

func TestDeleteWithTopic(t *testing.T) {
	for name, c := range map[string]struct {
		remembered, last string
		dropped          bool
	}{
		"remembered":                     {"true", "", true},
		"set just before the deletion":   {"false", "true", true},
		"unset just before the deletion": {"true", "false", false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "orders", false)
			w.base.topic.Settings[settings.DeleteWithTopicKey] = c.remembered
			w.settle()
			w.commit(10)
			if c.last != "" {
				w.base.departed = w.base.topic
				w.base.departed.Settings[settings.DeleteWithTopicKey] = c.last
			}
			w.base.topic = nil
			w.settle()
			if (w.table() == nil) != c.dropped || (len(w.removals()) == 1) != c.dropped {
				t.Fatalf("table %+v, removals %+v", w.table(), w.removals())
			}
		})
	}
}

func TestTenantsTableHasARemovalThatOutlastsTheTenant(t *testing.T) {
	tenant := tenancy.NewKey("acme")
	w := newWorld(t, tenant.Qualify("orders"), false)
	w.base.topic.Settings[settings.DeleteWithTopicKey] = "true"
	w.settle()
	w.commit(10)
	if o := state.TenantRemovals.Stored(w.objects()); len(o) != 1 || tenancy.Of(o[0].Name) != tenancy.Default {
		t.Fatalf("tenant removals %+v", o)
	}
	w.base.topic.Settings[settings.DeleteWithTopicKey] = "false"
	w.settle()
	if o := state.TenantRemovals.Stored(w.objects()); len(o) != 0 {
		t.Fatalf("tenant removals %+v", o)
	}

	w.publish(commit.Progress{Problem: strings.Repeat("x", textBytesMax-10) + w.base.name}, false)
	if problem := w.table().Problem; !strings.HasSuffix(problem, "xorders") {
		t.Fatalf("the problem ends in %q", problem[len(problem)-20:])
	}
}

func TestOldCommitterChangesNothing(t *testing.T) {
	w := newWorld(t, "orders", false)
	w.commit(10)
	old := (&worker{}).newSession(w.view())
	late, _ := w.view().apply(func(v *view) error { return v.swap(v.table.Pointer, v.parent+"/uuid/metadata/late") })
	_, err := w.view().apply(func(v *view) error { return v.swap("", "other") })
	if !errors.Is(err, format.ErrConflict) {
		t.Fatalf("swapping from another pointer: %v", err)
	}
	w.drop()
	if err := old.checkTerm(w.view()); !errors.Is(err, errSuperseded) {
		t.Fatalf("the committer of a dropped table: %v", err)
	}
	err = w.write(late)
	if err == nil || w.table().Exists() {
		t.Fatalf("a write from before the drop: %v, %+v", err, w.table())
	}

	old = (&worker{}).newSession(w.view())
	w.publish(commit.Progress{Stopped: "a mismatch"}, false)
	w.must((*view).resume)
	if err := old.checkTerm(w.view()); !errors.Is(err, errSuperseded) || w.table().Takeover {
		t.Fatalf("the committer of a resumed table: %v, %+v", err, w.table())
	}
}

func TestPublish(t *testing.T) {
	w := newWorld(t, "orders", true)
	w.commit(10, 20)
	for name, p := range map[string]commit.Progress{
		"the same":      {TableUUID: "uuid", Location: "s3://lake/orders", Next: []record.Offset{10, 20}, Rows: 10},
		"behind":        {TableUUID: "uuid", Next: []record.Offset{11, 19}},
		"shorter":       {TableUUID: "uuid", Next: []record.Offset{11}},
		"another table": {TableUUID: "other", Next: []record.Offset{99, 99}},
	} {
		writes := w.publish(p, true)
		if writes != 0 {
			t.Fatalf("%s: the table is now %+v", name, w.table())
		}
	}
	w.publish(commit.Progress{Problem: "first"}, false)
	w.base.nowMs += retryingWarnAfter.Milliseconds()
	if warning := w.view().warning(); warning != "" {
		t.Fatalf("an early warning: %s", warning)
	}
	w.base.nowMs++
	w.publish(commit.Progress{Problem: "second"}, false)
	w.expect(tables.Retrying, "second")
	if warning := w.view().warning(); !strings.Contains(warning, "retrying since") {
		t.Fatalf("the warning is %q", warning)
	}

	w.must(func(v *view) error {
		v.table.Paused = true
		return nil
	})
	w.commit(11, 20)
	w.expect(tables.Paused)
	if warning := w.view().warning(); !strings.Contains(warning, "is paused") {
		t.Fatalf("the warning is %q", warning)
	}
	w.publish(commit.Progress{TableUUID: "uuid", Next: []record.Offset{99, 99}, Stopped: "foreign"}, false)
	w.commit(12, 20)
	w.expect(tables.Stopped, "foreign")
	if next := w.table().Next; !slices.Equal(next, []record.Offset{11, 20}) {
		t.Fatalf("the offsets are %v", next)
	}
}

func TestRestoredBuiltinTable(t *testing.T) {
	for _, trimmed := range []bool{false, true} {
		w := newWorld(t, "orders", false)
		w.base.topic.Settings[settings.DeleteWithTopicKey] = "true"
		w.settle()
		w.commit(10)
		w.trimmed = trimmed
		metadataFile := w.table().Pointer
		w.becomeCluster("b")
		if v := w.view(); v.isLoadable() || v.ownRemoval() != nil || v.checkWritable() == nil {
			t.Fatal("the restored cluster uses the original's table")
		}
		w.settle()
		if trimmed {
			w.expect(tables.Stopped, "s3://bucket/a/tables/_/uuid", metadataFile, "flotilla table delete")
			w.expectNoResume()
			w.drop()
		}
		w.expect(tables.Starting)
		if v := w.view(); v.checkWritable() != nil || v.table.Exists() || v.table.FromStart == trimmed {
			t.Fatalf("trimmed %v: the new table is %+v", trimmed, v.table)
		}
		if len(w.removals()) != 0 {
			t.Fatalf("removals %+v", w.removals())
		}
	}
}

func TestRestoredExternalTableIsTakenOverOnce(t *testing.T) {
	w := newWorld(t, "orders", true)
	w.commit(10)
	original, topicID := w.table().Owner(), w.base.topic.ID
	w.becomeCluster("b")
	w.settle()
	w.expect(tables.Stopped, "restored", "flotilla table resume orders")
	if v := w.view(); v.inherits("a", topicID, "orders") || v.mayDrop(original, "uuid") {
		t.Fatal("the table is open to the restored cluster before it is resumed")
	}
	w.must((*view).resume)
	w.settle()
	w.expect(tables.Running)
	if v := w.view(); !v.inherits("a", topicID, "orders") || v.inherits("b", [16]byte{9}, "orders") {
		t.Fatalf("after the resumption: %+v", v.table)
	}
	if v := w.view(); !v.mayDrop(original, "uuid") || v.mayDrop(state.Owner{ClusterID: "c", TopicID: "09"}, "uuid") {
		t.Fatalf("dropping after the resumption: %+v", v.table)
	}
	w.commit(10)
	v := w.view()
	if v.inherits("a", topicID, "orders") || v.mayDrop(original, "uuid") || v.mayDrop(v.table.Owner(), "other") {
		t.Fatalf("after the takeover: %+v", v.table)
	}
}

func (w *world) setMirror(mode metadata.MirrorMode, epoch uint64) {
	w.Helper()
	w.base.topic.Mirror = &metadata.TopicMirror{Link: "dr", Mode: mode, Epoch: epoch, SourceID: [16]byte{7},
		Upstream: []string{"source"}}
	w.settle()
}

func TestPromotedMirrorInheritsAnExternalTable(t *testing.T) {
	w := newWorld(t, "orders", true)
	w.base.topic.Settings[settings.DeleteWithTopicKey] = "true"
	for epoch := uint64(1); epoch <= 3; epoch += 2 {
		w.setMirror(metadata.MirrorFollowing, epoch)
		w.expect(tables.Waiting, `mirror "dr"`)
		if v := w.view(); v.table.DeleteWithTopic || v.mayDrop(v.table.Upstream, "uuid") {
			t.Fatalf("a mirror may drop its source's table: %+v", v.table)
		}
		w.setMirror(metadata.MirrorWritable, epoch+1)
		if v := w.view(); !v.inherits("source", [16]byte{7}, "orders") || v.inherits("source", [16]byte{8}, "orders") {
			t.Fatalf("after the promotion: %+v", v.table)
		}
		w.commit(record.Offset(epoch))
		w.settle()
		if w.view().inherits("source", [16]byte{7}, "orders") {
			t.Fatal("the table can be taken back from a source that has taken it over again")
		}
	}
}

func TestPromotedMirrorReplacesABuiltinTable(t *testing.T) {
	for trimmed, want := range map[bool]tables.State{false: tables.Starting, true: tables.Stopped} {
		w := newWorld(t, "orders", false)
		w.trimmed = trimmed
		w.setMirror(metadata.MirrorFollowing, 1)
		w.expect(tables.Waiting)
		w.base.topic.Mirror = &metadata.TopicMirror{Mode: metadata.MirrorWritable, Epoch: 2} // the link is deleted
		w.settle()
		w.expect(want)
		if v := w.view(); (v.checkWritable() != nil) != trimmed || trimmed != strings.Contains(v.table.Stopped, "source/") {
			t.Fatalf("trimmed %v: %+v", trimmed, v.table)
		}
	}
}

func TestChangedConfigurationStopsATableUntilItIsUndone(t *testing.T) {
	for reason, c := range map[string]struct {
		external bool
		change   func(*view)
	}{
		"now uses an external one":  {false, func(v *view) { v.external = true }},
		"now uses the built-in one": {true, func(v *view) { v.external = false }},
		"absolute paths":            {false, func(v *view) { v.parent = "file:///moved/a/tables/_" }},
	} {
		w := newWorld(t, "orders", c.external)
		w.commit(10)
		before := w.base
		c.change(&w.base)
		w.settle()
		w.expect(tables.Stopped, reason)
		w.expectNoResume()
		w.base = before
		w.must((*view).resume)
		w.settle()
		w.expect(tables.Running)
	}
}

func TestTableWaits(t *testing.T) {
	for reason, change := range map[string]func(*view){
		"--object-store": func(v *view) { v.parent = "" },
		"recovered":      func(v *view) { v.recovering = true },
		"fenced":         func(v *view) { v.fenced = true },
	} {
		w := newWorld(t, "orders", false)
		change(&w.base)
		w.settle()
		w.expect(tables.Waiting, reason)
	}
	w := newWorld(t, "orders", true)
	w.commit(10)
	w.drop()
	w.expect(tables.Waiting, "being removed")
}

func TestOwnerOf(t *testing.T) {
	want := state.Owner{ClusterID: "a", TopicID: "01"}
	property, _ := json.Marshal(map[string]any{"version": 1, "cluster_id": "a", "topic_id": "01"})
	owners := map[string]state.Owner{string(property): want, "": {}, `{"cluster_id":"a","topic_id":1}`: {}}
	for value, want := range owners {
		if got := ownerOf(&format.Metadata{Properties: map[string]string{commit.ProgressProperty: value}}); got != want {
			t.Errorf("%q: %+v", value, got)
		}
	}
}

func TestMirrorsCopyNoStateOfTables(t *testing.T) {
	w := newWorld(t, "orders", false)
	w.commit(10)
	w.drop()
	if copied := w.objects().Copy(); len(w.objects()) != 2 || len(copied) != 0 {
		t.Fatalf("of %d objects, a mirror copies %+v", len(w.objects()), copied)
	}
}

func TestAWarningLeavesATableRunning(t *testing.T) {
	w := newWorld(t, "orders", true)
	w.publish(commit.Progress{TableUUID: "uuid", Warning: "merging files"}, true)
	w.base.nowMs += 2 * retryingWarnAfter.Milliseconds()
	w.expect(tables.Running, "merging files")
	w.commit(10)
	if v := w.view(); v.table.Warning != "" || v.warning() != "" {
		t.Fatalf("the table is %+v", v.table)
	}
}

func TestTheNameIsFixedOnceTheTableExists(t *testing.T) {
	w := newWorld(t, "Orders.v1", true)
	setName := func(name string) {
		w.base.topic.Settings[settings.TableNameKey] = name
		w.settle()
	}
	setName("taken")
	old := (&worker{}).newSession(w.view())
	w.publish(commit.Progress{Stopped: "another topic's"}, false)
	setName("orders")
	w.expect(tables.Starting)
	if err := old.checkTerm(w.view()); !errors.Is(err, errSuperseded) {
		t.Fatalf("the committer of the earlier name: %v", err)
	}
	w.commit(10)
	setName("later")
	w.expect(tables.Running, `keeps the name "orders"`)
	w.drop()
	if r := w.removals(); len(r) != 1 || r[0].Value.Name != "orders" || w.table().Name != "later" {
		t.Fatalf("removals %+v, table %+v", r, w.table())
	}

	w = newWorld(t, "orders", false)
	setName("other")
	w.commit(10)
	w.expect(tables.Running, "no effect")
}

func TestANameOpensNoOtherTopicsTable(t *testing.T) {
	w := newWorld(t, "orders", true)
	w.base.topic.Settings[settings.TableNameKey] = "payments"
	w.settle()
	w.publish(commit.Progress{Stopped: "another topic's"}, false)
	w.must((*view).resume)
	v, other := w.view(), [16]byte{9}
	for _, cluster := range []string{"a", "b"} {
		owner := state.Owner{ClusterID: cluster, TopicID: hexID(other)}
		if v.inherits(cluster, other, "payments") || v.mayDrop(owner, "uuid") {
			t.Errorf("the table of cluster %s is open to %+v", cluster, v.table)
		}
	}
	if !v.inherits("b", other, "orders") {
		t.Error("a copy of the topic cannot take its table over")
	}
}

func TestCommandsNameATenantsTableForOperators(t *testing.T) {
	tenant := tenancy.NewKey("acme")
	w := newWorld(t, tenant.Qualify("orders"), false)
	w.commit(10)
	w.createTopic(2)
	w.settle()
	_, err := w.view().apply((*view).resume)
	if err == nil {
		t.Fatal("the table of an earlier topic was resumed")
	}
	described := (&Module{}).describe(w.view(), tenancy.Default)
	for _, text := range []string{err.Error(), described.Reason, w.view().warning()} {
		if !strings.Contains(text, "'flotilla table delete "+w.base.name+"'") {
			t.Errorf("an operator gets %q", text)
		}
		if local := tenant.LocalText(text); !strings.Contains(local, "'flotilla table delete orders'") {
			t.Errorf("the tenant gets %q", local)
		}
	}
}

func TestAProblemNamesATenantsTableForOperators(t *testing.T) {
	w := newWorld(t, tenancy.NewKey("acme").Qualify("orders"), false)
	w.commit(10)
	command := w.view().command("resume")
	w.publish(commit.Progress{Problem: "continue with " + command}, false)
	w.expect(tables.Retrying, command)
}

type refusingCatalog struct{ format.Catalog }

func (refusingCatalog) Load(context.Context) (*format.Table, error) { return nil, format.ErrNoTable }

func TestARefusedNamePointsToTheSetting(t *testing.T) {
	e := &externalTable{Catalog: refusingCatalog{}}
	e.suspectName.Store(!portableName.MatchString("sensor-readings"))
	_, err := e.Load(t.Context())
	if !errors.Is(err, format.ErrNoTable) || !strings.Contains(err.Error(), settings.TableNameKey) {
		t.Fatalf("got %v", err)
	}
}

func TestACopyHasNeitherTableNorName(t *testing.T) {
	set := map[string]string{settings.ModeKey: "raw", settings.TableNameKey: "sales.orders", "retention.ms": "1"}
	new(Module).AdaptCopy(module.Copy{Settings: set})
	if len(set) != 1 || set["retention.ms"] != "1" {
		t.Errorf("the copy has the settings %v", set)
	}
}
