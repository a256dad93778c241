package datafile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	parquetformat "github.com/parquet-go/parquet-go/format"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// hadoopLZ4 writes the deprecated codec LZ4, with a frame for each 1,000 bytes.
type hadoopLZ4 struct{ compress.Codec }

func (hadoopLZ4) Encode(dst, src []byte) ([]byte, error) {
	dst = dst[:0]
	for part := range slices.Chunk(src, 1000) {
		block, err := parquet.Lz4Raw.Encode(nil, part)
		if err != nil {
			return nil, err
		}
		dst = binary.BigEndian.AppendUint32(dst, uint32(len(part)))
		dst = append(binary.BigEndian.AppendUint32(dst, uint32(len(block))), block...)
	}
	return dst, nil
}

var testCodecs = []compress.Codec{&parquet.Snappy, &parquet.Gzip, &parquet.Brotli, &sharedCodec, &parquet.Lz4Raw,
	hadoopLZ4{parquet.LookupCompressionCodec(parquetformat.Lz4)}}

func encodeThrift(t testing.TB, v any) []byte {
	data, err := thrift.Marshal(new(thrift.CompactProtocol), v)
	check(t, err)
	return data
}

func withFooter(body, footer []byte) []byte {
	return slices.Concat(body, footer, binary.LittleEndian.AppendUint32(nil, uint32(len(footer))), []byte("PAR1"))
}

// dataPage has a header that claims size bytes.
func dataPage(t testing.TB, c compress.Codec, e parquetformat.Encoding, values int32, size int, body []byte) []byte {
	stored, err := c.Encode(nil, body)
	check(t, err)
	h := parquetformat.PageHeader{UncompressedPageSize: int32(size), CompressedPageSize: int32(len(stored))}
	h.DataPageHeader.Valid = true
	h.DataPageHeader.V = parquetformat.DataPageHeader{NumValues: values, Encoding: e,
		DefinitionLevelEncoding: parquetformat.RLE, RepetitionLevelEncoding: parquetformat.RLE}
	return append(encodeThrift(t, &h), stored...)
}

func dictionaryPage(t testing.TB, size int, stored []byte) []byte {
	h := parquetformat.PageHeader{Type: parquetformat.DictionaryPage, UncompressedPageSize: int32(size),
		CompressedPageSize: int32(len(stored))}
	h.DictionaryPageHeader.Valid = true
	h.DictionaryPageHeader.V.NumValues = 1
	return append(encodeThrift(t, &h), stored...)
}

func withLength(b []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// keyPages replaces the pages of the keys in a file with keyRows rows.
type keyPages struct {
	cfg   Config
	file  format.DataFile
	ids   RecordColumns
	valid []byte
	// levels begin a page in which no key is null.
	levels []byte
}

const keyRows = 600

func newKeyPages(t testing.TB) *keyPages {
	files := newTestFiles()
	cfg, f := keyedFile(t, files, keyRows)
	ids, err := FindRecordColumns(cfg.Schema)
	check(t, err)
	l, err := newLayout(cfg.Schema)
	check(t, err)
	run := append(binary.AppendUvarint(nil, keyRows<<1), l.byID[ids.Key].definition)
	return &keyPages{cfg, f, ids, files.data[f.URI], withLength(run)}
}

func (k *keyPages) read(t testing.TB, c compress.Codec, pages []byte) (scanErr, mergeErr error) {
	file, err := parquet.OpenFile(bytes.NewReader(k.valid), k.file.Bytes)
	check(t, err)
	keys := &file.Metadata().RowGroups[0].Columns[findLeaf(file.Root(), k.ids.Key).Index()].MetaData
	keys.Codec, keys.DataPageOffset, keys.TotalCompressedSize = c.CompressionCodec(), k.file.Bytes, int64(len(pages))
	keys.TotalUncompressedSize = 100 * keyRows
	files, cfg, f := newTestFiles(), k.cfg, k.file
	files.data[f.URI] = withFooter(slices.Concat(k.valid, pages), encodeThrift(t, file.Metadata()))
	cfg.Files, f.Bytes = files, int64(len(files.data[f.URI]))
	_, mergeErr = Merge(t.Context(), cfg, []format.DataFile{f})
	return ScanKeys(t.Context(), cfg, f, KeyScan{Columns: k.ids, End: f.Rows}, func(*KeyRows) {}), mergeErr
}

func (k *keyPages) expectError(t *testing.T, c compress.Codec, pages []byte, want string) {
	t.Helper()
	scanErr, mergeErr := k.read(t, c, pages)
	if !strings.Contains(fmt.Sprint(scanErr), want) || !strings.Contains(fmt.Sprint(mergeErr), want) {
		t.Errorf("%s: want %q, but the scan gives %v, and the merge %v", c, want, scanErr, mergeErr)
	}
}

func TestAPageDecompressesToAtMostItsDeclaredSize(t *testing.T) {
	k := newKeyPages(t)
	value := withLength(make([]byte, 20))
	body := slices.Concat(k.levels, bytes.Repeat(value, keyRows))
	for _, c := range testCodecs {
		scanErr, mergeErr := k.read(t, c, dataPage(t, c, parquetformat.Plain, keyRows, len(body), body))
		check(t, scanErr)
		check(t, mergeErr)
		for _, size := range []int{0, 100, len(body) - 1} {
			k.expectError(t, c, dataPage(t, c, parquetformat.Plain, keyRows, size, body), "that its header declares")
		}
		stored, err := c.Encode(nil, value)
		check(t, err)
		k.expectError(t, c, dictionaryPage(t, len(value)-1, stored), "that its header declares")
	}
}

func TestEncodingsCannotExpandBeyondTheLimits(t *testing.T) {
	k, c := newKeyPages(t), &parquet.Snappy
	page := func(e parquetformat.Encoding, parts ...[]byte) []byte {
		body := slices.Concat(parts...)
		return dataPage(t, c, e, keyRows, len(body), body)
	}
	deltas := func(first, others int32, count int) []byte {
		values := append([]int32{first}, slices.Repeat([]int32{others}, count-1)...)
		data, err := parquet.DeltaBinaryPacked.EncodeInt32(nil, values)
		check(t, err)
		return data
	}
	const long = 1 << 20
	few, many := deltas(0, 0, keyRows), deltas(0, 0, 10*keyRows)
	packed := append(binary.AppendUvarint(nil, 9<<20<<1|1), make([]byte, 9<<20)...)
	for _, test := range []struct {
		want  string
		pages []byte
	}{
		{"delta-encoded values", page(parquetformat.DeltaBinaryPacked, k.levels, many)},
		{"delta-encoded values", page(parquetformat.DeltaLengthByteArray, k.levels, many)},
		{"delta-encoded values", page(parquetformat.DeltaByteArray, k.levels, few, many)},
		{"bytes in pages", page(parquetformat.DeltaByteArray, k.levels, deltas(0, long, keyRows),
			deltas(long, 0, keyRows), make([]byte, long))},
		{"bytes in pages", page(parquetformat.RLEDictionary, k.levels, []byte{1}, packed)},
		{"bytes of levels", page(parquetformat.Plain, withLength(packed))},
		{"bytes in pages", bytes.Repeat(dictionaryPage(t, maxRangeBytes/2+1, nil), 2)},
		{"values in a page", dataPage(t, c, parquetformat.Plain, pageValuesMax+1, 0, nil)},
	} {
		k.expectError(t, c, test.pages, test.want)
	}
}

func TestMergeDoesNotExpandADictionary(t *testing.T) {
	k, c, value := newKeyPages(t), &parquet.Uncompressed, withLength(make([]byte, 1<<20))
	body := slices.Concat(k.levels, []byte{1}, binary.AppendUvarint(nil, keyRows<<1), []byte{0})
	scanErr, mergeErr := k.read(t, c, slices.Concat(dictionaryPage(t, len(value), value),
		dataPage(t, c, parquetformat.RLEDictionary, keyRows, len(body), body)))
	if scanErr != nil || !strings.Contains(fmt.Sprint(mergeErr), "that the footer implies") {
		t.Errorf("the scan gives %v, and the merge %v", scanErr, mergeErr)
	}
}

func TestEveryCodecAndEncodingIsRead(t *testing.T) {
	for _, c := range append(slices.Clip(testCodecs), &parquet.Uncompressed) {
		for _, e := range []encoding.Encoding{&parquet.Plain, &parquet.RLEDictionary, &parquet.DeltaByteArray,
			&parquet.DeltaLengthByteArray} {
			for version := 1; version <= 2; version++ {
				t.Run(fmt.Sprint(c, e, version), func(t *testing.T) {
					expectKeys(t, e, parquet.Compression(c), parquet.DataPageVersion(version))
				})
			}
		}
	}
	expectKeys(t, &parquet.Plain, parquet.BloomFilters(parquet.SplitBlockFilter(10, "key")),
		parquet.BloomFilterCompression(&parquet.Gzip))
}

// expectKeys writes a file as another program would, and reads it. The keys of its first row group are all null.
func expectKeys(t *testing.T, e encoding.Encoding, options ...parquet.WriterOption) {
	const groupRows, rows = 150, 300
	schema := parquet.NewSchema("table", parquet.Group{
		"key":    parquet.FieldID(parquet.Optional(parquet.Encoded(parquet.String(), e)), 1),
		"offset": parquet.FieldID(parquet.Encoded(parquet.Int(64), &parquet.DeltaBinaryPacked), 2),
	})
	var data bytes.Buffer
	var want, got []string
	w := parquet.NewWriter(&data, append(options, schema, parquet.MaxRowsPerRowGroup(groupRows))...)
	for i := range int64(rows) {
		row := parquet.Row{parquet.NullValue().Level(0, 0, 0), parquet.Int64Value(i).Level(0, 0, 1)}
		if i > groupRows {
			row[0] = parquet.ByteArrayValue(fmt.Append(nil, i*i)).Level(0, 1, 0)
			want = append(want, fmt.Sprint(i*i, i))
		}
		_, err := w.WriteRows([]parquet.Row{row})
		check(t, err)
	}
	check(t, w.Close())
	files, f := newTestFiles(), format.DataFile{URI: "f", Rows: rows, Bytes: int64(data.Len())}
	files.data["f"] = data.Bytes()
	scan := KeyScan{Columns: RecordColumns{Key: 1, Partition: 2, Offset: 2}, End: rows,
		Wanted: [][]byte{[]byte("40000")}}
	check(t, ScanKeys(t.Context(), Config{Files: files}, f, scan, func(r *KeyRows) {
		for i, key := range r.Keys {
			if _, offset := r.Record(i); key != nil {
				got = append(got, fmt.Sprintf("%s %d", key, offset))
			}
		}
	}))
	if !slices.Equal(got, want) {
		t.Errorf("the keys and offsets are %q", got)
	}
}

func FuzzPages(f *testing.F) {
	k := newKeyPages(f)
	lengths, err := parquet.DeltaBinaryPacked.EncodeInt32(nil, make([]int32, keyRows))
	check(f, err)
	body, codecs := slices.Concat(k.levels, lengths, lengths), append(slices.Clip(testCodecs), &parquet.Uncompressed)
	for i, c := range codecs {
		f.Add(uint8(i), dataPage(f, c, parquetformat.DeltaByteArray, keyRows, len(body), body))
	}
	f.Fuzz(func(t *testing.T, codec uint8, pages []byte) {
		scanErr, mergeErr := k.read(t, codecs[int(codec)%len(codecs)], pages)
		for _, err := range []error{scanErr, mergeErr} {
			if err != nil && !strings.Contains(err.Error(), k.file.URI) {
				t.Errorf("the error does not name the file: %v", err)
			}
		}
	})
}
