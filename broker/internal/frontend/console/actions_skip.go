package console

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A skip is a reset to the offset after a group's next record. A shift by one would leave that record in place if the
// committed offset is that of a transaction marker, or of a record that compaction has removed.

// skipReadsMax and skipReadBytes bound the search for the next record.
const (
	skipReadsMax  = 64
	skipReadBytes = 256 << 10
)

func planSkip(ctx context.Context, b Broker, f form) (plan, error) {
	tp, next, err := f.recordToSkip(ctx, b)
	if err != nil {
		return plan{}, err
	}
	p, err := planReset(ctx, b, f.withTarget("offset", next+1))
	if err != nil {
		return plan{}, err
	}
	p.Text = fmt.Sprintf("Group %s skips 1 record, %d@%d.", f["group"], tp.Partition, next)
	p.Rows[0][slices.Index(p.Heads, "Effect")] = "skips 1" // a reset counts offsets
	p.Notes = slices.DeleteFunc(p.Notes, func(note string) bool { return note == countedByOffsets })
	p.State = fmt.Sprint(tp, next)

	// The broker does not know a group's isolation level, so the operator decides whether to skip more.
	committed, err := nextRecord(ctx, b, tp, next, record.ReadCommitted)
	if err == nil && committed > next {
		p.Warnings = append(p.Warnings, fmt.Sprintf(
			"This record's transaction was aborted. Consumers with read_committed get %d@%d next.", tp.Partition, committed))
		p.Links = append(p.Links, previewLink("Skip that record too", "reset-offsets", "group", f["group"],
			"topic", tp.Topic, "partition", tp.Partition, "to", "offset", "at", committed+1))
	}
	return p, nil
}

func runSkip(ctx context.Context, b Broker, f form) (string, error) {
	_, next, err := f.recordToSkip(ctx, b)
	if err != nil {
		return "", err
	}
	return runReset(ctx, b, f.withTarget("offset", next+1))
}

func (f form) withTarget(to string, at record.Offset) form {
	changed := maps.Clone(f)
	changed["to"], changed["at"] = to, fmt.Sprint(at)
	return changed
}

func (f form) recordToSkip(ctx context.Context, b Broker) (tp api.TopicPartition, next record.Offset, _ error) {
	if err := f.require("partition"); err != nil {
		return tp, 0, err
	}
	req, _, err := f.withTarget("shift", 0).reset(ctx, b, true) // the committed offset, within the log's bounds
	if err != nil {
		return tp, 0, err
	}
	resets, err := b.ResetOffsets(ctx, req)
	if err != nil {
		return tp, 0, err
	}
	tp = resets[0].TopicPartition
	next, err = nextRecord(ctx, b, tp, resets[0].To, record.ReadUncommitted)
	return tp, next, err
}

var errRecordFound = errors.New("a record was found")

// nextRecord returns the offset of the first record that a consumer gets from an offset on.
func nextRecord(
	ctx context.Context, b anywhere.Fetcher, tp api.TopicPartition, from record.Offset, isolation record.Isolation,
) (found record.Offset, _ error) {
	search := func(read *api.FetchResult) error {
		decoders <- struct{}{}
		defer func() { <-decoders }()
		return anywhere.Records(read, from, func(r *record.Record) error {
			found = r.Offset
			return errRecordFound
		})
	}
	for range skipReadsMax {
		read, err := b.FetchAnywhere(ctx,
			api.FetchAnywhereRequest{TopicPartition: tp, Offset: from, MaxBytes: skipReadBytes, Isolation: isolation})
		if err == nil {
			err = search(&read)
		}
		if errors.Is(err, errRecordFound) {
			return found, nil
		}
		if err != nil {
			return 0, err
		}
		if read.Next <= from {
			break
		}
		from = read.Next
	}
	return 0, api.Errorf(api.CodeInvalidRequest, "%s has no record to skip before offset %d",
		placeOf(tp.Topic, tp.Partition), from)
}
