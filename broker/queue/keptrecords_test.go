package queue

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestDesksShareAnAllowanceForRecords(t *testing.T) {
	memory := NewMemoryPool(keptShare*4<<20, hclog.NewNullLogger())
	leader, records := &term{account: memory.Open("jobs")}, []record.Record{{Value: make([]byte, 1e6)}}
	var keeping []*desk
	for range 100 {
		d := &desk{t: leader, shelf: shelf{records: records}}
		d.limitRecords()
		if d.shelf.records != nil {
			keeping = append(keeping, d)
		}
	}
	if len(keeping) != 4 {
		t.Errorf("%d desks keep 1 MB each, with an allowance of 4 MiB", len(keeping))
	}
	for _, d := range keeping {
		d.dropRecords()
	}
	if left := memory.kept.Load(); left != 0 {
		t.Errorf("%d bytes are counted after all desks have closed", left)
	}
}
