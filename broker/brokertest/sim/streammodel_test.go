package sim

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
)

func TestStreamModel(t *testing.T) {
	a, b := streamRead{}, streamRead{streamRecord{n: 1}, streams.PutResult{Shard: 1}}
	refused, unknown := streamRead{streamRecord: streamRecord{n: 2}}, streamRead{streamRecord: streamRecord{n: 3}}
	puts := map[streamRecord]streams.PutResult{a.streamRecord: a.at, b.streamRecord: b.at,
		refused.streamRecord: {Err: &api.Error{Code: api.CodeThrottled}},
		unknown.streamRecord: {Err: &api.Error{Code: api.CodeRequestTimedOut}}}
	if moves, err := checkStream(puts, []streamRead{a, b, unknown}); moves != 1 || err != nil {
		t.Errorf("%d moves: %v", moves, err)
	}
	for name, reads := range map[string][]streamRead{"lost": {a}, "reordered": {b, a}, "refused": {a, b, refused},
		"duplicated": {a, b, unknown, unknown}, "misplaced": {a, {streamRecord: b.streamRecord}}} {
		if _, err := checkStream(puts, reads); err == nil {
			t.Errorf("a %s record passed", name)
		}
	}
}
