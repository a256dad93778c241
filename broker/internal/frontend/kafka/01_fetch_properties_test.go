package kafka

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestCompletedBatchesStayWithinTheFetch(t *testing.T) {
	b := record.NewBuilder(record.BuilderOptions{})
	header := record.HeaderField{Key: properties.MQTTContentType, Value: []byte("a/b")}
	if err := b.Append(record.Record{Headers: []record.HeaderField{header}}); err != nil {
		t.Fatal(err)
	}
	stored, _ := b.Take()
	shared := [][]byte{stored, stored}
	for maxBytes, want := range map[int][2]int{1: {1, 0}, 4 * len(stored): {2, 1}, 1 << 20: {2, 2}} {
		results := []api.FetchResult{{Read: record.Read{Batches: shared}}, {Read: record.Read{Batches: shared}}}
		if !completeBatches(results) || len(shared[0]) != len(stored) || len(results[1].Batches[1]) <= len(stored) {
			t.Fatal("the results must change, and the shared list must not")
		}
		trimBatches(results, maxBytes)
		if got := [2]int{len(results[0].Batches), len(results[1].Batches)}; got != want {
			t.Errorf("within %d bytes: %v batches, want %v", maxBytes, got, want)
		}
	}
}
