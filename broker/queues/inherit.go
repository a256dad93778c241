package queues

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/route"
)

// inheritAtOnce is how many subscriptions begin in a partition side by side.
const inheritAtOnce = 64

// inheritRequest lists the subscriptions of a topic's older partitions, and changes those of its added ones.
type inheritRequest struct {
	topic         string
	first         api.PartitionID // of partition 0, which tells a recreated topic
	older, total  int32
	begin, forget []string
}

type inheritReply struct {
	partitions []int32
	names      []string
}

var methodInherit = calls.Method[inheritRequest, inheritReply]{
	Number: peercall.QueuesInherit,
	Request: func(f *calls.Fields, r *inheritRequest) {
		calls.String(f, &r.topic)
		calls.Uint(f, &r.first)
		calls.Int(f, &r.older)
		calls.Int(f, &r.total)
		calls.List(f, &r.begin, calls.String[string])
		calls.List(f, &r.forget, calls.String[string])
	},
	Response: func(f *calls.Fields, r *inheritReply) {
		calls.List(f, &r.partitions, calls.Int[int32])
		calls.List(f, &r.names, calls.String[string])
	},
}

// InheritSubscriptions has the subscriptions and share groups of a topic begin at the start of its pending partitions.
// Repeating it moves nobody.
func (q *Queues) InheritSubscriptions(ctx context.Context, t *metadata.Topic) error {
	names, err := q.inherit(ctx, t, nil, nil)
	if err != nil || len(names) == 0 {
		return err
	}
	if _, err := q.inherit(ctx, t, names, nil); err != nil {
		return err
	}
	// One that was dropped meanwhile would hold back retention in the added partitions.
	left, err := q.inherit(ctx, t, nil, nil)
	dropped := slices.DeleteFunc(names, func(name string) bool { _, ok := slices.BinarySearch(left, name); return ok })
	if err == nil && len(dropped) > 0 {
		_, err = q.inherit(ctx, t, nil, dropped)
	}
	return err
}

func (q *Queues) inherit(ctx context.Context, t *metadata.Topic, begin, forget []string) (names []string, _ error) {
	req := inheritRequest{topic: t.Name, first: api.PartitionID(t.Partitions[0].Group), older: t.Inheritance.Pending,
		total: int32(len(t.Partitions)), begin: begin, forget: forget}
	ask := func(ctx context.Context, leader raft.ServerAddress) (inheritReply, error) {
		return methodInherit.Call(ctx, q.route.Peers, leader, req)
	}
	replies, err := route.AskLeaders(ctx, q.route, t.Name, ask, func(r inheritReply) []int32 { return r.partitions })
	for _, r := range replies {
		names = append(names, r.names...)
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func (q *Queues) onInherit(ctx context.Context, req inheritRequest) (out inheritReply, _ error) {
	list, err := q.ledHere(req.topic)
	if err == nil {
		err = q.route.CheckIdentity(api.TopicPartition{Topic: req.topic}, req.first)
	}
	if err != nil {
		return out, err
	}
	for _, p := range list {
		switch {
		case p.number < req.older:
			err = q.confirmLeader(ctx, req.topic, p)
			// Pub/Sub subscriptions are in the metadata, and begin at the start by themselves.
			out.names = append(out.names,
				slices.DeleteFunc(p.Subscribers(), func(name string) bool {
					_, isQueue := q.route.Metadata.Latest().SubscriptionQueue(name)
					return !isQueue && q.subscribes(name, req.topic)
				})...)
			slices.Sort(out.names)
			out.names = slices.Compact(out.names)
		case p.number < req.total:
			err = req.apply(ctx, p)
		}
		if err != nil {
			return out, err
		}
		out.partitions = append(out.partitions, p.number)
	}
	return out, nil
}

// confirmLeader fails at a deposed leader, which may not know the newest subscriptions.
func (q *Queues) confirmLeader(ctx context.Context, topic string, p partition) error {
	term, err := p.Term()
	if err != nil {
		return err
	}
	log, err := q.route.RecordsNow(api.TopicPartition{Topic: topic, Partition: p.number})
	if err != nil {
		return err
	}
	return q.route.Confirm(ctx, log, term)
}

func (r inheritRequest) apply(ctx context.Context, p partition) error {
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(inheritAtOnce)
	for _, name := range r.begin {
		if !p.Begun(name) {
			g.Go(func() error { return p.Seek(ctx, queue.Attempt{}, name, 0, true) })
		}
	}
	for _, name := range r.forget {
		g.Go(func() error { return p.Forget(ctx, queue.Attempt{}, name) })
	}
	return g.Wait()
}
