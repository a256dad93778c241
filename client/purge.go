package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/flotilla-log/flotilla/proto/feature"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Purge ends all messages that are there, also those that workers have. They stay in the log, where consumers can read
// them. A message that is sent after Purge has succeeded is safe from it.
//
// Purge retries under a random ID, as PurgeWithID does. Below feature level 9 it does not retry an attempt that got no
// answer. ErrOutcomeUnknown means that the purge may have run, or may still run.
func (q *Queue) Purge(ctx context.Context) error {
	level, err := q.level(ctx)
	if err != nil {
		return err
	}
	if level >= feature.PurgeID {
		return q.purge(ctx, rand.Text())
	}
	return q.client.callOnce(ctx, "Purge", func(ctx context.Context, cn *conn, once grpc.CallOption) error {
		_, err := cn.queues.Purge(ctx, &pb.PurgeQueueRequest{Queue: q.ref}, once)
		return err
	})
}

// PurgeWithID is a Purge that the caller can repeat, for example after ErrOutcomeUnknown or a restart. All calls with
// the same ID purge each partition at most once, so after one has succeeded the others delete nothing. The ID has 1 to
// 128 bytes. A queue remembers its last 1,024 purges. Below feature level 9 the error is CodePolicyViolation.
func (q *Queue) PurgeWithID(ctx context.Context, id string) error {
	if id == "" {
		return &Error{Op: "Purge", Code: CodeInvalidRequest, Partition: -1, Message: "the purge ID is empty"}
	}
	level, err := q.level(ctx)
	if err != nil {
		return err
	}
	if level < feature.PurgeID { // an older broker would ignore the ID
		return &Error{Op: "Purge", Code: CodePolicyViolation, Partition: -1,
			Message: fmt.Sprintf("a purge ID needs feature level %d: upgrade all brokers first", feature.PurgeID)}
	}
	return q.purge(ctx, id)
}

// level returns the cluster's feature level, or 0 if the broker is too old to report it.
func (q *Queue) level(ctx context.Context) (feature.Level, error) {
	m, err := q.client.fetchMetadata(ctx, []string{q.ref.Queue})
	return feature.Level(m.GetFeatureLevel()), err
}

func (q *Queue) purge(ctx context.Context, id string) error {
	unknown := false
	err := q.client.callAny(ctx, "Purge", func(attempt context.Context, cn *conn) error {
		var sentTo peer.Peer
		_, err := cn.queues.Purge(attempt, &pb.PurgeQueueRequest{Queue: q.ref, PurgeId: id}, grpc.Peer(&sentTo))
		err = toError(ctx, "Purge", err)
		unknown = unknown || err != nil && sentTo.Addr != nil && outcomeUnknown(err)
		return err
	})
	if err == nil || !unknown {
		return err
	}
	if e := (*Error)(nil); errors.As(err, &e) {
		e.Retriable = false // another call of Purge would have another ID
	}
	return fmt.Errorf("%w: %w", err, ErrOutcomeUnknown)
}
