package httpapi

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// pollRecords is the default number of records in a response, and pollRecordsMax its limit.
const pollRecords, pollRecordsMax = 500, 10_000

func (q *request) poll() error {
	wait := q.millis("wait_ms", waitMsMax)
	r, err := q.newReader(q.number("max", pollRecords, 1, pollRecordsMax))
	if err != nil {
		return err
	}
	ctx, cancel := q.waiting()
	defer cancel()
	ctx, memory := q.server.front.Deliveries.BeginEncoded(ctx, readBytes)
	defer memory.Close()
	memory.AllowShrinking()
	results, err := r.fetch(ctx, wait)
	if err != nil && q.server.front.Stopping.Err() == nil { // a broker that stops still returns the cursor
		return err
	}
	b := []byte(`{"records":[`)
	err = r.each(results, func(partition int32, rec *record.Record) error {
		b = append(r.shown.appendRecord(append(comma(b), '{'), partition, rec), '}')
		// A shrunk poll finishes its batch, for which the next poll would be charged again.
		if len(b) >= 2*readBytes || len(b) >= memory.Shrink(2*readBytes) && endsBatch(results, partition, rec.Offset) {
			return errEnough
		}
		return nil
	})
	if err != nil {
		return err
	}
	b = append(r.cursor.appendTo(append(b, `],"cursor":"`...)), '"')
	q.deliver(memory, append(r.appendWarnings(b), "}\n"...))
	return nil
}

// endsBatch reports whether an offset is the last one of its batch.
func endsBatch(results []api.FetchResult, partition int32, offset record.Offset) bool {
	for i := range results {
		if results[i].Partition != partition {
			continue
		}
		for _, batch := range results[i].Batches {
			if h, err := record.ParseHeader(batch); err == nil && h.LastOffset() >= offset {
				return h.LastOffset() == offset
			}
		}
	}
	return false
}
