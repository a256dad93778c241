package queues

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A token has the offset, the partition, the number of the delivery, and the last 16 bits of the partition's ID.
// Because of the ID, a token does not fit another topic that was made under the same name later.
func appendToken(t []byte, p partition, m *queue.Message) api.MessageToken {
	t = binary.BigEndian.AppendUint64(t, uint64(m.Offset))
	t = binary.BigEndian.AppendUint32(t, uint32(p.number))
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(t, m.Turn), uint16(p.id))
}

func partitionOfToken(t api.MessageToken) int32 { return int32(binary.BigEndian.Uint32(t[8:])) }

func appendDeliveries(out []api.Delivery, p partition, messages []queue.Message) []api.Delivery {
	out = slices.Grow(out, len(messages))
	tokens := make([][api.MessageTokenBytes]byte, len(messages))
	for i := range messages {
		m := &messages[i]
		d := api.Delivery{Token: appendToken(tokens[i][:0], p, m), Partition: p.number, Record: m.Record,
			Count: int(m.Count), Locked: m.Locked, Worker: m.Worker}
		if m.Count > 0 {
			d.First, d.Until = time.UnixMilli(m.First), time.UnixMilli(m.Until)
		}
		out = append(out, d)
	}
	return out
}

// settleRequest is about messages of one partition.
type settleRequest struct {
	api.QueueRef
	Partition   int32
	Settlements []api.Settlement
	// Again: the same was asked before, and there was no answer.
	Again bool
}

// SettleMessages implements api.Queues.
func (q *Queues) SettleMessages(ctx context.Context, ref api.QueueRef, list []api.Settlement) ([]error, error) {
	if _, err := q.findQueue(ctx, ref); err != nil {
		return nil, err
	}
	for _, s := range list {
		if s.Lock < 0 || s.Lock > api.MaxLock || s.Delay > api.MaxLock {
			return nil, lockTooLong(max(s.Lock, s.Delay))
		}
		if s.Verb < api.SettleAccept || s.Verb > api.SettleReturn {
			return nil, api.Errorf(api.CodeInvalidRequest,
				"an acknowledgement needs an outcome: accept, release, reject or extend")
		}
		if len(s.Token) != api.MessageTokenBytes {
			return nil, api.Errorf(api.CodeInvalidRequest, "a message's token has %d bytes, not %d", api.MessageTokenBytes,
				len(s.Token))
		}
	}
	ctx, cancel := q.route.Deadline(ctx)
	defer cancel()
	q.touch(ref.Subscription)
	out := make([]error, len(list))
	var g panics.Group
	for p, at := range byPartition(list) {
		g.Go(func() error {
			req := settleRequest{QueueRef: ref, Partition: p, Settlements: list}
			if len(at) < len(list) {
				req.Settlements = make([]api.Settlement, len(at))
				for i, from := range at {
					req.Settlements[i] = list[from]
				}
			}
			outcomes, err := q.settleAnywhere(ctx, req)
			err = q.retryIfRetained(ref, err)
			for i, from := range at {
				if out[from] = err; err == nil && outcomes[i] != nil {
					out[from] = outcomes[i]
				}
			}
			return nil
		})
	}
	return out, g.Wait()
}

// byPartition returns the indexes of the settlements of each partition. Neighbours usually share their partition, so
// it uses the map once for all of them.
func byPartition(list []api.Settlement) map[int32][]int {
	by := map[int32][]int{}
	for i := 0; i < len(list); {
		p, end := partitionOfToken(list[i].Token), i+1
		for end < len(list) && partitionOfToken(list[end].Token) == p {
			end++
		}
		at := slices.Grow(by[p], end-i)
		for ; i < end; i++ {
			at = append(at, i)
		}
		by[p] = at
	}
	return by
}

// settlePatience is how many call timeouts a settlement waits for a leader that has not been replaced. Each attempt is
// a new write behind the earlier ones, so none succeeds while writes take longer than this. A leader that is fast
// enough to deliver messages must be able to settle them.
const settlePatience = takePatience

// settleAnywhere asks the leader of a partition. While there is none, or it does not answer, it is tried again until
// ctx ends: what a worker has done must not be done again because a leader has changed.
func (q *Queues) settleAnywhere(ctx context.Context, req settleRequest) ([]*api.Error, error) {
	tp := api.TopicPartition{Topic: req.Queue, Partition: req.Partition}
	return route.AskLeader(ctx, q.route, tp,
		func(ctx context.Context, leader raft.ServerAddress) (out []*api.Error, err error) {
			if leader == metadata.ServerAddress(q.route.ID) {
				out, err = q.onSettle(ctx, req)
			} else {
				out, err = q.settles.Call(ctx, leader, req)
			}
			req.Again = true
			if err == nil && len(out) != len(req.Settlements) {
				err = api.Errorf(api.CodeInternal, "%s/%d: %d outcomes of %d settlements", tp.Topic, tp.Partition, len(out),
					len(req.Settlements))
			}
			return out, err
		})
}

// onSettle settles messages of a partition that this broker leads.
func (q *Queues) onSettle(ctx context.Context, req settleRequest) ([]*api.Error, error) {
	list, err := q.ledHere(req.Queue)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(list, func(p partition) bool { return p.number == req.Partition })
	if at < 0 {
		return nil, q.route.LeaderElsewhere(api.TopicPartition{Topic: req.Queue, Partition: req.Partition}, api.NoBroker)
	}
	p, out := list[at], make([]*api.Error, len(req.Settlements))
	lock := p.DefaultLock(req.Subscription)
	known, settlements := make([]int, 0, len(out)), make([]queue.Settlement, 0, len(out))
	for i := range req.Settlements {
		s := &req.Settlements[i]
		if len(s.Token) != api.MessageTokenBytes {
			return nil, api.Errorf(api.CodeInvalidRequest, "a message's token has %d bytes", len(s.Token))
		}
		turn, id := binary.BigEndian.Uint16(s.Token[12:]), binary.BigEndian.Uint16(s.Token[14:])
		offset := record.Offset(binary.BigEndian.Uint64(s.Token))
		fits := id == uint16(p.id) || p.AcceptsAlias(id, offset)
		if turn == 0 || !fits || offset < 0 {
			out[i] = lockLost(s)
			continue
		}
		known, settlements = append(known, i), append(settlements, toSettlement(s, turn, lock))
	}
	if len(known) == 0 {
		return out, nil
	}
	outcomes, err := p.Settle(ctx, req.Subscription, settlements)
	if err != nil {
		return nil, err
	}
	p.countAcknowledgements(req.Subscription, settlements, outcomes)
	for i, outcome := range outcomes {
		s := &req.Settlements[known[i]]
		ends := s.Verb == api.SettleAccept || s.Verb == api.SettleReject
		if outcome == queue.Lost || outcome == queue.Over && !(ends && (req.Again || s.Again || !s.Strict)) {
			out[known[i]] = lockLost(s)
		}
		if outcome == queue.Early {
			out[known[i]] = api.Errorf(api.CodePolicyViolation, "partition %d, offset %d: an earlier message with the same "+
				"key is not settled yet: accept that one first, and this one again", req.Partition, settlements[i].Offset)
		}
		if outcome == queue.Unfit {
			out[known[i]] = api.Errorf(api.CodePolicyViolation, "partition %d, offset %d: the message stays in its "+
				"queue: it is too large for the dead-letter topic, was already dead-lettered from there, or has no key and "+
				"that topic is compacted", req.Partition, settlements[i].Offset)
		}
	}
	return out, nil
}

func lockLost(s *api.Settlement) *api.Error {
	return api.Errorf(api.CodeLockLost,
		"partition %d, offset %d: the lock has expired, and the message was acknowledged or redelivered",
		partitionOfToken(s.Token), binary.BigEndian.Uint64(s.Token))
}

func toSettlement(s *api.Settlement, turn uint16, lock time.Duration) queue.Settlement {
	out := queue.Settlement{Item: queue.Item{Offset: record.Offset(binary.BigEndian.Uint64(s.Token)), Turn: turn,
		Strict: s.Strict}}
	switch s.Verb {
	case api.SettleAccept:
		out.Verb = queue.Accept
		if s.InTurn {
			out.Verb = queue.Finish
		}
	case api.SettleReject:
		out.Verb, out.Reject, out.Reason = queue.Accept, true, s.Reason
	case api.SettleRelease:
		out.Verb, out.Backoff, out.Ms = queue.Release, s.Delay < 0, max(s.Delay, 0).Milliseconds()
	case api.SettleReturn:
		out.Verb = queue.Return
	case api.SettleExtend:
		if s.Lock > 0 {
			lock = s.Lock
		}
		out.Verb, out.Ms = queue.Extend, max(lock.Milliseconds(), 1)
	}
	return out
}
