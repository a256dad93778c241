package restcatalog_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/restcatalog"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
)

func definition() format.Definition {
	return format.Definition{
		Schema: iceberg.NewSchema(0, iceberg.NestedField{ID: 7, Name: "at", Type: iceberg.PrimitiveTypes.TimestampTz}),
		Spec: iceberg.NewPartitionSpec(
			iceberg.PartitionField{SourceIDs: []int{7}, FieldID: 1000, Name: "day", Transform: iceberg.DayTransform{}}),
		Properties: map[string]string{"a": "1"},
	}
}

func on(base *format.Table, updates ...format.Update) format.Commit {
	return format.Commit{Requirements: format.Unchanged(base.Metadata), Updates: updates}
}

func appendTo(base *format.Table, id int64) format.Commit {
	s := format.Snapshot{ID: id, SequenceNumber: base.Metadata.LastSequenceNumber + 1, ManifestList: "list"}
	return on(base, format.AddSnapshot(s)...)
}

func wantError(t *testing.T, want error) func(*format.Table, error) {
	return func(_ *format.Table, err error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
}

func TestContract(t *testing.T) {
	for name, test := range map[string]func(*testing.T, format.Catalog, func(string) (format.Files, error)){
		"create and drop": testCreateAndDrop, "updates": testUpdates, "one winner": testOneWinner,
	} {
		t.Run("builtin/"+name, func(t *testing.T) {
			w := tablestest.NewWarehouse(t)
			test(t, w.Catalog, w.Open)
		})
		t.Run("rest/"+name, func(t *testing.T) {
			server := newServer(t)
			test(t, newClient(t, restcatalog.Config{URL: server.URL}).Table("a b", "x/y+z%.?"), server.Open)
		})
	}
}

func testCreateAndDrop(t *testing.T, c format.Catalog, open func(string) (format.Files, error)) {
	ctx := t.Context()
	wantError(t, format.ErrNoTable)(c.Load(ctx))
	first := must(c.Create(ctx, definition()))
	if m := first.Metadata; len(m.Properties) != 1 || m.Current() != nil || m.Spec().IsUnpartitioned() {
		t.Fatalf("got %+v", m)
	}
	wantError(t, format.ErrConflict)(c.Create(ctx, definition()))
	for range 2 {
		must(0, c.Drop(ctx))
	}
	wantError(t, format.ErrNoTable)(c.Load(ctx))
	wantError(t, format.ErrNoTable)(c.Commit(ctx, appendTo(first, 1)))
	file := must(format.ReadFile(ctx, must(open(first.Metadata.Location)), first.MetadataLocation, 1<<20))
	if must(format.ParseMetadata(file)).UUID != first.Metadata.UUID {
		t.Fatalf("the dropped table's file has %s", file)
	}
	must(c.Create(ctx, definition()))
	wantError(t, format.ErrConflict)(c.Commit(ctx, appendTo(first, 1)))
}

func testUpdates(t *testing.T, c format.Catalog, _ func(string) (format.Files, error)) {
	ctx := t.Context()
	table := must(c.Commit(ctx, appendTo(must(c.Create(ctx, definition())), 1)))
	m := table.Metadata
	column := iceberg.NestedField{ID: m.LastColumnID + 1, Name: "n", Type: iceberg.DecimalTypeOf(20, 0)}
	table = must(c.Commit(ctx, on(table, slices.Concat(
		format.SetSchema(m, iceberg.NewSchema(0, append(m.Schema().Fields(), column)...), column.ID),
		format.SetSpec(m, iceberg.PartitionSpec{}),
		[]format.Update{format.SetRef("main", format.Ref{SnapshotID: 1, Type: "branch", MinSnapshotsToKeep: new(5)})},
	)...)))
	commit := appendTo(table, 1<<62+1)
	commit.Updates = append(commit.Updates, format.RemoveSnapshots([]int64{1}),
		format.SetProperties(map[string]string{"b": "2"}))
	table = must(c.Commit(ctx, commit))

	refused := on(table, format.SetProperties(map[string]string{"b": "3"}), format.RemoveSnapshots([]int64{1<<62 + 1}))
	wantError(t, format.ErrConflict)(c.Commit(ctx, refused))
	loaded := must(c.Load(ctx))
	m = loaded.Metadata
	switch {
	case loaded.MetadataLocation != table.MetadataLocation || m.Properties["a"] != "1" || m.Properties["b"] != "2":
		t.Errorf("got %s with %v", loaded.MetadataLocation, m.Properties)
	case m.Schema().NumFields() != 2 || !m.Spec().IsUnpartitioned():
		t.Errorf("got %v by %v", m.Schema(), m.Spec())
	case len(m.Snapshots) != 1 || m.Current().ID != 1<<62+1 || m.Refs["main"].MinSnapshotsToKeep == nil:
		t.Errorf("got %+v and %+v", m.Snapshots, m.Refs)
	}
}

func testOneWinner(t *testing.T, c format.Catalog, _ func(string) (format.Files, error)) {
	const writers = 8
	base := must(c.Create(t.Context(), definition()))
	results := make(chan error)
	for i := range int64(writers) {
		go func() {
			_, err := c.Commit(t.Context(), appendTo(base, i+1))
			results <- err
		}()
	}
	won := 0
	for range writers {
		if err := <-results; err == nil {
			won++
		} else if !errors.Is(err, format.ErrConflict) {
			t.Error(err)
		}
	}
	if n := len(must(c.Load(t.Context())).Metadata.Snapshots); won != 1 || n != 1 {
		t.Fatalf("%d commits have succeeded, and the table has %d snapshots", won, n)
	}
}
