package commit

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/proto/record"
)

// StartProperty has the offset at which the table began in each partition, as a JSON array. A partition without an
// entry began at 0. It is a stored format, and never changes.
const StartProperty = "flotilla.start"

// findStart returns the progress of a new table.
func (c *committer) findStart(ctx context.Context) (progress, error) {
	var start progress
	if c.src.Settings.Upsert {
		start.Upsert = &upsertProgress{Keys: keyProgress{Identified: c.src.KeyIDs, Audited: c.src.KeyIDs}}
	}
	start = start.continuedBy(&c.src)
	req := convert.Request{AtEnd: c.src.Settings.StartAtEnd}
	if c.src.Replaces {
		if c.src.Start == nil && req.AtEnd {
			return start, stopUnknownStart()
		}
		for i := range min(len(start.Positions), len(c.src.Start)) {
			start.Positions[i].Next = c.src.Start[i]
		}
		// The positions do not move, so records that have been deleted meanwhile count as missed.
		req = convert.Request{Strict: true}
	}
	err := c.check(ctx, &start, req)
	return start, err
}

func encodeStart(start *progress) string {
	offsets := start.next(1)
	for len(offsets) > 1 && offsets[len(offsets)-1] == 0 {
		offsets = offsets[:len(offsets)-1]
	}
	data, _ := json.Marshal(offsets) // It has only integers.
	return string(data)
}

// parseStart returns nil if the value is missing or impossible.
func parseStart(value string, partitions int) (offsets []record.Offset) {
	err := json.Unmarshal([]byte(value), &offsets)
	if err != nil || len(offsets) == 0 || len(offsets) > partitions || slices.Min(offsets) < 0 {
		return nil
	}
	return offsets
}
