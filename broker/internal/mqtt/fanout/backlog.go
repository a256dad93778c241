package fanout

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Only a record's key tells whether a filter matches it, so a backlog is counted by reading the log. One count reads
// at most the last countRecords of a partition, and countBytes of them.
const (
	countRecords = 50_000
	countBytes   = 16 << 20
)

// Backlog counts the messages of one partition that a session or a shared subscription has yet to be sent.
type Backlog struct {
	ClientID string
	// Subscriptions must all read the partition. Each begins at its Since, and not before From.
	Subscriptions []state.Subscription
	From          record.Offset
	// AtQoS0 also counts the messages that would be delivered at QoS 0, which are not kept for a session.
	AtQoS0 bool

	// Known is false if the backlog begins too far back. First is the offset of its oldest message, if it has any.
	Known    bool
	Messages int64
	First    record.Offset

	next record.Offset // follows the last message that was counted
}

// counted is a subscription of a Backlog.
type counted struct {
	*state.Subscription
	of *Backlog
}

// Count fills in the backlogs of a partition that ends at an offset.
func (h *Hub) Count(ctx context.Context, source *rules.Source, end record.Offset, backlogs []*Backlog) error {
	var tree filter.Tree[counted]
	offset := end
	for _, b := range backlogs {
		begin := end
		for i := range b.Subscriptions {
			begin = min(begin, max(b.Subscriptions[i].Since[source.ID], b.From))
		}
		b.From, b.Known = begin, record.Distance(begin, end) <= countRecords
		if !b.Known {
			continue
		}
		offset = min(offset, begin)
		for i := range b.Subscriptions {
			tree.Add(b.Subscriptions[i].Filter, counted{&b.Subscriptions[i], b})
		}
	}
	for left := countBytes; offset < end && left > 0; left -= scanBytes {
		read := h.cfg.Log.Fetch(ctx, source, offset, scanBytes, 0)
		if start := logStart(read.Err); start > offset {
			offset = start
			continue
		}
		if read.Err != nil {
			return read.Err
		}
		if read.Next <= offset { // an open transaction holds back the rest
			return nil
		}
		h.walk(source, &read, func(r *record.Record) {
			if r.Offset >= offset && r.Offset < end {
				countRecord(&tree, source, r)
			}
		})
		offset = read.Next
	}
	for _, b := range backlogs {
		b.Known = b.Known && (offset >= end || b.From >= end)
	}
	return nil
}

// countRecord follows feed.match and Subscriber.offer.
func countRecord(tree *filter.Tree[counted], source *rules.Source, r *record.Record) {
	name, at := source.Name(r.Key), state.Ref{Partition: source.ID, Offset: r.Offset}
	if source.Named == "" && mqtt.IsNamed(name) {
		return
	}
	var m *mqtt.Message
	matchRecord(tree, source, r, name, func(sub counted) {
		b := sub.of
		if r.Offset < max(b.From, b.next, sub.Since[source.ID]) {
			return
		}
		if m == nil {
			m = decode(source, r, name)
		}
		options := sub.OptionsAt(at)
		if m == nil || options.NoLocal && m.ClientID == b.ClientID {
			return
		}
		if min(m.QoS, options.QoS) == 0 && !b.AtQoS0 {
			return
		}
		if b.Messages == 0 {
			b.First = r.Offset
		}
		b.Messages++
		b.next = r.Offset + 1
	})
}
