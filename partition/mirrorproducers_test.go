package partition

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
)

func importedProducer(id int64) importProducersCommand {
	p := producer{id: id, n: 1}
	p.batches[0] = remembered{base: 4, sequence: 9, count: 1}
	return importProducersCommand{end: 5, producers: []producer{p}}
}

func TestImportedProducersHoldForOneEnd(t *testing.T) {
	c := importedProducer(FirstPortableProducerID)
	mirrorAt := func(end record.Offset) *state {
		return &state{snapshot: snapshot{next: end, mirror: mirrorState{role: Role{ModeMirror, 1}}}}
	}
	if c.apply(&mirrorAt(6).snapshot) || c.apply(&snapshot{next: 5}) {
		t.Error("a mirror with another end, or a writable partition, has taken the producers")
	}
	promoted := mirrorAt(5)
	c.apply(&promoted.snapshot)
	roleCommand{role: Role{ModePromoting, 2}}.apply(&promoted.snapshot, 0)
	roleCommand{role: Role{ModeWritable, 2}}.apply(&promoted.snapshot, 0)
	if view := promoted.producers.get(FirstPortableProducerID).view(); view.next != 10 {
		t.Errorf("after the promotion, the producer is %+v", view)
	}
	grown := mirrorAt(5)
	c.apply(&grown.snapshot)
	if err := grown.applyMirrored(record.Header{Count: 1}, &raft.Log{}); err != nil || grown.producers.len() > 0 {
		t.Errorf("after another batch, there are %d producers: %v", grown.producers.len(), err)
	}
	if _, err := decodeCommand(importedProducer(7).encode()); err == nil {
		t.Error("a producer ID that this cluster may have allocated is accepted")
	}
}

func FuzzImportProducers(f *testing.F) {
	f.Add(importedProducer(FirstPortableProducerID).appendTable(nil))
	f.Fuzz(func(t *testing.T, table []byte) {
		r := reader{b: table}
		c := r.importProducersCommand()
		if r.end() != nil {
			return
		}
		s := snapshot{next: c.end, mirror: mirrorState{role: Role{ModeMirror, 1}}}
		c.apply(&s)
		restored, err := decodeSnapshot(s.encode())
		if err != nil || !bytes.Equal(restored.encode(), s.encode()) {
			t.Fatalf("the checkpoint does not restore: %v", err)
		}
	})
}
