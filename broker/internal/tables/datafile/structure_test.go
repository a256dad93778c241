package datafile

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	parquetformat "github.com/parquet-go/parquet-go/format"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestAMalformedFileIsAnError(t *testing.T) {
	files := newTestFiles()
	cfg, f := keyedFile(t, files, 20)
	ids, err := FindRecordColumns(cfg.Schema)
	check(t, err)
	valid := files.data[f.URI]
	// changed puts more bytes after the valid file, and then a changed footer.
	changed := func(more []byte, change func(*parquetformat.FileMetaData, *parquetformat.ColumnMetaData)) []byte {
		file, err := parquet.OpenFile(bytes.NewReader(valid), f.Bytes)
		check(t, err)
		m := file.Metadata()
		change(m, &m.RowGroups[0].Columns[findLeaf(file.Root(), ids.Key).Index()].MetaData)
		return withFooter(slices.Concat(valid, more), encodeThrift(t, m))
	}
	withPage := func(page []byte) []byte {
		return changed(page, func(_ *parquetformat.FileMetaData, keys *parquetformat.ColumnMetaData) {
			keys.DataPageOffset, keys.TotalCompressedSize = f.Bytes, int64(len(page))
		})
	}
	nested := bytes.Repeat([]byte{0xfc}, 8<<20) // Each byte begins a struct in an unknown field.
	for name, data := range map[string][]byte{
		"footer":      withFooter(valid, nested),
		"long list":   withFooter(valid, binary.AppendUvarint([]byte{0x59, 0xfc}, 10<<20)), // of keys and values
		"page header": withPage(nested),
		"page size":   withPage(encodeThrift(t, &parquetformat.PageHeader{CompressedPageSize: math.MaxInt32})),
		"filter": changed(nested, func(_ *parquetformat.FileMetaData, keys *parquetformat.ColumnMetaData) {
			keys.BloomFilterOffset = f.Bytes
		}),
		"schema": changed(nil, func(m *parquetformat.FileMetaData, _ *parquetformat.ColumnMetaData) {
			m.Schema = append(slices.Repeat(m.Schema[:1], 1000), m.Schema...)
		}),
		"row groups": changed(nil, func(m *parquetformat.FileMetaData, _ *parquetformat.ColumnMetaData) {
			m.Schema = append(m.Schema, slices.Repeat(m.Schema[len(m.Schema)-1:], 2000)...)
			m.RowGroups = make([]parquetformat.RowGroup, 2000)
		}),
	} {
		t.Run(name, func(t *testing.T) {
			malformed := f
			files.data[f.URI], malformed.Bytes = data, int64(len(data))
			scan := KeyScan{Columns: ids, End: f.Rows, Wanted: [][]byte{{'1'}}}
			err := ScanKeys(t.Context(), cfg, malformed, scan, func(*KeyRows) {})
			if err == nil || !strings.Contains(err.Error(), "the limit is") {
				t.Errorf("the error is %.200v", err)
			}
		})
	}
}

func TestLargeAndEmptyKeysAreFound(t *testing.T) {
	cfg := Config{Files: newTestFiles(), Schema: columns.Base(), KeyFilter: true}
	ids, err := FindRecordColumns(cfg.Schema)
	check(t, err)
	w, err := NewWriter(cfg)
	check(t, err)
	keys := [][]byte{{}, bytes.Repeat([]byte{0xff}, 2*readAheadBytes), {0}}
	for _, key := range keys {
		check(t, w.Write(t.Context(), Row{Record: &record.Record{Key: key}}))
	}
	written, err := w.Close(t.Context())
	check(t, err)
	for _, key := range keys {
		found, scan := false, KeyScan{Columns: ids, End: 3, Wanted: [][]byte{key}}
		check(t, ScanKeys(t.Context(), cfg, written[0], scan, func(r *KeyRows) {
			found = found || slices.ContainsFunc(r.Keys, func(k []byte) bool { return k != nil && bytes.Equal(k, key) })
		}))
		if !found {
			t.Errorf("the key of %d bytes is not found", len(key))
		}
	}
	if upper := written[0].UpperBounds[ids.Key]; len(upper) > 0 && bytes.Compare(upper, keys[1]) < 0 {
		t.Errorf("the upper bound is %x", upper)
	}
}
