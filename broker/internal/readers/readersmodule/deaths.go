package readersmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/queueadmin"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// death says why messages have left another queue. Of several messages, the largest value counts.
type death int8

const (
	deathUnknown death = iota // they do not say, have expired after a failure, or their leader runs 0.8.0
	deathByExpiry
	deathByFailure
)

// isFailure returns presumed if the messages do not say.
func (d death) isFailure(presumed bool) bool {
	return d == deathByFailure || d == deathUnknown && presumed
}

// deathIn reads from each offset to the end of its batch. Records that cannot be read locally say nothing.
func deathIn(log *partition.Replica, offsets ...record.Offset) (found death) {
	for _, offset := range offsets {
		if found == deathByFailure || offset < log.LocalStart() {
			continue
		}
		read, _ := log.Read(context.Background(), partition.ReadRequest{Offset: offset, Isolation: record.ReadCommitted})
		_ = anywhere.Records(&api.FetchResult{Read: read.Read}, offset, func(r *record.Record) error {
			switch d := (api.Delivery{Record: *r}); {
			case queueadmin.Failed(&d):
				found = deathByFailure
			case queueadmin.OnlyExpired(&d):
				found = max(found, deathByExpiry)
			}
			return nil
		})
	}
	return found
}
