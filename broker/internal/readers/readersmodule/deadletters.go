package readersmodule

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/queueadmin"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// searchBytes and searchRecords bound what one trace reads of all dead-letter topics together.
	searchBytes   = 32 << 20
	searchRecords = 100_000
	// A partition with more than searchWhole records is searched from searchSlack before the message's timestamp.
	searchWhole = 10_000
	searchSlack = 5 * time.Minute
	// causeBytesMax bounds the cause of a dead letter, which its consumer may have chosen.
	causeBytesMax = 200
)

// wanted is the search for one reader's dead letter in one topic.
type wanted struct {
	reader *module.Traced
	module.DeadLetterSearch
}

// search is the search of one trace. One goroutine uses it.
type search struct {
	service *Service
	// sinceMs precedes the dead letters, unless the producer's clock was ahead. It is 0 if it is unknown.
	sinceMs                int64
	bytesLeft, recordsLeft int
}

// searchDeadLetters looks for the dead letters of readers that are done. It reads each topic once for all of them.
func (m *Service) searchDeadLetters(ctx context.Context, q module.MessageQuery) {
	ctx, cancel := context.WithTimeout(ctx, traceStepTimeout)
	defer cancel()
	s := search{service: m, bytesLeft: searchBytes, recordsLeft: searchRecords}
	if q.Record != nil && q.Record.Timestamp <= m.host.Now().UnixMilli() {
		s.sinceMs = max(q.Record.Timestamp, searchSlack.Milliseconds()) - searchSlack.Milliseconds()
	}
	byTopic := map[string][]wanted{}
	for _, r := range q.Readers {
		for _, one := range r.Searches {
			byTopic[one.Topic] = append(byTopic[one.Topic], wanted{r, one})
		}
	}
	unfinished := map[*module.Traced]bool{}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		if s.readTopic(ctx, topic, byTopic[topic]) {
			continue
		}
		for _, w := range byTopic[topic] {
			unfinished[w.reader] = true
		}
	}
	for _, r := range q.Readers {
		switch {
		case r.State != readers.Done:
		case unfinished[r]:
			r.Set(readers.Undetermined, fmt.Sprintf("The message is settled, and may be a dead letter. The search for "+
				"one has failed, or has reached its limit of %d records, %d MiB or %v.",
				searchRecords, searchBytes>>20, traceStepTimeout))
		case r.Unsearchable:
			r.Set(readers.Undetermined, "The message is settled, and may be a dead letter. The search needs the record, "+
				"and a dead-letter exchange that leads only to durable queues.")
		case len(r.Searches) > 0:
			r.Reason += " The search has found no dead letter of it."
		}
	}
}

// readTopic returns false if it has not read all records that may be one of the dead letters.
func (s *search) readTopic(ctx context.Context, topic string, list []wanted) (finished bool) {
	t := s.service.route.Metadata.Latest().Topic(topic)
	if t == nil {
		return true
	}
	for _, p := range t.Partitions {
		if !s.readPartition(ctx, p.TP(), list) {
			return false
		}
	}
	return true
}

func (s *search) readPartition(ctx context.Context, tp api.TopicPartition, list []wanted) (finished bool) {
	log := s.service.host.Records
	next, end, err := s.service.bounds(ctx, tp)
	if err != nil {
		return false
	}
	if record.Distance(next, end) > searchWhole && s.sinceMs > 0 {
		first, err := log.ListOffsetAnywhere(ctx, tp, api.Position{Kind: api.PositionTimestamp, Timestamp: s.sinceMs})
		if err != nil || first.Offset < 0 {
			return err == nil
		}
		next = first.Offset
	}
	for next < end && slices.ContainsFunc(list, wanted.open) {
		if s.bytesLeft <= 0 {
			return false
		}
		read, err := log.FetchAnywhere(ctx, api.FetchAnywhereRequest{TopicPartition: tp, Offset: next,
			MaxBytes: s.bytesLeft, Isolation: record.ReadCommitted})
		if err != nil || read.Next <= next {
			return false
		}
		s.bytesLeft -= read.Bytes
		if anywhere.Records(&read, next, func(r *record.Record) error { return s.offer(ctx, tp, r, list) }) != nil {
			return false
		}
		next = read.Next
	}
	return true
}

func (w wanted) open() bool { return w.reader.DeadLetter == nil }

// offer compares a record with the dead letters that are still missing. It fails when the search is to end.
func (s *search) offer(ctx context.Context, tp api.TopicPartition, r *record.Record, list []wanted) error {
	if s.recordsLeft == 0 {
		return context.DeadlineExceeded
	}
	s.recordsLeft--
	for _, w := range list {
		if !w.open() {
			continue
		}
		cause, ok := w.Match(r)
		if !ok {
			continue
		}
		w.reader.DeadLetter = &readers.DeadLetter{TopicPartition: tp, Offset: r.Offset,
			Cause: cause[:min(len(cause), causeBytesMax)]}
		w.reader.Set(readers.DeadLettered, "")
		if w.Ambiguous {
			w.reader.Set(readers.Undetermined, "The message is settled, and a dead letter from its queue has the same "+
				"content. Without a message ID, that may be the dead letter of another message.")
			continue
		}
		w.reader.Deliveries = queueadmin.SourceDeliveries(&api.Delivery{Record: *r})
	}
	return ctx.Err()
}
