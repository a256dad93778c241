package queues

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/route"
)

// operation is what brokers ask the leaders of a queue's partitions to do for all of them.
type operation string

const (
	opCount  operation = "count"
	opBrowse operation = "browse"
	opPurge  operation = "purge"
	opList   operation = "list"
	opDrop   operation = "drop"
	opSeek   operation = "seek" // the partition in Browse goes on at Browse.From
	opGoTo   operation = "goto" // all partitions go on at To
)

type adminRequest struct {
	Op     operation
	Browse api.BrowseRequest // all but opBrowse and opSeek use only its QueueRef
	To     api.QueuePosition
	ID     uint64       // of the call, if it changes something (changeAll)
	Terms  []leaderTerm // in which it may do so
	Purge  purgeRequest
	// OnlyNamed limits opList to the subscription in Browse. Older brokers list all.
	OnlyNamed bool
	// Nonce is the setting api.SubscriptionQueue of the subscription that opDrop is for. It is empty if that is no queue.
	Nonce string
}

type adminReply struct {
	Partitions  []int32 // that the reply is about
	Counts      api.QueueCounts
	Messages    []api.Delivery
	Subscribers []string
	Terms       []leaderTerm // with opList
	// PurgePartitions is queue.PurgeCall.Partitions as it was first applied.
	PurgePartitions int
}

const seeksAtOnce = 32

// onAdmin carries out a request of askAll or changeAll in the partitions that this broker leads.
func (q *Queues) onAdmin(ctx context.Context, req adminRequest) (out adminReply, err error) {
	list, err := q.ledHere(req.Browse.Queue)
	if err != nil {
		return out, err
	}
	name := req.Browse.Subscription
	var seeks panics.Group // they run together, so that their writes share a sync
	seeks.SetLimit(seeksAtOnce)
	for _, p := range list {
		attempt, meant := req.attempt(p.id)
		if !meant {
			continue
		}
		switch req.Op {
		case opCount:
			err = countIn(ctx, p, name, &out.Counts)
		case opBrowse:
			if req.Browse.Partition >= 0 && req.Browse.Partition != p.number {
				break
			}
			var messages []queue.Message
			messages, err = p.Browse(ctx, name, req.Browse.From, req.Browse.Max, receiveBytes)
			out.Messages = appendDeliveries(out.Messages, p, messages)
		case opPurge:
			err = req.Purge.run(ctx, attempt, p, name, &out)
		case opList:
			if !req.OnlyNamed {
				out.Subscribers = union(out.Subscribers, p.Subscribers())
			} else if p.Begun(name) {
				out.Subscribers = []string{name}
			}
			var term uint64
			term, err = p.Term()
			out.Terms = append(out.Terms, leaderTerm{p.id, term})
		case opDrop:
			err = q.dropIn(ctx, attempt, p, req)
		case opSeek:
			if req.Browse.Partition != p.number {
				break
			}
			if err = q.admitSubscription(p, req.Browse.QueueRef); err == nil {
				err = p.Seek(ctx, attempt, name, req.Browse.From, false)
			}
		case opGoTo:
			seeks.Go(func() error { return q.goTo(ctx, attempt, p, req.Browse.QueueRef, req.To) })
		default:
			err = api.Errorf(api.CodeInvalidRequest, "broker %d does not know the queue operation %q", q.route.ID, req.Op)
		}
		if err != nil {
			return out, err
		}
		out.Partitions = append(out.Partitions, p.number)
	}
	return out, seeks.Wait()
}

// union adds names to a sorted list. Partitions mostly have the same subscribers.
func union(sorted, names []string) []string {
	out := sorted
	for _, name := range names {
		if _, found := slices.BinarySearch(sorted, name); !found {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}

func countIn(ctx context.Context, p partition, name string, out *api.QueueCounts) error {
	c, err := p.Count(ctx, name)
	if err != nil {
		return err
	}
	out.Ready, out.Locked = out.Ready+int64(c.Ready), out.Locked+int64(c.Locked)
	out.Waiting, out.Later, out.Dead = out.Waiting+int64(c.Waiting), out.Later+int64(c.Later), out.Dead+int64(c.Dead)
	oldest, err := p.Browse(ctx, name, c.Oldest, 1, 1)
	if err == nil && len(oldest) > 0 {
		if at := time.UnixMilli(oldest[0].Timestamp); out.Oldest.IsZero() || at.Before(out.Oldest) {
			out.Oldest = at
		}
	}
	return err
}

// askAll asks all leaders of a queue. It fails rather than leave out a partition, and tries for as long
// as two calls may take.
func (q *Queues) askAll(ctx context.Context, req adminRequest) ([]adminReply, error) {
	t, err := q.findQueue(ctx, req.Browse.QueueRef)
	if err != nil {
		return nil, err
	}
	return q.askLeaders(ctx, t.Name, req)
}

// askLeaders is askAll for any topic that may have subscriptions.
func (q *Queues) askLeaders(ctx context.Context, topic string, req adminRequest) ([]adminReply, error) {
	return q.askEach(ctx, topic, func(ctx context.Context, leader raft.ServerAddress) (adminReply, error) {
		return methodAdmin.Call(ctx, q.route.Peers, leader, req)
	})
}

// askEach is askLeaders for a caller that makes the calls itself.
func (q *Queues) askEach(
	ctx context.Context, topic string, ask func(context.Context, raft.ServerAddress) (adminReply, error),
) ([]adminReply, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*q.route.CallTimeout)
	defer cancel()
	return route.AskLeaders(ctx, q.route, topic, ask, func(r adminReply) []int32 { return r.Partitions })
}

// CountMessages implements api.Queues.
func (q *Queues) CountMessages(ctx context.Context, ref api.QueueRef) (sum api.QueueCounts, err error) {
	if err := q.requireSubscription(ctx, ref); err != nil {
		return sum, err
	}
	replies, err := q.askAll(ctx, adminRequest{Op: opCount, Browse: api.BrowseRequest{QueueRef: ref}})
	if err != nil {
		return sum, err
	}
	for _, r := range replies {
		c := r.Counts
		sum.Ready, sum.Locked, sum.Waiting = sum.Ready+c.Ready, sum.Locked+c.Locked, sum.Waiting+c.Waiting
		sum.Later, sum.Dead = sum.Later+c.Later, sum.Dead+c.Dead
		if !c.Oldest.IsZero() && (sum.Oldest.IsZero() || c.Oldest.Before(sum.Oldest)) {
			sum.Oldest = c.Oldest
		}
	}
	return sum, nil
}

// BrowseMessages implements api.Queues.
func (q *Queues) BrowseMessages(ctx context.Context, req api.BrowseRequest) ([]api.Delivery, error) {
	if req.Max < 1 || req.Max > api.MaxReceive || req.From < 0 {
		return nil, api.Errorf(api.CodeInvalidRequest,
			"from 1 to %d messages of each partition can be shown at a time, from an offset of 0 or more", api.MaxReceive)
	}
	if err := q.requireSubscription(ctx, req.QueueRef); err != nil {
		return nil, err
	}
	gate := memlimit.GateOf(ctx)
	entered := gate.Enter(ctx, 0)
	if !entered {
		return nil, api.Errorf(api.CodeThrottled, "the broker has no memory for the response: try again shortly")
	}
	var out []api.Delivery
	defer func() { gate.Leave(deliveredBytes(out)) }()
	replies, err := q.askAll(ctx, adminRequest{Op: opBrowse, Browse: req})
	if err != nil {
		return nil, err
	}
	for _, r := range replies {
		out = append(out, r.Messages...)
	}
	slices.SortStableFunc(out, func(x, y api.Delivery) int { return int(x.Partition - y.Partition) })
	return out, nil
}

// ListSubscribers implements api.Queues.
func (q *Queues) ListSubscribers(ctx context.Context, topic string) (names []string, err error) {
	if _, err := q.findTopic(ctx, topic); err != nil {
		return nil, err
	}
	req := adminRequest{Op: opList}
	req.Browse.Queue = topic
	replies, err := q.askLeaders(ctx, topic, req)
	names = append(q.subscriptionQueueNames(topic), q.named(topic)...)
	for _, r := range replies {
		names = append(names, r.Subscribers...)
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// DropSubscription implements api.Queues.
func (q *Queues) DropSubscription(ctx context.Context, ref api.QueueRef) error {
	if ref.Subscription == "" {
		return api.Errorf(api.CodeInvalidRequest,
			"a queue is deleted with its topic; only subscriptions with a name can be dropped. "+
				"If only those are used, name them in the setting subscriptions.only")
	}
	s, err := q.route.UpToDate(ctx)
	if err != nil {
		return err
	}
	if id := settingsIn(s, ref.Queue, ref.Subscription)[api.SubscriptionQueue]; id != "" {
		return q.dropQueue(ctx, ref, id)
	}
	if q.subscribes(ref.Subscription, ref.Queue) {
		return api.Errorf(api.CodePolicyViolation, "%q is a Pub/Sub subscription and would receive all messages again: "+
			"delete or detach it with a Pub/Sub client", ref.Subscription)
	}
	return q.drop(ctx, ref)
}

// drop has all partitions of a topic forget a subscription that is no queue.
func (q *Queues) drop(ctx context.Context, ref api.QueueRef) error {
	return q.changeAll(ctx, adminRequest{Op: opDrop, Browse: api.BrowseRequest{QueueRef: ref}})
}
