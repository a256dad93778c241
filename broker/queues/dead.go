package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The headers of a dead letter say where it comes from, and why it is one. The message's own headers stay, too, with
// two exceptions. A dead letter does not expire, so there is no record.ExpiresHeader. And the ID in record.DedupHeader
// tells this death from others: else the dead letter would be a duplicate of an earlier one, or, when it is sent back,
// of the message that it was, and nobody would get it. The headers of an earlier death are replaced, and
// api.DelayHeader, which describes the source queue, is removed.
const (
	deadHeaders        = api.DeadHeaders
	headerQueue        = deadHeaders + "queue"
	headerPartition    = deadHeaders + "partition"
	headerOffset       = deadHeaders + "offset"
	headerReason       = deadHeaders + "reason"
	headerDeliveries   = deadHeaders + "deliveries"
	headerSubscription = deadHeaders + "subscription" // whose workers could not do it, if it has a name
	headerSent         = deadHeaders + "sent"         // the timestamp that the message had, Unix ms
	headerBefore       = deadHeaders + "before"       // the topics in which it died earlier, with commas between them
	headerFirst        = deadHeaders + "first"        // its first delivery, Unix ms; not if there was none
)

// bury appends messages to a dead-letter topic. It returns an error or nil for each.
func (q *Queues) bury(ctx context.Context, from api.TopicPartition, topic string, dead []queue.Dead) []error {
	topic = tenancy.Of(from.Topic).Qualify(tenancy.Local(topic)) // a broker's default names a topic in each tenant
	t, err := q.route.FindTopic(ctx, topic)
	if err != nil {
		err = fmt.Errorf("%s of queue %q: %w", metadata.DeadLetterTopic, from.Topic, err)
		return slices.Repeat([]error{err}, len(dead))
	}
	config := q.route.Metadata.Latest().TopicConfig(t, q.route.ID)
	errs := make([]error, len(dead))
	by, places := map[int32][]record.Record{}, map[int32][]int{}
	for i, d := range dead {
		before := diedIn(&d.Record)
		if slices.Contains(before, tenancy.Local(topic)) {
			errs[i] = fmt.Errorf("%w: it was already dead-lettered from %q and would loop", queue.ErrUnfit, topic)
			continue
		}
		r := deadLetter(from, d, q.cfg.Now())
		p := partitionFor(t, &r, int32(q.spread.among(len(t.Partitions))))
		_, own := settingsIn(q.route.Metadata.Latest(), from.Topic, d.Group)[metadata.DeadLetterTopic]
		if q.isShareGroup(from.Topic, d.Group) && !own {
			r = q.shareDeadLetter(from, d, r.Headers)
		}
		if r.Key == nil && config.IsCompacted() { // its whole batch would be refused
			errs[i] = fmt.Errorf("%w: it has no key, and %q is compacted", queue.ErrUnfit, topic)
			continue
		}
		if len(before) > 0 {
			r.Headers = append(r.Headers, record.HeaderField{Key: headerBefore, Value: []byte(strings.Join(before, ","))})
		}
		by[p], places[p] = append(by[p], r), append(places[p], i)
	}
	var wg panics.WaitGroup
	for p, records := range by {
		wg.Go(func() {
			for i, err := range q.appendDead(ctx, t, p, records) {
				errs[places[p][i]] = err
			}
		})
	}
	wg.Wait()
	return errs
}

// appendDead appends dead letters to a partition. None overtakes an earlier one with its key, unless that is unfit.
func (q *Queues) appendDead(ctx context.Context, t *metadata.Topic, p int32, records []record.Record) []error {
	errs := make([]error, len(records))
	var failed error
	for i, sent := range q.appendRecords(ctx, t, p, records) {
		switch {
		case api.CodeOf(sent.Err) != api.CodeMessageTooLarge:
			errs[i] = sent.Err
		case failed != nil:
			errs[i] = failed
		default: // this record is too large, or an earlier one with its key
			errs[i] = q.buryLarge(ctx, api.TopicPartition{Topic: t.Name, Partition: p}, records[i])
			if !errors.Is(errs[i], queue.ErrUnfit) {
				failed = errs[i]
			}
		}
	}
	return errs
}

// buryLarge appends a dead letter by itself, and compressed: its message may have fitted into the queue only so.
func (q *Queues) buryLarge(ctx context.Context, to api.TopicPartition, r record.Record) error {
	err := q.appendCompressed(ctx, to, r).Err
	if api.CodeOf(err) == api.CodeMessageTooLarge {
		return fmt.Errorf("%w: raise its max.message.bytes: %w", queue.ErrUnfit, err)
	}
	return err
}

// deadLetter makes the record for the dead-letter topic. The record has the time of the death: with the time of the
// message, retention or expiry there could end it at once.
func deadLetter(from api.TopicPartition, d queue.Dead, now time.Time) record.Record {
	from.Topic, d.Group = tenancy.Local(from.Topic), tenancy.Local(d.Group)
	r := record.Record{Timestamp: now.UnixMilli(), Key: d.Record.Key, Value: d.Record.Value}
	r.Headers = slices.DeleteFunc(slices.Clone(d.Record.Headers), func(h record.HeaderField) bool {
		return h.Key == record.ExpiresHeader || h.Key == record.DedupHeader || h.Key == api.DelayHeader || ofDeath(h)
	})
	add := func(key string, value any) {
		r.Headers = append(r.Headers, record.HeaderField{Key: key, Value: []byte(fmt.Sprint(value))})
	}
	if id, ok := d.Record.Header(record.DedupHeader); ok {
		add(record.DedupHeader, fmt.Sprintf("%s\x00%s/%d/%d/%s", id, from.Topic, from.Partition, d.Record.Offset, d.Group))
	}
	add(headerQueue, api.OriginalTopic(from.Topic))
	add(headerPartition, from.Partition)
	add(headerOffset, d.Record.Offset)
	add(headerReason, d.Reason)
	add(headerDeliveries, d.Count)
	if sent, ok := d.Record.Header(headerSent); ok {
		add(headerSent, string(sent))
	} else {
		add(headerSent, d.Record.Timestamp)
	}
	if d.Count > 0 {
		add(headerFirst, d.First.UnixMilli())
	}
	if d.Group != "" {
		add(headerSubscription, d.Group)
	}
	return r
}

func ofDeath(h record.HeaderField) bool { return api.IsDeadLetterHeader(h.Key) }

// diedIn lists the topics that a record has left as a dead letter, by name. Settings alone do not show all circles,
// since those of a subscription count in every queue that it is used with.
func diedIn(r *record.Record) (topics []string) {
	for _, key := range []string{headerBefore, headerQueue, api.ShareDeadHeaders + "topic"} {
		if value, ok := r.Header(key); ok {
			topics = append(topics, strings.Split(string(value), ",")...)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}
