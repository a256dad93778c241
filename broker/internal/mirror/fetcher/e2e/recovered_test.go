package e2e

import (
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

func TestFollowsARecoveredSourceAndKeepsItsLostRecords(t *testing.T) {
	r := newRig(t)
	r.topic("source")
	r.c.Produce("source", 0, "kept", "lost", "lost")
	p := r.mirror("mirror", "source")
	f := r.start(p)
	r.await(f, at(3))
	f.Close()
	recovered := r.topic("recovered")
	r.c.Produce("recovered", 0, "kept")
	r.must(nil, recovered.SkipOffsets(t.Context(), 1+record.RecoveryGap))
	r.c.Produce("recovered", 0, "new")
	p.SourceTopic = "recovered"
	r.await(r.start(p), at(2+record.RecoveryGap))
	if records, _ := r.committed(p.Replica); len(records) != 4 {
		t.Errorf("the mirror has %q", records)
	}
}
