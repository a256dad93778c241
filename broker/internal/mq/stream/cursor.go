package stream

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/selector"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
)

// selectorSteps limits the work of a selector for one message. Beyond it, the message does not match.
const selectorSteps = 100_000

// cursor has the positions of one consumer, and the messages that it has decoded ahead. It belongs to one goroutine.
type cursor struct {
	service  *Service
	queue    *mq.Queue
	options  mq.StreamOptions
	selector *selector.Selector

	positions []position // one, or all partitions in order
	ahead     []mq.Delivery
	// returned has the delivered messages that the client never saw. Only these are delivered again.
	returned map[mq.Token]struct{}
	// lacked is the size of a message that the last fetch had no memory for, or 0. The next fetch may decode one
	// message of up to reserved bytes beyond the budget.
	lacked, reserved int
}

type position struct {
	partition int32
	next      record.Offset // the first offset that is not decoded
	delivered record.Offset // the offset after the last delivery
}

func (c *cursor) positionOf(partition int32) *position {
	return &c.positions[partition-c.positions[0].partition]
}

// grow adds new partitions, from their start.
func (c *cursor) grow(t *metadata.Topic) {
	for p := len(c.positions); c.options.Partition == nil && p < len(t.Partitions); p++ {
		c.positions = append(c.positions, position{partition: int32(p)})
	}
}

// take removes up to count messages. It stops after the one that reaches room, in bytes of memory.
func (c *cursor) take(count, room int) (list []mq.Delivery, size int) {
	n := 0
	for ; n < min(count, len(c.ahead)) && size+n*mq.DeliveryOverhead < room; n++ {
		d := &c.ahead[n]
		p := c.positionOf(d.Token.Partition)
		p.delivered = max(p.delivered, record.Offset(d.Token.Offset+1))
		delete(c.returned, d.Token)
		size += d.Size
	}
	list = slices.Clone(c.ahead[:n])
	c.remove(n)
	return list, size
}

func (c *cursor) remove(n int) {
	for _, d := range c.ahead[:n] {
		c.service.memory.used.Add(-int64(d.Size + mq.DeliveryOverhead))
	}
	clear(c.ahead[:n])
	c.ahead = c.ahead[n:]
	if len(c.ahead) == 0 {
		c.ahead = nil
	}
}

// discard frees the decoded messages. The next fetch reads them again.
func (c *cursor) discard() {
	for _, d := range c.ahead {
		c.rewind(d.Token)
	}
	c.remove(len(c.ahead))
}

func (c *cursor) rewind(to mq.Token) {
	p := c.positionOf(to.Partition)
	p.next = min(p.next, record.Offset(to.Offset))
}

// repeat has delivered messages delivered again, before those that follow them.
func (c *cursor) repeat(tokens []mq.Token) {
	c.discard()
	if c.returned == nil {
		c.returned = map[mq.Token]struct{}{}
	}
	for _, t := range tokens {
		c.returned[t] = struct{}{}
		c.rewind(t)
	}
}

// outcome says what a fetch has achieved.
type outcome uint8

const (
	advanced    outcome = iota // a position has moved
	atEnd                      // all partitions are read
	unavailable                // a partition has failed, and the others are read
	delayed                    // there are records, which are in remote storage or need memory
)

// fill fetches once and decodes messages. credit is the number that the consumer can deliver now.
func (c *cursor) fill(ctx context.Context, t *metadata.Topic, credit int, wait time.Duration) outcome {
	c.grow(t)
	c.lacked = 0
	req := api.FetchRequest{MaxBytes: fetchBytes, MaxWait: wait, Isolation: record.ReadCommitted}
	for _, i := range rand.Perm(len(c.positions)) { // so that a backlog in one partition starves no other
		p := c.positions[i]
		req.Partitions = append(req.Partitions, api.FetchPartition{ID: api.PartitionID(t.Partitions[p.partition].Group),
			TopicPartition: api.TopicPartition{Topic: t.Name, Partition: p.partition}, Offset: p.next, MaxBytes: fetchBytes})
	}
	g := &gate{memory: c.service.memory}
	defer g.close()
	results, err := anywhere.Fetch(memlimit.WithGate(ctx, g), c.service.cfg.Log, req)
	if err != nil {
		return unavailable
	}
	d := decoder{cursor: c, partitioned: len(t.Partitions) > 1, room: aheadBytes, count: aheadBytes}
	if c.service.memory.tight() {
		d.room, d.count = tightBytes, credit
	}
	result := atEnd
	for i := range results {
		read := &results[i]
		p := c.positionOf(read.Partition)
		before := p.next
		if read.Err == nil {
			d.decode(read, p)
		} else {
			c.recover(ctx, read, p)
		}
		switch {
		case p.next != before || result == advanced:
			result = advanced
		case read.Err != nil:
			result = max(result, unavailable)
		case p.next < read.End(record.ReadCommitted):
			result = delayed
		}
	}
	return result
}

// recover moves a position that has left its partition's range: retention has passed it, or the partition has lost its
// end. After other errors, the next fetch tries again.
func (c *cursor) recover(ctx context.Context, read *api.FetchResult, p *position) {
	s := c.service
	if api.CodeOf(read.Err) != api.CodeOffsetOutOfRange {
		s.route.Logger.Debug("reading a stream", "topic", read.Topic, "partition", read.Partition, "error", read.Err)
		return
	}
	first, err := s.offset(ctx, read.TopicPartition, api.PositionEarliest)
	if err == nil && p.next < first {
		p.next = first
		return
	}
	end, err := s.offset(ctx, read.TopicPartition, api.PositionLatest)
	if err == nil && p.next > end {
		p.next, p.delivered = end, end
	}
}

// decoder adds the records of one fetch to a cursor, up to a number of bytes and messages.
type decoder struct {
	*cursor
	partitioned bool
	room, count int
}

var errEnough = errors.New("enough messages are decoded")

func (d *decoder) decode(read *api.FetchResult, p *position) {
	if d.room <= 0 || d.count <= 0 {
		return
	}
	err := anywhere.Records(read, p.next, func(r *record.Record) error { return d.add(r, p) })
	if err == nil {
		p.next = max(p.next, read.Next)
	} else if !errors.Is(err, errEnough) {
		d.skipBatch(read, p, err)
	}
}

func (d *decoder) add(r *record.Record, p *position) error {
	if d.room <= 0 || d.count <= 0 {
		return errEnough
	}
	token := mq.Token{Partition: p.partition, Offset: int64(r.Offset)}
	if _, returned := d.returned[token]; r.Offset < p.delivered && !returned {
		p.next = r.Offset + 1
		return nil
	}
	m := d.message(r, p.partition)
	if size := m.Size(); d.wants(m) {
		if size > tightBytes && d.service.memory.full() {
			if size > d.reserved {
				d.lacked = max(d.lacked, size)
				return errEnough
			}
			d.reserved = 0
		}
		m.Body = bytes.Clone(m.Body)
		d.ahead = append(d.ahead, mq.Delivery{Token: token, Message: m, Count: 1, Size: size, Stream: true})
		d.service.memory.used.Add(int64(size + mq.DeliveryOverhead))
		d.room -= size + mq.DeliveryOverhead
		d.count--
	}
	p.next = r.Offset + 1
	return nil
}

// message replaces the position that a writer may have copied from another stream.
func (d *decoder) message(r *record.Record, partition int32) *mq.Message {
	m := mq.FromRecord(d.queue.Name, r).AsPublished()
	m.DeliveryMode = max(m.DeliveryMode, mq.Transient) // as in RabbitMQ, it is always set
	if m.Headers == nil {
		m.Headers = mq.Table{}
	}
	m.Headers[mq.StreamOffsetHeader] = int64(r.Offset)
	delete(m.Headers, mq.StreamPartitionHeader)
	if d.partitioned {
		m.Headers[mq.StreamPartitionHeader] = partition
	}
	return m
}

func (c *cursor) wants(m *mq.Message) bool {
	if c.options.Filter != nil {
		value, labelled := m.Headers[mq.StreamFilterHeader].(string)
		if labelled && !slices.Contains(c.options.Filter, value) || !labelled && !c.options.MatchUnfiltered {
			return false
		}
	}
	if c.selector == nil {
		return true
	}
	matches, _ := c.selector.MatchesWithin(m.Identifier, selectorSteps)
	return matches
}

// skipBatch passes the batch at a position, because it cannot be decoded.
func (c *cursor) skipBatch(read *api.FetchResult, p *position, cause error) {
	next := read.Next
	for _, b := range read.Batches {
		if h, err := record.ParseHeader(b); err == nil && h.LastOffset() >= p.next {
			next = h.LastOffset() + 1
			break
		}
	}
	c.service.route.Logger.Warn("a stream consumer skips records that cannot be decoded", "topic", read.Topic,
		"partition", read.Partition, "from", p.next, "to", next, "error", cause)
	p.next = max(p.next, next)
}
