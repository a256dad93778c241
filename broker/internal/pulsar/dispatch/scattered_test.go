package dispatch_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/dispatch"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/scripts/seed"
)

// Delayed entries and those of slow Key_Shared consumers wait in the same queues as returned ones.
func TestScatteredEntriesCostAboutTheirOwnSize(t *testing.T) {
	const batches, perBatch, valueBytes = 4, 300, 500
	c := brokertest.Start(t, brokertest.Options{Brokers: 3})
	topic := newTopic(t, c, "scattered")
	value := func(offset record.Offset) string { return fmt.Sprintf("%0*d", valueBytes, offset) }
	var ids []record.Offset
	sizes := map[record.Offset]int{}
	for b := range record.Offset(batches) {
		var records []record.Record
		for len(records) < perBatch {
			entry := singles(1)
			if len(records)%10 == 0 {
				entry = batch(3)
			}
			id := b*perBatch + record.Offset(len(records))
			ids, sizes[id] = append(ids, id), len(entry)
			records = append(records, entry...)
		}
		for i := range records {
			records[i].Value = []byte(value(b*perBatch + record.Offset(i)))
			if len(records[i].Headers) == 0 {
				records[i].Headers = []record.HeaderField{pulsar.Writer(-1, -1)}
			}
		}
		topic.send(records)
	}
	consumer := topic.subscribe(pulsar.Shared, 10*batches*perBatch)
	for got := 0; got < len(ids); {
		got += len(topic.next(consumer).Entries)
	}

	leader, err := pulsar.Lead(topic.ctx, topic.leader(), topic.TopicPartition)
	topic.ok(err)
	before := dispatch.BytesRead(leader)
	seed.Rand(t).Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	for returned := range slices.Chunk(ids, 3) {
		consumer.Redeliver(returned, 0)
		var entries []pulsar.Entry
		for len(entries) < len(returned) {
			entries = append(entries, topic.next(consumer).Entries...)
		}
		for i, id := range slices.Sorted(slices.Values(returned)) {
			e := entries[i]
			if e.ID != id || e.Size != sizes[id] || len(e.Records) != e.Size || e.Redeliveries != 1 {
				t.Fatalf("got entry %d of size %d, want entry %d of size %d", e.ID, e.Size, id, sizes[id])
			}
			for n, r := range e.Records {
				topic.equal(string(r.Value), value(id+record.Offset(n)))
			}
		}
	}
	if read, bodies := dispatch.BytesRead(leader)-before, int64(batches*perBatch*valueBytes); read > 5*bodies {
		t.Errorf("%d bytes were read for %d", read, bodies)
	}
}
