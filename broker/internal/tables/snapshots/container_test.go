package snapshots

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/avro/ocf"
)

// rewritten repeats the first entry of an Avro file.
func rewritten(data []byte, copies int, change func(entry map[string]any), options ...ocf.WriterOpt) []byte {
	r := must(ocf.NewReader(bytes.NewReader(data)))
	var entry map[string]any
	must(0, r.Decode(&entry))
	change(entry)
	properties := map[string][]byte{}
	for key, value := range r.Metadata() {
		if !strings.HasPrefix(key, "avro.") {
			properties[key] = value
		}
	}
	var out bytes.Buffer
	options = append(options, ocf.WithMetadata(properties), ocf.WithSchema(string(r.Metadata()["avro.schema"])))
	w := must(ocf.NewWriter(&out, r.Schema(), options...))
	for range copies {
		must(0, w.Encode(entry))
	}
	must(0, w.Close())
	return out.Bytes()
}

func withPathOf(length int) func(map[string]any) {
	return func(entry map[string]any) {
		entry["data_file"].(map[string]any)["file_path"] = strings.Repeat("a", length)
	}
}

func TestManifestsOfEveryCodecAreRead(t *testing.T) {
	tb := newIntTable(t)
	tb.append(tb.file(nil))
	uri := tb.manifests()[0].FilePath()
	for name, data := range map[string][]byte{
		"snappy":      rewritten(tb.read(uri), 5, withPathOf(9), ocf.WithCodec(ocf.SnappyCodec())),
		"zstandard":   rewritten(tb.read(uri), 5, withPathOf(9), ocf.WithCodec(ocf.MustZstdCodec(nil, nil))),
		"many blocks": rewritten(tb.read(uri), 5, withPathOf(9), ocf.WithBlockCount(1)),
		"large block": rewritten(tb.read(uri), 5, withPathOf(entryBytesMax/3), ocf.WithBlockBytes(blockBytesMax)),
	} {
		if n, err := tb.countWith(uri, data); n != 5 || err != nil {
			t.Errorf("%s: %d files, %v", name, n, err)
		}
	}
}

func TestAvroFilesHaveLimits(t *testing.T) {
	tb := newIntTable(t)
	tb.append(tb.file(nil))
	list, manifest := tb.m.Current().ManifestList, tb.manifests()[0].FilePath()
	long := func(n int) []byte { return binary.AppendVarint(nil, int64(n)) }
	header := func(properties, size int) []byte {
		data := append([]byte(avroMagic), long(properties)...)
		for i := range properties {
			data = append(data, slices.Concat(long(4), fmt.Appendf(nil, "%4d", i), long(size), make([]byte, size))...)
		}
		return data
	}
	snappy := rewritten(tb.read(manifest), 1, withPathOf(9), ocf.WithCodec(ocf.SnappyCodec()))
	huge := append(binary.AppendUvarint(nil, blockBytesMax+1), "check"...)
	for want, c := range map[string]struct {
		uri  string
		data []byte
	}{
		"bytes in its header":      {manifest, header(5, 1<<20)},
		"properties in its header": {manifest, header(headerPropertiesMax+1, 0)},
		"bytes in an entry":        {manifest, rewritten(snappy, 1, withPathOf(entryBytesMax))},
		"bytes in a block":         {manifest, slices.Concat(snappy, long(1), long(blockBytesMax+1))},
		"entries, and the limit":   {list, slices.Concat(tb.read(list), long(int(listLimits.entries)))},
		"decompresses to more than": {manifest,
			slices.Concat(snappy, long(1), long(len(huge)), huge, snappy[len(snappy)-avroSyncBytes:])},
	} {
		if _, err := tb.countWith(c.uri, c.data); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	blocks := rewritten(snappy, 10, withPathOf(1000), ocf.WithCodec(ocf.SnappyCodec()), ocf.WithBlockCount(1))
	_, err := io.ReadAll(newContainer(bytes.NewReader(blocks), contentLimits{entries: 10, bytes: 9000}))
	if !strings.Contains(fmt.Sprint(err), "bytes after decompression") {
		t.Errorf("many small blocks give %v", err)
	}
}
