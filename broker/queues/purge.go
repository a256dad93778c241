package queues

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"math/rand/v2"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// purgeRequest is the part of an adminRequest for opPurge. It is zero below feature.PurgeID.
type purgeRequest struct {
	Call queue.PurgeCall
	// The partitions from From to before To are purged. If To is 0, all are.
	From, To int32
}

// PurgeQueue implements api.Queues.
func (q *Queues) PurgeQueue(ctx context.Context, ref api.QueueRef) error {
	return q.PurgeWithID(ctx, ref, api.PurgeIDOf(ctx))
}

// PurgeWithID is PurgeQueue with the ID of api.WithPurgeID as an argument. An empty ID is no ID.
func (q *Queues) PurgeWithID(ctx context.Context, ref api.QueueRef, id string) error {
	req := adminRequest{Op: opPurge, Browse: api.BrowseRequest{QueueRef: ref}}
	if id != "" {
		return q.purgeOnce(ctx, req, id)
	}
	if q.route.Metadata.Level() >= feature.PurgeID { // for this broker's own retries after a change of leader
		req.Purge.Call.ID = rand.Uint64() | 1
	}
	return q.changeAll(ctx, req)
}

// purgeOnce runs a purge that the client may repeat. Partition 0 goes first and records how many partitions the purge
// covers, because a partition that is added later does not know the ID. If the broker fails after that step, a retry
// purges the remaining partitions.
func (q *Queues) purgeOnce(ctx context.Context, req adminRequest, id string) error {
	if len(id) > api.MaxPurgeID {
		return api.Errorf(api.CodeInvalidRequest, "the purge ID has %d bytes: the limit is %d", len(id), api.MaxPurgeID)
	}
	q.route.Sync(ctx) // the client may have seen a higher level, or more partitions, on another broker
	if level, err := q.route.Level(feature.PurgeID, api.CodeLeaderNotAvailable); err != nil {
		return err
	} else if level < feature.PurgeID {
		return api.Errorf(api.CodePolicyViolation,
			"a purge ID needs feature level %d and the cluster has %d: upgrade all brokers first", feature.PurgeID, level)
	}
	t, err := q.findQueue(ctx, req.Browse.QueueRef)
	if err != nil {
		return err
	}
	call := queue.PurgeCall{ID: hashPurgeID(req.Browse.Subscription, id), Partitions: len(t.Partitions)}
	req.Purge = purgeRequest{Call: call, To: 1}
	replies, err := q.changeEach(ctx, req)
	call.Partitions = 0
	for _, r := range replies {
		call.Partitions = max(call.Partitions, r.PurgePartitions)
	}
	if err != nil || call.Partitions <= 1 {
		return err
	}
	req.Purge = purgeRequest{Call: call, From: 1, To: int32(call.Partitions)}
	return partlyChanged(t.Name, q.changeAll(ctx, req))
}

// hashPurgeID turns a client's ID into the number that partitions store. It must be the same in all releases.
func hashPurgeID(subscription, id string) uint64 {
	sum := sha256.Sum256(append(wire.PutString(nil, subscription), id...))
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// run purges a partition that this broker leads, if the request covers it.
func (r purgeRequest) run(ctx context.Context, a queue.Attempt, p partition, name string, out *adminReply) error {
	if r.To > 0 && (p.number < r.From || p.number >= r.To) {
		return nil
	}
	first, err := p.PurgeOnce(ctx, a, name, r.Call)
	out.PurgePartitions = first.Partitions
	return err
}
