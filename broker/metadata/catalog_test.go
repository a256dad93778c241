package metadata

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/feature"
)

var modelKinds = map[catalog.Scope]*catalog.Kind[binding]{
	catalog.TopicScope: bindings,
	catalog.GroupScope: catalog.Register(catalog.Kind[binding]{
		Name: "test.group", Scope: catalog.GroupScope, Since: feature.Catalog, CountMax: 2}),
	catalog.ClusterScope: catalog.Register(catalog.Kind[binding]{
		Name: "test.cluster", Scope: catalog.ClusterScope, Since: feature.Catalog, CountMax: 2}),
}

var (
	modelOwners = []catalog.Owner{catalog.Topic("a"), catalog.Topic("b"), catalog.Group("a"), catalog.Cluster()}
	modelKeys   = map[catalog.Scope][]string{
		catalog.TopicScope: {api.SQSFIFO, api.SQSDropAfter, "sqs.Policy.0", "sqs.Policy.1", "sqs.MoveTask", "sqs.Other"},
		catalog.GroupScope: {api.PushEndpoint, api.SubscriptionSaved, api.SubscriptionDetached, "tag.team"},
	}
	modelValues = []string{"", "true", "false", "60", "060", "-1", "{}", "<a&b>", strings.Repeat("é", 512)}
)

func (m *machine) persisted() *sink {
	snap, err := m.Snapshot()
	must(m.t, err)
	var s sink
	must(m.t, snap.Persist(&s))
	return &s
}

func (m *machine) restarted() *machine {
	next := newMachine(m.t)
	next.index = m.index
	must(m.t, next.Restore(m.persisted()))
	return next
}

func machineBeforeCatalog(t *testing.T) *machine {
	m := newMachine(t)
	m.must(&InitCluster{ClusterID: "test", Level: feature.Catalog - 1})
	m.must(&RegisterBroker{Broker: Broker{ID: 1, Incarnation: "inc", Levels: feature.Supported()}})
	return m
}

func settingsOfOwner(s *State, owner catalog.Owner) map[string]string {
	if t := s.Topic(owner.Name); t != nil && owner.Scope == catalog.TopicScope {
		return t.Settings
	} else if owner.Scope == catalog.GroupScope {
		return s.Group(owner.Name)
	}
	return nil
}

// modelOwner is the expected state of an owner. The maps of a topic that does not exist are nil.
type modelOwner struct {
	settings map[string]string
	objects  map[string]catalog.Entry[binding]
}

func pick[T any](r *rand.Rand, list []T) T { return list[r.IntN(len(list))] }

// randomWrites applies writes to the model. ok is false if the state machine must refuse them.
func (o modelOwner) randomWrites(r *rand.Rand, k *catalog.Kind[binding], index uint64) (_ []catalog.Write, ok bool) {
	var writes []api.ObjectWrite
	ok = true
	for range r.IntN(3) {
		name, value := fmt.Sprint(r.IntN(3)), binding{fmt.Sprint("<", r.Int())}
		version, w := o.objects[name].Version, k.Delete(name)
		if delete(o.objects, name); r.IntN(4) > 0 {
			w, o.objects[name] = k.Put(name, value), catalog.Entry[binding]{Name: name, Version: index, Value: value}
			ok = ok && len(o.objects) <= k.CountMax && (k.Scope != catalog.GroupScope || len(o.settings) > 0)
		}
		if expected := pick(r, []uint64{0, version, version, index - 1}); r.IntN(2) == 0 {
			w, ok = w.If(expected), ok && expected == version
		}
		writes = append(writes, w)
	}
	return catalog.Writes(writes), ok
}

// randomCommand returns a command, the owner's state after it, and whether it must succeed.
func (o modelOwner) randomCommand(r *rand.Rand, owner catalog.Owner, m *machine) (Command, modelOwner, bool) {
	next, set := modelOwner{cloneMap(o.settings), cloneMap(o.objects)}, map[string]string{}
	var unset []string
	for _, key := range modelKeys[owner.Scope] {
		if n := r.IntN(5); n == 0 {
			set[key] = pick(r, modelValues)
			next.settings[key] = set[key]
		} else if n == 1 {
			unset = append(unset, key)
			delete(next.settings, key)
		}
	}
	writes, ok := next.randomWrites(r, modelKinds[owner.Scope], m.index+1)
	ok = ok && (len(writes) == 0 || m.state.Load().Level >= feature.Catalog)
	switch {
	case owner.Scope == catalog.ClusterScope:
		return &AlterBroker{Broker: api.NoBroker, Objects: writes}, next, ok
	case owner.Scope == catalog.GroupScope:
		if len(next.settings) == 0 {
			next = modelOwner{}
		}
		return &AlterGroup{Group: owner.Name, Set: set, Unset: unset, Objects: writes,
			If: fingerprint([16]byte{}, o.settings)}, next, ok
	case o.settings == nil:
		create := topic(owner.Name, 1)
		create.Settings, create.Objects = set, writes
		return create, next, ok
	case r.IntN(10) == 0:
		return &DeleteTopic{Name: owner.Name}, modelOwner{}, true
	}
	return &AlterTopic{Name: owner.Name, Set: set, Unset: unset, Objects: writes}, next, ok
}

func (o modelOwner) compare(t *testing.T, s *State, owner catalog.Owner) {
	if got := settingsOfOwner(s, owner); !maps.Equal(got, o.settings) {
		t.Fatalf("%v has settings %v, want %v", owner, got, o.settings)
	}
	got, err := modelKinds[owner.Scope].List(s.Catalog.Of(owner))
	wrong := func(e catalog.Entry[binding]) bool { return e != o.objects[e.Name] }
	if err != nil || len(got) != len(o.objects) || slices.ContainsFunc(got, wrong) {
		t.Fatalf("%v has objects %v, %v; want %v", owner, got, err, o.objects)
	}
	if traits := s.Catalog.Traits(owner); traits.FIFO != (o.settings[api.SQSFIFO] == "true") ||
		traits.Detached != (o.settings[api.SubscriptionDetached] != "") {
		t.Fatalf("%v has traits %+v with settings %v", owner, traits, o.settings)
	}
}

// TestCatalogModel applies random commands before and after an upgrade. One machine only applies the log, and another
// keeps restarting from snapshots. They must agree with each other and with the model.
func TestCatalogModel(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runCatalogModel(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func runCatalogModel(t *testing.T, r *rand.Rand) {
	steady, restarting, model := machineBeforeCatalog(t), machineBeforeCatalog(t), map[catalog.Owner]modelOwner{}
	for step := range 200 {
		owner, before := pick(r, modelOwners), steady.state.Load()
		cmd, next, ok := model[owner].randomCommand(r, owner, steady)
		if step == 60 {
			cmd, next, ok = &RaiseLevel{To: feature.Catalog}, model[owner], true
		}
		err := cmd.check(before)
		if err == nil {
			_, _ = restarting.apply("", cmd)
			_, err = steady.apply("", cmd)
		}
		if ok != (err == nil) {
			t.Fatalf("step %d: %s: error %v, want success %v", step, mustJSON(t, cmd), err, ok)
		}
		model[owner].compare(t, before, owner) // a published state never changes
		if ok {
			model[owner] = next
		}
		if r.IntN(4) == 0 {
			steady.persisted() // must not modify the state
			restarting = restarting.restarted()
		}
		a, b := steady.state.Load(), restarting.state.Load()
		if !reflect.DeepEqual(a.Catalog, b.Catalog) {
			t.Fatalf("step %d: the catalogs differ:\n%s\n%s", step, mustJSON(t, a.Catalog.All()), mustJSON(t, b.Catalog.All()))
		}
		for _, owner := range modelOwners {
			model[owner].compare(t, a, owner)
			model[owner].compare(t, b, owner)
		}
	}
}

func TestSnapshotsStoreObjectsOnlyAtTheirLevel(t *testing.T) {
	m, create := machineBeforeCatalog(t), topic("q", 1)
	create.Settings = map[string]string{api.SQSFIFO: "true", "sqs.Other": "x"}
	m.must(create)
	m.must(&AlterGroup{Group: "s", Set: map[string]string{api.PushEndpoint: "url"}})
	check := func(settings, objects string) {
		t.Helper()
		var s snapshot
		must(t, json.Unmarshal(m.persisted().Bytes(), &s))
		if got := fmt.Sprint(s.State.Topic("q").Settings, s.State.GroupSettings); got != settings {
			t.Errorf("stored settings %s, want %s", got, settings)
		}
		if got := string(mustJSON(t, s.Catalog)); got != objects {
			t.Errorf("stored objects %s, want %s", got, objects)
		}
	}
	check("map[sqs.FifoQueue:true sqs.Other:x] map[s:map[pubsub.push.endpoint:url]]", "null")
	m.must(&RaiseLevel{To: feature.Catalog})
	m.must(&AlterTopic{Name: "q", Set: map[string]string{api.SQSDropAfter: "60"}})
	check("map[sqs.Other:x] map[s:map[]]",
		`[{"owner":{"scope":"group","name":"s"},"kind":"pubsub.subscription","version":1,"value":{"push_endpoint":"url"}},`+
			`{"owner":{"scope":"topic","name":"q"},"kind":"sqs.queue","version":6,`+
			`"value":{"drop_after_seconds":60,"fifo":true}}]`)
}

// FuzzCatalogSnapshot checks that a snapshot is either refused or survives another restart unchanged.
func FuzzCatalogSnapshot(f *testing.F) {
	const owner = `{"owner":{"scope":"topic","name":"q"},"version":7,`
	f.Add(`{"sqs.FifoQueue":"true"}`, `[]`)
	f.Add(`{"sqs.DropAfterSeconds":"060"}`, `[`+owner+`"kind":"sqs.queue","value":{"drop_after_seconds":60}}]`)
	f.Add(`null`, `[`+owner+`"kind":"sqs.queue","value":{"fifo":1}}]`)
	f.Add(`null`, `[`+owner+`"kind":"unknown","value":{"a": "<"}},`+owner+`"kind":"test.binding","value":null}]`)
	f.Fuzz(func(t *testing.T, settings, objects string) {
		var s sink
		fmt.Fprintf(&s, `{"format_version":1,"state":{"level":%d,"topics":{"q":{"name":"q","settings":%s}}},"catalog":%s}`,
			feature.Catalog, settings, objects)
		m := newMachine(t)
		if m.Restore(&s) != nil {
			return
		}
		again, q := m.restarted(), catalog.Topic("q")
		if a, b := m.persisted().String(), again.persisted().String(); a != b ||
			!maps.Equal(settingsOfOwner(m.state.Load(), q), settingsOfOwner(again.state.Load(), q)) {
			t.Fatalf("a restart changed the state:\n%s%s", a, b)
		}
	})
}
