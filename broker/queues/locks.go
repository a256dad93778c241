package queues

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/proto/record"
)

type locksRequest struct {
	api.QueueRef
	Tokens []api.MessageToken
}

// lockState answers for the token at Index of a locksRequest.
type lockState struct {
	Index int
	Until time.Time
}

// methodLocks reads the locks of deliveries. It leaves out those of partitions that the broker does not lead.
var methodLocks = calls.Method[locksRequest, []lockState]{
	Number: peercall.QueuesLocks,
	Request: func(f *calls.Fields, r *locksRequest) {
		queueRefFields(f, &r.QueueRef)
		calls.List(f, &r.Tokens, func(f *calls.Fields, t *api.MessageToken) { calls.Bytes(f, (*[]byte)(t)) })
	},
	Response: calls.ListOf(func(f *calls.Fields, s *lockState) {
		calls.Int(f, &s.Index)
		calls.Time(f, &s.Until)
	}),
}

// Locks returns when the locks of deliveries expire, by index in tokens. A zero time means a delivery was settled
// or has lost its lock. A delivery is missing if its leader did not answer, or runs a release without this call.
func (q *Queues) Locks(ctx context.Context, ref api.QueueRef, tokens []api.MessageToken) (map[int]time.Time, error) {
	req, leaders := locksRequest{ref, tokens}, q.route.LeadersOf(ref.Queue)
	answers := make([][]lockState, len(leaders))
	var g panics.Group
	for i, leader := range leaders {
		g.Go(func() error {
			if leader == q.route.ID {
				answers[i], _ = q.onLocks(ctx, req)
			} else {
				answers[i], _ = methodLocks.Call(ctx, q.route.Peers, metadata.ServerAddress(leader), req)
			}
			return nil
		})
	}
	err := g.Wait()
	out := make(map[int]time.Time, len(tokens))
	for _, s := range slices.Concat(answers...) {
		out[s.Index] = s.Until
	}
	return out, err
}

func (q *Queues) onLocks(_ context.Context, req locksRequest) (out []lockState, err error) {
	led, err := q.ledHere(req.Queue)
	if err != nil {
		return nil, err
	}
	indexes := map[int32][]int{}
	for i, t := range req.Tokens {
		if len(t) != api.MessageTokenBytes {
			return nil, api.Errorf(api.CodeInvalidRequest, "a message's token has %d bytes", len(t))
		}
		indexes[partitionOfToken(t)] = append(indexes[partitionOfToken(t)], i)
	}
	for _, p := range led {
		var items []queue.Item
		for _, i := range indexes[p.number] {
			t := req.Tokens[i]
			items = append(items,
				queue.Item{Offset: record.Offset(binary.BigEndian.Uint64(t)), Turn: binary.BigEndian.Uint16(t[12:])})
		}
		locks, _ := p.Locks(req.Subscription, items) // none if leadership has moved
		for n, until := range locks {
			out = append(out, lockState{indexes[p.number][n], until})
		}
	}
	return out, nil
}
