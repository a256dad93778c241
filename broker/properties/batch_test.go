package properties_test

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

// oldEnvelope is what level 9 stored for the exchange "x", the routing key "a.b" and the content type "t/t".
var oldEnvelope = record.HeaderField{Key: properties.AMQPEnvelope, Value: []byte("\x01\x01x\x03a.b\x80\x00\x03t/t")}

func batchOf(t testing.TB, c record.Compression, records ...record.Record) []byte {
	b := record.NewBuilder(record.BuilderOptions{BaseOffset: 7, ProducerID: 3, BaseSequence: 5, Compression: c})
	for _, r := range records {
		if err := b.Append(r); err != nil {
			t.Fatal(err)
		}
	}
	batch, err := b.Take()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

func mixedBatch(t testing.TB) []byte {
	return batchOf(t, record.None,
		record.Record{Timestamp: 5, Key: []byte("k")},
		record.Record{Timestamp: 9, Value: []byte("v"), Headers: []record.HeaderField{{Key: "own"}, oldEnvelope}},
		record.Record{Timestamp: 1, Headers: []record.HeaderField{{Key: properties.MQTTExpiry, Value: []byte("2")}}})
}

func TestCompleteBatch(t *testing.T) {
	stored := mixedBatch(t)
	completed := properties.CompleteBatch(stored)
	want := batchOf(t, record.None,
		record.Record{Timestamp: 5, Key: []byte("k")},
		record.Record{Timestamp: 9, Value: []byte("v"), Headers: []record.HeaderField{{Key: "own"}, oldEnvelope,
			{Key: "content-type", Value: []byte("t/t")}, {Key: "flotilla-routing-key", Value: []byte("a.b")}}},
		record.Record{Timestamp: 1, Headers: []record.HeaderField{{Key: properties.MQTTExpiry, Value: []byte("2")},
			{Key: "flotilla-expires", Value: []byte("2001")}}})
	if !bytes.Equal(completed, want) || !bytes.Equal(stored, mixedBatch(t)) {
		t.Fatalf("got  %q\nwant %q", completed, want)
	}
	corrupt := bytes.Replace(stored, []byte("own"), []byte("owl"), 1)
	plain := batchOf(t, record.None, record.Record{Headers: []record.HeaderField{{Key: "own", Value: []byte("sqs:id")}}})
	for name, batch := range map[string][]byte{"complete": completed, "corrupt": corrupt, "plain": plain} {
		if got := properties.CompleteBatch(batch); &got[0] != &batch[0] {
			t.Errorf("a %s batch was copied", name)
		}
	}
	if n := testing.AllocsPerRun(10, func() { properties.CompleteBatch(plain) }); n > 0 {
		t.Errorf("%v allocations for a batch without properties", n)
	}
}

func FuzzCompleteBatch(f *testing.F) {
	f.Add(mixedBatch(f))
	f.Fuzz(func(t *testing.T, batch []byte) {
		if len(batch) >= record.HeaderSize { // a valid checksum lets the input reach the parser
			batch = bytes.Clone(batch)
			sum := record.Checksum(batch)
			copy(batch[17:], []byte{byte(sum >> 24), byte(sum >> 16), byte(sum >> 8), byte(sum)})
		}
		completed := properties.CompleteBatch(batch)
		if bytes.Equal(completed, batch) {
			return
		}
		want, _ := record.Decode(batch, 1<<20)
		for i := range want {
			want[i].Headers = properties.Complete(&want[i])
		}
		got, err := record.Decode(completed, 1<<20)
		if err != nil || !record.Intact(completed) || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %v, %v; want %v", got, err, want)
		}
	})
}
