package queueadmin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// DescribedMax bounds the queues of one call of DescribeDeadLetters.
	DescribedMax = 1000
	// sourcesMax bounds the sources that are named for one dead-letter queue.
	sourcesMax = 100

	// A count reads at most tallyMessages and about tallyBytes of each target, and about callBytes of all targets.
	tallyMessages = 10_000
	tallyBytes    = 4 << 20
	callBytes     = 32 << 20
	// messageOverhead is charged for each message that is read, so that empty ones use up the budgets too.
	messageOverhead = 64
)

// DeadLetters describes the part that a queue or subscription has in dead-lettering.
type DeadLetters struct {
	// Targets are the topics that can get its dead letters.
	Targets []Target
	// Sources are the first queues and subscriptions, by name, whose dead letters can go to this queue. SourceCount counts
	// all of them.
	Sources     []DeadLetterSource
	SourceCount int
	// Incomplete says that the AMQP topology was unavailable, so that routes through exchanges are missing.
	Incomplete bool
}

// Target is a topic that gets dead letters.
type Target struct {
	Topic   string
	IsQueue bool
	// Messages counts the dead letters that come from the described queue, although the target may have other sources. In
	// a queue it counts those that are not acknowledged, and in another topic those that retention has kept. It is -1 if
	// the target could not be read.
	Messages int64
	// AtLeast says that the target was read only in part.
	AtLeast bool
}

// DeadLetterSource is a queue or a subscription.
type DeadLetterSource struct {
	api.QueueRef
	IsQueue bool
}

// Name is the name of the subscription, or else that of the queue.
func (s DeadLetterSource) Name() string { return cmp.Or(s.Subscription, s.Queue) }

// DescribeDeadLetters describes each of some queues and subscriptions. It receives nothing. It attributes a dead letter
// by its headers, because several sources may share a target. The count of a large target that changes can be as old
// as tallyBytes / rereadBytesPerSecond.
func DescribeDeadLetters(ctx context.Context, b api.Broker, kept *Tallies, refs []api.QueueRef) ([]DeadLetters, error) {
	if len(refs) > DescribedMax {
		return nil, api.Errorf(api.CodeInvalidRequest, "a request can name at most %d queues", DescribedMax)
	}
	all, err := findRoutes(ctx, b, refs)
	if err != nil {
		return nil, err
	}
	counter := newLetterCounter(b, kept, time.Now())
	sources := all.sourcesOf(refs)
	out := make([]DeadLetters, len(refs))
	for i, ref := range refs {
		from, err := all.routeOf(ctx, b, ref)
		if err != nil {
			return nil, err
		}
		list := sources[ref]
		out[i] = DeadLetters{Sources: list[:min(len(list), sourcesMax)], SourceCount: len(list) + all.unlisted[ref],
			Incomplete: all.incomplete}
		for _, topic := range from.targets {
			target := Target{Topic: topic, IsQueue: all.addQueue(ctx, b, api.QueueRef{Queue: topic}), Messages: -1}
			if t := counter.tallyOf(ctx, topic, target.IsQueue); t != nil {
				target.Messages, target.AtLeast = t.from(ref, from.amqpName), t.partial
			}
			out[i].Targets = append(out[i].Targets, target)
		}
	}
	return out, nil
}

// sourcesOf returns the sources of each of some queues, sorted by name.
func (r *routes) sourcesOf(refs []api.QueueRef) map[api.QueueRef][]DeadLetterSource {
	sources := map[api.QueueRef][]DeadLetterSource{}
	for _, ref := range refs {
		sources[ref] = nil
	}
	for source, from := range r.bySource {
		for _, topic := range from.targets {
			target := api.QueueRef{Queue: topic}
			if list, wanted := sources[target]; wanted {
				sources[target] = append(list, DeadLetterSource{source, r.queues[source]})
			}
		}
	}
	for _, list := range sources {
		slices.SortFunc(list, func(a, b DeadLetterSource) int { return cmp.Compare(a.Name(), b.Name()) })
	}
	return sources
}

// origin is where a dead letter claims to come from: an AMQP queue, or a topic and perhaps a subscription. Headers have
// names without a tenant's prefix.
type origin struct{ amqpQueue, topic, subscription string }

func originOf(r *record.Record) origin {
	d := api.Delivery{Record: *r}
	if m := amqpLetter(&d); m != nil {
		return origin{amqpQueue: m.DeathQueue()}
	}
	topic, native := r.Header(sourceHeader)
	subscription, _ := r.Header(api.DeadHeaders + "subscription")
	if !native {
		topic, _ = r.Header(api.ShareDeadHeaders + "topic")
		subscription, _ = r.Header(api.ShareDeadHeaders + "group")
	}
	return origin{topic: string(topic), subscription: string(subscription)}
}

// tally counts the messages of one target by their origins.
type tally struct {
	byOrigin        map[origin]int64
	messages, bytes int
	partial         bool
	extent          extent // of the target, just before it was read
	readAt          time.Time
}

func (t *tally) from(ref api.QueueRef, amqpName string) int64 {
	n := t.byOrigin[origin{topic: tenancy.Local(ref.Queue), subscription: tenancy.Local(ref.Subscription)}]
	if amqpName != "" {
		n += t.byOrigin[origin{amqpQueue: amqpName}]
	}
	return n
}

var errTallyFull = errors.New("the count has reached its limit")

func (t *tally) add(r *record.Record) error {
	if t.messages == tallyMessages || t.bytes >= tallyBytes {
		return errTallyFull
	}
	t.byOrigin[originOf(r)]++
	t.messages++
	t.bytes += messageOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		t.bytes += len(h.Key) + len(h.Value)
	}
	return nil
}

// letterCounter serves one call, and looks at each target at most once.
type letterCounter struct {
	b         api.Broker
	kept      *Tallies
	now       time.Time
	tallies   map[string]*tally
	bytesLeft int
}

func newLetterCounter(b api.Broker, kept *Tallies, now time.Time) letterCounter {
	return letterCounter{b: b, kept: kept, now: now, tallies: map[string]*tally{}, bytesLeft: callBytes}
}

// tallyOf returns nil if the target cannot be read.
func (c *letterCounter) tallyOf(ctx context.Context, topic string, isQueue bool) *tally {
	if _, known := c.tallies[topic]; !known && may(c.b, api.OpRead, api.ResourceTopic, topic) {
		c.tallies[topic] = c.count(ctx, topic, isQueue)
	}
	return c.tallies[topic]
}

// count reads a target unless it is empty or an earlier count still serves.
func (c *letterCounter) count(ctx context.Context, topic string, isQueue bool) *tally {
	found := c.b.Metadata([]string{topic}).Topics
	if len(found) == 0 || len(found[0].Partitions) == 0 { // a missing target has no letters
		return &tally{}
	}
	key, partitions := tallyKey{found[0].ID, isQueue}, int32(len(found[0].Partitions))
	current, err := c.extentOf(ctx, topic, isQueue, partitions)
	earlier := c.kept.get(key)
	switch {
	case err != nil:
		return nil
	case current.messages == 0:
		c.kept.put(key, nil)
		return &tally{}
	case earlier != nil && earlier.serves(current, c.now):
		return earlier
	case c.bytesLeft <= 0: // a later call reads it, because the other targets then cost nothing
		return cmp.Or(earlier, &tally{partial: true})
	}
	t := &tally{byOrigin: map[origin]int64{}, extent: current, readAt: c.now}
	err = c.read(ctx, topic, isQueue, partitions, t)
	c.bytesLeft -= t.bytes
	t.partial = err != nil
	if t.partial && !errors.Is(err, errTallyFull) {
		if t.bytes == 0 {
			return nil
		}
		t.extent = extent{} // the read is repeated as after a change
	}
	if isQueue && !t.partial && int64(t.messages) != current.messages { // the queue has changed during the read
		t.extent = extent{}
	}
	c.kept.put(key, t)
	return t
}

func (c *letterCounter) extentOf(ctx context.Context, topic string, isQueue bool, partitions int32) (extent, error) {
	if isQueue {
		n, err := c.b.CountMessages(ctx, api.QueueRef{Queue: topic})
		return extent{n.Ready + n.Locked + n.Waiting + n.Later + n.Dead, n.Oldest.UnixMilli()}, err
	}
	var e extent
	for p := range partitions {
		tp := api.TopicPartition{Topic: topic, Partition: p}
		first, err := c.b.ListOffsetAnywhere(ctx, tp, api.Position{Kind: api.PositionEarliest})
		if err != nil {
			return e, err
		}
		end, err := c.b.ListOffsetAnywhere(ctx, tp, api.Position{Kind: api.PositionLatest})
		if err != nil {
			return e, err
		}
		gaps, err := record.FindGaps(first.Offset, end.Offset, anywhere.ReadFunc(ctx, c.b, tp))
		if err != nil {
			return e, err
		}
		e.messages += gaps.Distance(first.Offset, end.Offset)
		e.oldest += int64(first.Offset)
	}
	return e, nil
}

func (c *letterCounter) read(ctx context.Context, topic string, isQueue bool, partitions int32, t *tally) error {
	readPartition := c.fetch
	if isQueue {
		readPartition = c.browse
	}
	for p := range partitions {
		if t.bytes >= tallyBytes {
			return errTallyFull
		}
		if err := readPartition(ctx, api.TopicPartition{Topic: topic, Partition: p}, t); err != nil {
			return err
		}
	}
	return nil
}

// browse adds the unacknowledged messages of a queue's partition.
func (c *letterCounter) browse(ctx context.Context, tp api.TopicPartition, t *tally) error {
	req := api.BrowseRequest{QueueRef: api.QueueRef{Queue: tp.Topic}, Partition: tp.Partition, Max: api.MaxReceive}
	for {
		messages, err := c.b.BrowseMessages(ctx, req)
		if err != nil || len(messages) == 0 {
			return err
		}
		for i := range messages {
			if err := t.add(&messages[i].Record); err != nil {
				return err
			}
			req.From = max(req.From, messages[i].Offset+1)
		}
	}
}

// fetch adds the committed records of a partition.
func (c *letterCounter) fetch(ctx context.Context, tp api.TopicPartition, t *tally) error {
	const fetchBytes = 1 << 20
	first, err := c.b.ListOffsetAnywhere(ctx, tp, api.Position{Kind: api.PositionEarliest})
	if err != nil {
		return err
	}
	for from := first.Offset; ; {
		results, err := anywhere.Fetch(ctx, c.b, api.FetchRequest{MaxBytes: fetchBytes, Isolation: record.ReadCommitted,
			Partitions: []api.FetchPartition{{TopicPartition: tp, Offset: from, MaxBytes: fetchBytes}}})
		if err != nil {
			return err
		}
		read := &results[0]
		if read.Err != nil {
			return read.Err
		}
		before := t.bytes
		err = anywhere.Records(read, from, t.add)
		t.bytes = max(t.bytes, before+read.Bytes) // aborted records count too
		switch {
		case err != nil, read.Next >= read.Stable:
			return err
		case read.Next <= from, t.bytes >= tallyBytes:
			return errTallyFull
		}
		from = read.Next
	}
}
