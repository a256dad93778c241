package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

// wantFinding checks the verdict of a rule. An empty want means that the rule must find nothing.
func wantFinding(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestShapeRules(t *testing.T) {
	type log = []record.Record
	old, tombstone := record.Record{Key: []byte("k"), Value: []byte("v")}, record.Record{Offset: 1, Key: []byte("k")}
	empty := record.Record{Offset: 2, Key: []byte{}, Value: []byte{}}
	null, late, twice := empty, empty, empty
	null.Value, late.Timestamp, twice.Offset = nil, 1, 3
	m := shapeModel{acked: []written{{Record: old}, {Record: tombstone}, {Record: empty}}}

	wantFinding(t, m.checkLog(0, log{old, tombstone, empty}), "")
	wantFinding(t, m.checkLog(0, log{tombstone, empty}), "lost")
	wantFinding(t, m.checkLog(1, log{tombstone, empty}), "lost")
	wantFinding(t, m.checkRead(log{null}), "changed")
	wantFinding(t, m.checkRead(log{late}), "changed")
	wantFinding(t, m.checkRead(log{empty, old}), "out of order")
	wantFinding(t, m.checkRead(log{empty, twice}), "unexpected")

	m.compacts, m.expires = true, true
	wantFinding(t, m.checkLog(0, log{empty}), "")
	wantFinding(t, m.checkLog(3, nil), "")
	wantFinding(t, m.checkLog(0, log{tombstone}), "lost")
	wantFinding(t, m.checkNewest(log{old, tombstone, empty}), "")
	wantFinding(t, m.checkNewest(log{old, empty}), "resurrected")
}

func TestLargestShapesFillTheBatch(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for _, limit := range []int{1024, 70000, largestBytes} {
		for _, s := range []shape{{records: 1, key: largestSize}, {records: 1, value: largestSize, headers: true}} {
			if got := batchBytes(s.batch(rng, limit)...); got != limit {
				t.Errorf("%+v has %d bytes, want %d", s, got, limit)
			}
		}
	}
}

func TestNewcomerRules(t *testing.T) {
	k := known{version: 10, partitions: 6}
	answer := func(version uint64, partitions int) client.Metadata {
		return client.Metadata{Version: version,
			Topics: []client.TopicMetadata{{Topic: keysTopic, Partitions: make([]client.PartitionMetadata, partitions)}}}
	}
	wantFinding(t, k.checkMetadata(answer(10, 6)), "")
	wantFinding(t, k.checkMetadata(answer(9, 6)), "went back")
	wantFinding(t, k.checkMetadata(answer(10, 1)), "went back")

	key := []byte("key")
	home := record.PartitionForKey(key, 6)
	wantFinding(t, k.checkKey(&client.Record{Key: key, Partition: home}, 6), "")
	wantFinding(t, k.checkKey(&client.Record{Key: key, Partition: record.PartitionForKey(key, 7)}, 7), "")
	wantFinding(t, k.checkKey(&client.Record{Key: key, Partition: (home + 1) % 6}, 6), "left its partition")
}

func TestSubscriptionRules(t *testing.T) {
	s := subscription{fates: []fate{pending, unsent, pending}}
	s.moveTo(2)
	wantFinding(t, s.delivered(0, true), "purged or skipped")
	wantFinding(t, s.delivered(1, true), "")
	wantFinding(t, s.delivered(3, true), "never sent")
	wantFinding(t, s.drained(), "not delivered message 2")
	wantFinding(t, s.delivered(2, false), "")
	wantFinding(t, s.delivered(2, true), "")
	wantFinding(t, s.delivered(2, true), "accepted")
	wantFinding(t, s.drained(), "")
	s.moveTo(0)
	wantFinding(t, s.drained(), "not delivered message 0")
}
