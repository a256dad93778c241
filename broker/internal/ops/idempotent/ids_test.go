package idempotent

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func TestRangesOfIDs(t *testing.T) {
	const restoredIn2100, lastRange = 4_102_444_800_000 << 8, portableIDs + 1<<51 - 1
	for _, allocated := range []int64{1, restoredIn2100, portableIDs, lastRange, lastRange + 1<<43} {
		own := OwnID(allocated)
		if IsOwn(allocated) || !IsOwn(own) || Allocated(own) != allocated || Allocated(allocated) != allocated {
			t.Errorf("the broker's ID for %d is %d", allocated, own)
		}
		if own >= portableIDs != (allocated >= portableIDs) {
			t.Errorf("a switchover would copy only one of %d and %d", allocated, own)
		}
	}
}

func TestAdmitClient(t *testing.T) {
	batch := recordtest.Batch(1, 1, recordtest.Producer(7, 0, 0))
	Resumes.Set(batch)
	if err := AdmitClient(batch, NoHint); err != nil {
		t.Fatal(err)
	}
	if h, err := record.Validate(batch); err != nil || HintOf(h) != NoHint {
		t.Errorf("the client's hint became %d: %v", HintOf(h), err)
	}
	err := AdmitClient(recordtest.Batch(1, 1, recordtest.Producer(OwnID(7), 0, 0)), NoHint)
	if api.CodeOf(err) != api.CodeClusterNotAuthorized {
		t.Errorf("a batch with the broker's ID: %v", err)
	}
}
