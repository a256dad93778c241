package checker

import (
	"cmp"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

// The anomalies of queues.
const (
	// DeliveredAgain: somebody got a message after it was accepted, rejected or purged.
	DeliveredAgain Kind = "delivery of a settled message"
	// TwoHolders: somebody got a message while another worker had it.
	TwoHolders Kind = "two holders of a message"
	// LostMessage: an acknowledged message is not in its queue any more, and nobody has settled it.
	LostMessage Kind = "lost message"
	// TooManyDeliveries: a message was given out more often than its queue's settings say.
	TooManyDeliveries Kind = "more deliveries than allowed"
	// TooEarly: somebody got a message before it was due.
	TooEarly Kind = "delivery before a message is due"
	// TooLate: somebody asked for messages, and got one that had expired before.
	TooLate Kind = "delivery of an expired message"
	// Overdue: a message was due, workers waited, nothing was broken, and nobody got it for lateMost.
	Overdue Kind = "due message late"
	// OutOfTurn: somebody got a message while one before it with the same key was not settled.
	OutOfTurn Kind = "order of a key broken"
	// SameID: somebody got a record, or it became a dead letter, although one before it in the log has its ID.
	SameID Kind = "second message with an ID"
)

// lateMost is no measure of speed: it finds messages that nobody thinks of when they are due, until something else
// happens.
const lateMost = 10 * time.Second

// place is one message.
type place struct {
	partition history.Partition
	offset    int64
}

// sent is one record.
type sent struct {
	partition history.Partition
	value     string
}

// ends says that a settlement may have ended the message.
func ends(s history.Settlement) bool {
	return (s.Verb == history.Accept || s.Verb == history.Reject) && s.Outcome != history.Failed
}

// queues checks what workers got, and what became of all messages.
func (c *check) queues() {
	deliveries, settlements := map[place][]history.Delivery{}, map[place][]history.Settlement{}
	for _, d := range c.h.Deliveries {
		at := place{d.Partition, d.Offset}
		deliveries[at] = append(deliveries[at], d)
	}
	ended := map[place]bool{} // messages that may be settled
	messages := c.messages()
	for _, s := range slices.Concat(c.h.Settlements, c.purged(messages)) {
		at := place{s.Partition, s.Offset}
		settlements[at] = append(settlements[at], s)
		ended[at] = ended[at] || ends(s)
	}
	timed := map[sent]history.Produce{}
	for _, p := range c.h.Produces {
		if p.Due+p.Expires > 0 {
			timed[sent{p.Partition, p.Value}] = p
		}
	}
	for at, list := range deliveries {
		slices.SortFunc(list, func(a, b history.Delivery) int {
			return cmp.Or(cmp.Compare(a.Count, b.Count), cmp.Compare(a.Start, b.Start))
		})
		for i, d := range list {
			c.read(at.partition, history.Read{Offset: at.offset, Value: d.Value}, "worker "+d.Worker)
			if p := timed[sent{at.partition, d.Value}]; d.End < p.Due {
				c.report(TooEarly, "%s offset %d: due at %s, and worker %s got it at %s", at.partition, at.offset, ms(p.Due),
					d.Worker, ms(d.End))
			} else if p.Expires > 0 && d.Start > p.Expires {
				c.report(TooLate, "%s offset %d: expired at %s, and worker %s got it after %s", at.partition, at.offset,
					ms(p.Expires), d.Worker, ms(d.Start))
			}
			for _, s := range settlements[at] {
				if ends(s) && s.Outcome == history.OK && d.Start > s.End {
					c.report(DeliveredAgain, "%s offset %d: settled at %s, and worker %s got it at %s", at.partition, at.offset,
						ms(s.End), d.Worker, ms(d.Start))
				}
			}
			if i > 0 {
				c.holders(at, list[i-1], d, settlements[at])
			}
		}
	}
	for _, q := range c.h.Queues {
		for at, list := range deliveries {
			if last := list[len(list)-1]; at.partition == q.Partition && q.MostDeliveries > 0 &&
				max(last.Count, len(list)) > q.MostDeliveries {
				c.report(TooManyDeliveries, "%s offset %d: %d, and %d are allowed", at.partition, at.offset,
					max(last.Count, len(list)), q.MostDeliveries)
			}
		}
		c.inTime(q, messages, deliveries)
		if q.Order {
			c.inTurn(q.Partition, messages, deliveries, settlements)
		}
		if !q.Drained {
			continue
		}
		for _, p := range messages {
			if p.Partition == q.Partition && !ended[place{p.Partition, p.Offset}] {
				c.report(LostMessage, "%s offset %d: %q, acknowledged at %s", p.Partition, p.Offset, p.Value, ms(p.End))
			}
		}
	}
}

// messages returns the records of queues that are known to be stored, without the duplicates of an ID. It reports the
// duplicates that came out of their queue.
func (c *check) messages() (list []history.Produce) {
	came := map[sent]int64{} // offsets
	for _, d := range c.h.Deliveries {
		came[sent{d.Partition, d.Value}] = d.Offset
	}
	for _, s := range c.h.Settlements {
		if s.Value != "" {
			came[sent{s.Partition, s.Value}] = s.Offset
		}
	}
	for _, p := range c.h.Produces {
		if offset, ok := came[sent{p.Partition, p.Value}]; ok && p.Outcome == history.Unknown {
			p.Offset = offset
		}
		if p.Offset != history.Unassigned &&
			slices.ContainsFunc(c.h.Queues, func(q history.Queue) bool { return q.Partition == p.Partition }) {
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b history.Produce) int { return cmp.Compare(a.Offset, b.Offset) })
	first := map[sent]int64{} // offsets, by ID
	return slices.DeleteFunc(list, func(p history.Produce) bool {
		offset, duplicate := first[sent{p.Partition, p.ID}]
		if _, ok := came[sent{p.Partition, p.Value}]; ok && duplicate {
			c.report(SameID, "%s offset %d: offset %d has the ID %q, too", p.Partition, p.Offset, offset, p.ID)
		} else if !duplicate && p.ID != "" {
			first[sent{p.Partition, p.ID}] = p.Offset
		}
		return duplicate
	})
}

// purged turns purges into settlements. A purge ends the messages that were acknowledged before it began. It may end
// those that were sent before it returned, and any other if its outcome is unknown.
func (c *check) purged(messages []history.Produce) (list []history.Settlement) {
	for _, purge := range c.h.Purges {
		for _, p := range messages {
			if p.Partition.Topic != purge.Topic || purge.Outcome == history.OK && p.Start > purge.End {
				continue
			}
			s := history.Settlement{Span: purge.Span, Partition: p.Partition, Offset: p.Offset, Verb: history.Accept,
				Outcome: history.Unknown}
			if p.Outcome == history.OK && p.End < purge.Start {
				s.Outcome = purge.Outcome
			}
			list = append(list, s)
		}
	}
	return list
}

// holders checks two deliveries of a message, one after the other. The first worker's lock began at some moment of its
// call, so it lasted at least until first.Start + first.Lock. The second worker must not have got the message before
// that time.
func (c *check) holders(at place, first, second history.Delivery, said []history.Settlement) {
	until := first.Start + first.Lock
	for _, s := range said {
		switch {
		case s.Count != first.Count || s.Start > second.End:
		case s.Verb != history.Extend:
			return // the worker did not want it any more
		case s.Outcome == history.OK:
			until = max(until, s.Start+s.Lock)
		case s.Outcome == history.Unknown && s.Lock < first.Lock: // it may have shortened the lock
			until = min(until, s.Start+s.Lock)
		}
	}
	if second.End < until {
		c.report(TwoHolders, "%s offset %d: worker %s had it until %s at least, and worker %s got it at %s", at.partition,
			at.offset, first.Worker,
			ms(until), second.Worker, ms(second.End))
	}
}

// inTime checks messages that were due when nothing was broken any more.
func (c *check) inTime(q history.Queue, messages []history.Produce, deliveries map[place][]history.Delivery) {
	for _, p := range messages {
		if p.Partition != q.Partition || q.Calm == 0 || p.Due < q.Calm || p.Expires > 0 || p.Outcome != history.OK {
			continue
		}
		list := deliveries[place{p.Partition, p.Offset}]
		if due := max(p.Due, p.End); len(list) > 0 && list[0].End > due+lateMost {
			c.report(Overdue, "%s offset %d: due at %s, and the first worker got it at %s", p.Partition, p.Offset, ms(due),
				ms(list[0].End))
		}
	}
}

// inTurn checks each delivery of a message with a key: those before it with this key have ended by then, or the worker
// got them by the same call.
func (c *check) inTurn(
	part history.Partition, messages []history.Produce,
	deliveries map[place][]history.Delivery, settlements map[place][]history.Settlement,
) {
	keys := map[string][]history.Produce{}
	for _, p := range messages {
		if p.Partition == part && p.Key != "" {
			keys[p.Key] = append(keys[p.Key], p)
		}
	}
	for _, list := range keys {
		for i, p := range list {
			for _, d := range deliveries[place{part, p.Offset}] {
				for _, before := range list[:i] {
					at := place{part, before.Offset}
					over := before.Expires > 0 && before.Expires <= d.End ||
						slices.ContainsFunc(settlements[at], func(s history.Settlement) bool { return ends(s) && s.Start <= d.End })
					together := slices.ContainsFunc(deliveries[at], func(o history.Delivery) bool {
						return o.Worker == d.Worker && o.Start == d.Start
					})
					// Nobody knows when a message became a dead letter. But it was not over if it came again afterwards.
					again := slices.ContainsFunc(deliveries[at], func(o history.Delivery) bool { return o.Start > d.End })
					if (!over || again) && !together {
						c.report(OutOfTurn, "%s offset %d: worker %s got it at %s, while offset %d with the same key was not settled",
							part, p.Offset, d.Worker, ms(d.End), before.Offset)
					}
				}
			}
		}
	}
}
