package client

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Redrive sends the messages that a dead-letter queue has now back to where they come from, and returns how many it
// has sent. Those that die meanwhile stay. It fails if it has to leave messages that others have, or that are not due.
// After other failures, a few messages may be in both queues.
//
// Whoever may write to this queue can make up where a message comes from. So Redrive sends only to queues whose setting
// queue.dead.letter.topic names this one, and to the allowed topics. It fails at a message from elsewhere. The dead
// letters of a subscription with a dead-letter topic of its own need their topic to be allowed.
//
// A broker moves the messages, and removes their dead-letter headers and Due. If that broker fails, Redrive resumes on
// another one. After such a failure, or if ctx is cancelled, n may be too low.
func (q *Queue) Redrive(ctx context.Context, allowed ...string) (n int, err error) {
	req := &pb.RedriveRequest{Queue: q.ref, AllowedTopics: allowed}
	progressed := time.Now()
	for attempt := 0; ; attempt++ {
		moved, err := q.redriveStream(ctx, req)
		if n += moved; moved > 0 {
			attempt, progressed = 0, time.Now()
		}
		switch e, _ := errors.AsType[*Error](err); {
		case e == nil:
			return n, err
		case status.Code(e.cause) == codes.Unimplemented:
			moved, err = q.legacyRedrive(ctx, allowed, req.EndOffsets)
			return n + moved, err
		case e.Code == CodePolicyViolation: // a message has to stay; as in legacyRedrive, that error has no code
			return n, errors.New(e.Message)
		case !retryElsewhere(err) || time.Since(progressed) >= q.client.cfg.requestTimeout:
			return n, err
		}
		if stopped := q.client.pause(ctx, attempt); stopped != nil {
			return n, giveUp("Redrive", ctx, err, stopped)
		}
	}
}

// redriveStream runs a redrive on one broker. It stores the end offsets in req, so that the next call resumes.
func (q *Queue) redriveStream(ctx context.Context, req *pb.RedriveRequest) (moved int, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var stream pb.QueueAdmin_RedriveClient
	err := q.client.callOneOf(ctx, "Redrive", q.candidates, func(attempt context.Context, cn *conn) (err error) {
		streaming, abort := context.WithCancel(ctx)
		defer context.AfterFunc(attempt, abort)() // the attempt's timeout applies only to the first response
		if stream, err = pb.NewQueueAdminClient(cn.cc).Redrive(streaming, req); err != nil {
			return err
		}
		first, err := stream.Recv()
		if err == nil {
			req.EndOffsets = first.GetEndOffsets()
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return moved, nil
		} else if err != nil {
			return moved, toError(ctx, "Redrive", err)
		}
		moved += int(resp.GetMoved())
	}
}
