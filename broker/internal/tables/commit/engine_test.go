package commit

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"

	"github.com/flotilla-log/flotilla/broker/internal/tables/edit/edittest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
	"github.com/flotilla-log/flotilla/broker/internal/tables/tablestest"
)

// engine changes a table with the column v as a query engine does. Its files have other encodings, another order of
// rows and columns, and no statistics.
type engine struct {
	*world
	random *rand.Rand

	m     *format.Metadata
	files format.Files
	child *snapshots.Child
}

func newEngine(w *world, seed uint64) *engine {
	return &engine{world: w, random: rand.New(rand.NewPCG(seed, 3))}
}

// load fails if the table does not exist, or its catalog has a fault.
func (e *engine) load() bool {
	table, err := e.house.Catalog.Load(e.Context())
	if err != nil {
		return false
	}
	e.m = table.Metadata
	e.files, err = format.NewFiles(e.store.Direct(), tablestest.Root, e.m.Location)
	e.check(err)
	return true
}

// commit lets change work on the live rows of one partition, in random order.
func (e *engine) commit(change func([]edittest.Row)) bool {
	if !e.load() {
		return false
	}
	rows, err := edittest.LiveRows(e.Context(), e.files, e.m)
	e.check(err)
	if _, ok := e.m.Schema().FindFieldByName("v"); !ok || len(rows) == 0 {
		return false
	}
	e.random.Shuffle(len(rows), reflect.Swapper(rows))
	first := rows[0].File
	e.child, err = snapshots.NewChild(e.Context(), e.files, e.m)
	e.check(err)
	change(slices.DeleteFunc(rows, func(r edittest.Row) bool { return !samePartition(r.File, first) }))
	s, err := e.child.Finish(e.Context(), "overwrite", time.Now())
	e.check(err)
	_, err = e.house.Catalog.Commit(e.Context(),
		format.Commit{Requirements: format.Unchanged(e.m), Updates: format.AddSnapshot(s)})
	return err == nil
}

func samePartition(a, b format.DataFile) bool {
	return a.SpecID == b.SpecID && reflect.DeepEqual(a.Partition, b.Partition)
}

// removeFiles removes the delete files or the data files of a partition, and rewrites all manifests.
func (e *engine) removeFiles(like format.DataFile, deletes bool) {
	for _, manifest := range e.child.Inherited() {
		e.check(e.child.Rewrite(e.Context(), manifest, func(f format.DataFile) bool {
			return samePartition(f, like) && strings.HasSuffix(f.URI, "-deletes.parquet") == deletes
		}))
	}
}

func (e *engine) write(like format.DataFile, suffix string, root parquet.Group, rows []parquet.Row) format.DataFile {
	var data bytes.Buffer
	w := parquet.NewWriter(&data, parquet.NewSchema("table", root), parquet.Compression(&parquet.Snappy),
		parquet.DataPageVersion(1+e.random.IntN(2)), parquet.PageBufferSize(32), parquet.MaxRowsPerRowGroup(11))
	for _, row := range rows {
		_, err := w.WriteRows([]parquet.Row{row})
		e.check(err)
	}
	e.check(w.Close())
	uri := fmt.Sprintf("%s/data/day=1/engine-%x%s.parquet", e.m.Location, e.random.Uint64(), suffix)
	e.check(e.files.Create(e.Context(), uri, data.Bytes()))
	return format.DataFile{URI: uri, Rows: int64(len(rows)), Bytes: int64(data.Len()), SpecID: like.SpecID,
		Partition: like.Partition}
}

func (e *engine) column(name string, node parquet.Node, others ...encoding.Encoding) parquet.Node {
	field, _ := e.m.Schema().FindFieldByName(name)
	if node.Leaf() {
		encodings := append(others, &parquet.RLEDictionary)
		node = parquet.Encoded(node, encodings[e.random.IntN(len(encodings))])
	}
	return parquet.FieldID(parquet.Optional(node), field.ID)
}

// rewriteData leaves the delete files of the old data files in the table.
func (e *engine) rewriteData(rows []edittest.Row) {
	binary := parquet.Leaf(parquet.ByteArrayType)
	own := parquet.Group{
		"error":     e.column("flotilla.error", parquet.String()),
		"key":       e.column("flotilla.key", binary, &parquet.DeltaByteArray, &parquet.Plain),
		"offset":    e.column("flotilla.offset", parquet.Int(64), &parquet.DeltaBinaryPacked),
		"partition": e.column("flotilla.partition", parquet.Int(32)),
		"raw":       e.column("flotilla.raw", binary),
	}
	if _, ok := e.m.Schema().FindFieldByName("flotilla.key_id"); ok {
		own["key_id"] = e.column("flotilla.key_id", binary, &parquet.DeltaByteArray)
	}
	root := parquet.Group{"v": e.column("v", parquet.Int(64)), "flotilla": e.column("flotilla", own)}
	cell := func(value any, definition, column int) parquet.Value {
		if value == nil {
			definition--
		}
		return parquet.ValueOf(value).Level(0, definition, column)
	}
	var encoded []parquet.Row
	for _, r := range rows {
		var row parquet.Row
		for i, name := range slices.Sorted(maps.Keys(own)) {
			row = append(row, cell(r.Columns["flotilla"].(map[string]any)[name], 2, i))
		}
		encoded = append(encoded, append(row, cell(r.Columns["v"], 1, len(row))))
	}
	e.removeFiles(rows[0].File, false)
	e.check(e.child.Add(e.Context(), e.write(rows[0].File, "", root, encoded)))
}

// keepOnly replaces all delete files of a partition with one, which leaves only these rows.
func (e *engine) keepOnly(like format.DataFile, rows []edittest.Row) {
	data, _, err := edittest.Entries(e.Context(), e.files, e.m)
	e.check(err)
	slices.SortFunc(data, func(a, b snapshots.Entry) int { return cmp.Compare(a.File.URI, b.File.URI) })
	var deletes []parquet.Row
	for _, entry := range data {
		for position := range entry.File.Rows {
			isHere := func(r edittest.Row) bool { return r.File.URI == entry.File.URI && r.Position == position }
			if samePartition(entry.File, like) && !slices.ContainsFunc(rows, isHere) {
				deletes = append(deletes, parquet.Row{parquet.ValueOf(entry.File.URI).Level(0, 0, 0),
					parquet.ValueOf(position).Level(0, 0, 1)})
			}
		}
	}
	root := parquet.Group{"file_path": parquet.FieldID(parquet.String(), format.DeletePathID),
		"pos": parquet.FieldID(parquet.Int(64), format.DeletePositionID)}
	e.removeFiles(like, true)
	e.check(e.child.AddDeletes(e.Context(), e.write(like, "-deletes", root, deletes)))
}
