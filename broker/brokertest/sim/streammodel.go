package sim

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
)

// streamRecord identifies a record. A key's records are put in the order of n.
type streamRecord struct{ key, n int }

// streamRead is a record, and where a reader found it.
type streamRead struct {
	streamRecord
	at streams.PutResult
}

// checkStream compares the outcomes of puts with what a reader got that finished each parent before its children:
//
//   - An acknowledged record is at the shard and offset of its acknowledgement.
//   - The acknowledged records of a key arrive in the order of their puts.
//   - No record arrives twice, and a refused one never does.
//
// It returns how often a key moved to another shard.
func checkStream(puts map[streamRecord]streams.PutResult, reads []streamRead) (moves int, err error) {
	seen, last := map[streamRecord]bool{}, map[int]streamRead{}
	for _, r := range reads {
		put, returned := puts[r.streamRecord]
		before, follows := last[r.key]
		switch {
		case seen[r.streamRecord]:
			return 0, fmt.Errorf("%+v arrived twice", r)
		case !returned || anywhere.OutcomeUnknown(put.Err):
		case put != r.at:
			return 0, fmt.Errorf("%+v arrived, but its put returned %+v", r, put)
		case follows && before.n > r.n:
			return 0, fmt.Errorf("%+v arrived after %+v", r, before)
		default:
			if last[r.key] = r; follows && before.at.Shard != r.at.Shard {
				moves++
			}
		}
		seen[r.streamRecord] = true
	}
	for r, put := range puts {
		if put.Err == nil && !seen[r] {
			return 0, fmt.Errorf("%+v was acknowledged with %+v, and is missing", r, put)
		}
	}
	return moves, nil
}
