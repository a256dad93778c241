package stored

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func decode(t *testing.T, ledger pulsar.Ledger, b *record.Builder) []record.Record {
	batch, err := b.Build()
	check(t, err)
	records, err := ledger.Decode(batch, math.MaxInt32)
	check(t, err)
	return records
}

func TestCopiesLoseTheirState(t *testing.T) {
	isState := func(h record.HeaderField) bool {
		return strings.HasPrefix(h.Key, "pulsar:") && !strings.HasPrefix(h.Key, "pulsar:property:")
	}
	for _, c := range []struct {
		from, to pulsar.Ledger
		writer   record.HeaderField
	}{{5, 6, pulsar.Writer(7, 3)}, {5, 1, pulsar.Writer(7, 3)}, {1, 6, record.HeaderField{}}} {
		for _, sent := range samples() {
			m, original := new(wire.Metadata), record.NewBuilder(record.BuilderOptions{ProducerID: 7, BaseSequence: 3})
			payload, err := m.Decode(sent)
			check(t, err)
			check(t, (&Unpacker{Writer: c.writer}).Unpack(original, m, payload))
			records := decode(t, c.from, original)
			if got := Append(nil, new(pulsar.FirstEntry(records, 10)), math.MaxInt); !bytes.Equal(got, sent) {
				t.Errorf("the original is %q, want %q", got, sent)
			}
			copies := record.NewBuilder(record.BuilderOptions{ProducerID: 8, BaseSequence: 3})
			for _, r := range records {
				check(t, copies.Append(r))
			}
			for i, r := range decode(t, c.to, copies) {
				if want := slices.DeleteFunc(records[i].Headers, isState); !reflect.DeepEqual(r.Headers, want) {
					t.Errorf("ledger %d to %d: the copy has %q, want %q", c.from, c.to, r.Headers, want)
				}
			}
		}
	}
}

func TestForeignPropertiesAreText(t *testing.T) {
	e := pulsar.FirstEntry([]record.Record{{Headers: []record.HeaderField{
		{Key: "span", Value: []byte{0xff, 0xfe}}, {Key: "a\xff", Value: []byte("é\n")}, {}}}}, 1)
	var m wire.Metadata
	_, err := m.Decode(Append(nil, &e, math.MaxInt))
	check(t, err)
	want := []wire.Property{{Key: "span", Value: []byte("//4=")}, {Key: "a\uFFFD", Value: []byte("é\n")},
		{Value: []byte{}}}
	if !reflect.DeepEqual(m.Properties, want) {
		t.Errorf("got %q", m.Properties)
	}
}

// A record of any shape becomes chunks that fit and that hold its value.
func FuzzSplit(f *testing.F) {
	f.Add(uint16(3), uint16(50_000), uint16(10), uint8(2))
	f.Add(uint16(50_000), uint16(0), uint16(0), uint8(0))
	f.Add(uint16(0), uint16(5000), uint16(300), uint8(200))
	f.Fuzz(func(t *testing.T, key, value, header uint16, headers uint8) {
		const limit = 2000
		r := record.Record{Key: make([]byte, key), Value: bytes.Repeat([]byte("abcdefg"), int(value)/7),
			Headers: slices.Repeat([]record.HeaderField{{Key: "h", Value: make([]byte, header)}}, int(headers))}
		var joined []byte
		chunks := Split(new(pulsar.FirstEntry([]record.Record{r}, 1)), limit)
		for i, chunk := range chunks {
			m, content := new(wire.Metadata), chunk.Append(nil)
			payload, err := m.Decode(content)
			check(t, err)
			joined = append(joined, payload...)
			if !Fits(content, limit) || len(chunks) > 1 && (int(*m.Chunk) != i || int(m.Chunks) != len(chunks)) {
				t.Fatalf("chunk %d of %d has %d bytes: %+v", i, len(chunks), len(content), m)
			}
			marked := slices.ContainsFunc(m.Properties, func(p wire.Property) bool { return p.Key == omittedProperty })
			if !marked && (len(m.Key) != len(r.Key) || len(m.Properties) != len(r.Headers)) {
				t.Fatal("a key or property is missing without notice")
			}
		}
		if len(chunks) == 0 || !bytes.Equal(joined, r.Value) {
			t.Fatalf("%d chunks hold %d of %d bytes", len(chunks), len(joined), len(r.Value))
		}
	})
}
