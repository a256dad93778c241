package console

import (
	"context"
	"errors"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/search"
	"github.com/flotilla-log/flotilla/proto/replay"
)

// partitionWarnings say where a read or a reset cannot cover what was asked.
type partitionWarnings []string

// add ignores an empty warning.
func (w *partitionWarnings) add(tp api.TopicPartition, warning string) {
	if warning != "" {
		*w = append(*w, placeOf(tp.Topic, tp.Partition)+": "+warning+".")
	}
}

// missingPaths returns the warnings of a search as sentences.
func missingPaths(matcher *search.Matcher) []string {
	warnings := matcher.Warnings()
	for i, warning := range warnings {
		warnings[i] = strings.ToUpper(warning[:1]) + warning[1:] + "."
	}
	return warnings
}

func (v *recordsView) note(sentence string) { v.Note = strings.TrimSpace(v.Note + " " + sentence) }

// addWarnings is called when all scans have ended.
func (v *recordsView) addWarnings(scans []*scan, matcher *search.Matcher, decoder *schemaDecoder) {
	var ofPage, ofExport partitionWarnings
	for _, s := range scans {
		ofPage.add(s.tp, s.warning)
		if s.bounds.Stable < s.bounds.HighWatermark {
			ofExport.add(s.tp, replay.OpenTransaction(int64(s.bounds.Stable), int64(s.bounds.HighWatermark)))
		}
	}
	v.ExportWarnings = replay.Abridge(ofExport)
	v.Warnings = append(replay.Abridge(ofPage), missingPaths(matcher)...)
	if v.Find != "" && decoder.unavailable != nil {
		v.Warnings = append(v.Warnings, "Matches may be missing, because a schema is unavailable.")
	}
}

// checkStart warns about deleted records. An export from the oldest record misses none, unless its whole range is gone.
func (r *exportRange) checkStart(find replay.Lookup, from, until exportBound) (err error) {
	var warning string
	switch {
	case from.offset >= 0:
		warning, err = find.CheckRetained(int64(from.offset))
	case from.ms != replay.NoTime:
		warning, err = find.CheckTime(from.ms)
	case until.offset > 0:
		warning, err = find.CheckRetained(int64(until.offset) - 1)
	case until.ms != replay.NoTime:
		warning, err = find.CheckTime(until.ms)
	}
	r.warnings.add(r.TopicPartition, warning)
	return err
}

// exportWarnings says what an export will lack.
func (c *Console) exportWarnings(q *request, ranges []exportRange) []string {
	ctx, cancel := context.WithTimeout(q.Context(), scanTime)
	defer cancel()
	var warnings partitionWarnings
	for i := range ranges {
		r := &ranges[i]
		warnings = append(warnings, r.warnings...)
		if c.blockedByTransaction(ctx, q, r) {
			warnings.add(r.TopicPartition, replay.OpenTransaction(int64(r.end), int64(r.wantedEnd)))
		}
	}
	return replay.Abridge(warnings)
}

var errSelected = errors.New("the record is in the range")

// blockedByTransaction reports whether the range has records behind an open transaction. For a range of time it reads
// them, because timestamps need not be in order. Records that it cannot read before ctx ends count as in the range.
func (c *Console) blockedByTransaction(ctx context.Context, q *request, r *exportRange) bool {
	next := max(r.next, r.end)
	timed := r.fromMs != replay.NoTime || r.untilMs != replay.NoTime
	if next >= r.wantedEnd || !timed {
		return next < r.wantedEnd
	}
	endScan, err := c.budgets.reserveScan(ctx, q.who)
	if err != nil {
		return true
	}
	defer endScan()
	for next < r.wantedEnd && ctx.Err() == nil {
		read, err := q.broker.FetchAnywhere(ctx,
			api.FetchAnywhereRequest{TopicPartition: r.TopicPartition, Offset: next, MaxBytes: exportFetchBytes})
		if err != nil || read.Next <= next || r.selectsAny(&read, next) {
			return true
		}
		next = read.Next
	}
	return next < r.wantedEnd
}

func (r *exportRange) selectsAny(read *api.FetchResult, from record.Offset) bool {
	decoders <- struct{}{}
	defer func() { <-decoders }()
	err := anywhere.Records(read, from, func(one *record.Record) error {
		if one.Offset < r.wantedEnd && r.selects(one.Timestamp) {
			return errSelected
		}
		return nil
	})
	return err != nil
}
