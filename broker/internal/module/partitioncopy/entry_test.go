package partitioncopy

import (
	"maps"
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wire"
)

func TestIdlePartitionsCostAFewBytes(t *testing.T) {
	req := request{step: stepSourceDigests}
	for i := range int32(1000) {
		req.entries = append(req.entries, entry{tp: api.TopicPartition{Topic: "a topic with a long name", Partition: i}})
	}
	results := make([]result, len(req.entries))
	for i := range results {
		results[i].status = statusUnchanged
	}
	if size := len(req.encode()) + len(wire.PutList(nil, results, putResult)); size > 11*len(results) {
		t.Errorf("a request and its reply have %d bytes", size)
	}
}

func FuzzMessages(f *testing.F) {
	k := Key{Subscription: true, Name: "billing"}
	f.Add(request{stepExport, true, []entry{{api.TopicPartition{Topic: "a"}, 1, Want{k, 2, []byte{3}, 4}}}}.encode())
	f.Add(wire.PutList(nil, []result{{statusMore, []byte{1}}}, putResult))
	f.Add(digests{k: 1, {}: 2}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if req, err := decodeRequest(b); err == nil {
			if again, err := decodeRequest(req.encode()); err != nil || !reflect.DeepEqual(again, req) {
				t.Fatalf("%+v became %+v: %v", req, again, err)
			}
		}
		if results, err := decodeResults(b, 1); err == nil {
			again, err := decodeResults(wire.PutList(nil, results, putResult), 1)
			if err != nil || !reflect.DeepEqual(again, results) {
				t.Fatalf("%+v became %+v: %v", results, again, err)
			}
		}
		if d, err := decodeDigests(b); err == nil {
			if again, err := decodeDigests(d.encode()); err != nil || !maps.Equal(again, d) || again.sum() != d.sum() {
				t.Fatalf("%v became %v: %v", d, again, err)
			}
		}
	})
}
