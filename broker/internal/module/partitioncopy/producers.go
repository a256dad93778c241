package partitioncopy

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition"
)

// Producers is the sequence numbers of idempotent producers. They are copied only before a planned promotion. After a
// failover they would have gaps, and some clients recover from an unknown producer ID but not from a gap.
var Producers = Kind{Name: "producers/1", Noun: "producer sequence numbers", Method: peercall.MirrorProducers,
	FinalOnly: true, Open: func(_ *replicas.Replica, log *partition.Replica) (Store, error) {
		return producerStore{log}, nil
	}}

// producerStore has one item, with the zero Key.
type producerStore struct{ log *partition.Replica }

func (s producerStore) SourceDigests() (map[Key]uint64, error) {
	table, _ := s.log.ExportProducers()
	if table == nil {
		return nil, nil
	}
	return map[Key]uint64{{}: Digest(table)}, nil
}

func (s producerStore) TargetDigests() (map[Key]uint64, error) { return s.SourceDigests() }

func (producerStore) Base(Key) ([]byte, error) { return nil, nil }

// Seal does nothing, because a read-only partition accepts no batch.
func (producerStore) Seal(context.Context, []Key) error { return nil }

func (s producerStore) Export(w Want) (patch []byte, more bool, err error) {
	table, end := s.log.ExportProducers()
	if end != w.End { // the promotion notices the new records, and repeats the round
		return nil, false, nil
	}
	return w.Whole(table), false, nil
}

func (s producerStore) Import(ctx context.Context, patches []Patch) []error {
	errs := make([]error, len(patches))
	for i, p := range patches {
		errs[i] = s.log.ImportProducers(ctx, p.Data)
	}
	return errs
}
