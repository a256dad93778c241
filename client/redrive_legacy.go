package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// legacyRedrive moves the messages through the client, for brokers without the QueueAdmin service. ends may be nil.
func (q *Queue) legacyRedrive(ctx context.Context, allowed []string, ends map[int32]int64) (n int, err error) {
	sources := map[string]bool{q.ref.Queue: true}
	for _, topic := range allowed {
		sources[topic] = true
	}
	if ends == nil {
		if ends, err = q.ends(ctx); err != nil {
			return 0, err
		}
	}
	old := func(m *Message) bool { return m.Offset < ends[m.Partition] }
	var held []*Message // newer ones stay locked until the end, or they would come before the rest again
	defer func() {
		for part := range slices.Chunk(held, 1000) {
			err = errors.Join(err, q.giveBack(part))
		}
	}()
	for {
		messages, err := q.take(ctx, 100, time.Minute, 0)
		if err != nil {
			return n, err
		}
		for i, m := range messages {
			if !old(m) {
				held = append(held, &Message{token: m.token})
				continue
			}
			if err := m.redrive(ctx, sources); err != nil {
				held = append(held, messages[i:]...)
				return n, err
			}
			n++
		}
		if slices.ContainsFunc(messages, old) {
			continue
		}
		if first, err := q.Browse(ctx, 1); err != nil || !slices.ContainsFunc(first, old) {
			return n, err
		}
		if len(messages) == 0 {
			return n, fmt.Errorf("queue %s: some messages remain because they are in flight or delayed: try again later",
				q.ref.Queue)
		}
	}
}

// ends are the offsets that the next messages will have, by partition.
func (q *Queue) ends(ctx context.Context) (map[int32]int64, error) {
	t, err := q.client.Admin().DescribeTopic(ctx, q.ref.Queue)
	ends := map[int32]int64{}
	for _, p := range t.Partitions {
		end, err := q.client.listOffset(ctx, TopicPartition{Topic: q.ref.Queue, Partition: p.Partition}, Latest())
		if err != nil {
			return nil, err
		}
		ends[p.Partition] = end.Offset
	}
	return ends, err
}

// redrive sends a dead letter back. sources are the topics that are known to be right for that; it adds to them.
func (m *Message) redrive(ctx context.Context, sources map[string]bool) error {
	to, back := "", &Record{Key: m.Key, Value: m.Value}
	for _, h := range m.Headers {
		switch {
		case h.Key == DeadLetterQueue:
			to = string(h.Value)
		case !strings.HasPrefix(h.Key, deadLetterHeaders) && h.Key != record.DueHeader:
			back.Headers = append(back.Headers, h)
		}
	}
	if to == "" {
		return fmt.Errorf("%s/%d, offset %d: there is no header %s, so the source queue is unknown",
			m.Topic, m.Partition, m.Offset, DeadLetterQueue)
	}
	if !sources[to] {
		t, err := m.queue.client.Admin().DescribeTopic(ctx, to)
		if err != nil {
			return err
		}
		dead := m.queue.ref.Queue
		leadsHere := func(s TopicSetting) bool { return s.Key == "queue.dead.letter.topic" && s.Value == dead }
		if !slices.ContainsFunc(t.Settings, leadsHere) {
			return fmt.Errorf("%s/%d, offset %d: the message claims to come from %q, whose settings do not name this "+
				"dead-letter queue or cannot be read: allow that topic to redrive it", dead, m.Partition, m.Offset, to)
		}
		sources[to] = true
	}
	if err := m.queue.client.Queue(to).Send(ctx, back); err != nil {
		return err
	}
	return m.Accept(ctx)
}
