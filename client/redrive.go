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
// The dead letters of AMQP and JMS go to the queue in their header x-death, if its dead-letter exchange routes them to
// this queue or if it is allowed.
//
// A broker moves the messages, and removes their dead-letter headers and Due. If that broker fails, Redrive resumes on
// another one. After such a failure, or if ctx is cancelled, n may be too low.
func (q *Queue) Redrive(ctx context.Context, allowed ...string) (n int, err error) {
	return q.RedriveWith(ctx, RedriveOptions{Allowed: allowed})
}

// RedriveOptions change what a redrive moves, and where to.
type RedriveOptions struct {
	// Allowed is the argument of Redrive.
	Allowed []string
	// To, unless it is empty, is the topic that gets all messages, wherever they come from.
	To string
	// Messages, unless it is empty, has the only messages to move, at most 1,000. If the queue lacks one of them,
	// nothing is moved. The messages ahead of them are locked during the redrive.
	Messages []MessagePosition
}

// MessagePosition identifies a message of a queue.
type MessagePosition struct {
	Partition int32
	Offset    int64
}

// RedriveWith is Redrive with options. A broker that is too old for To or Messages moves nothing.
func (q *Queue) RedriveWith(ctx context.Context, o RedriveOptions) (n int, err error) {
	req := &pb.MoveMessagesRequest{Redrive: &pb.RedriveRequest{Queue: q.ref, AllowedTopics: o.Allowed}, ToTopic: o.To}
	for _, m := range o.Messages {
		req.Messages = append(req.Messages, &pb.MessagePosition{Partition: m.Partition, Offset: m.Offset})
	}
	progressed := time.Now()
	for attempt := 0; ; attempt++ {
		moved, err := q.redriveStream(ctx, req)
		if n += moved; moved > 0 {
			attempt, progressed = 0, time.Now()
		}
		switch e, _ := errors.AsType[*Error](err); {
		case e == nil:
			return n, err
		case status.Code(e.cause) == codes.Unimplemented && isPlainRedrive(req):
			moved, err = q.legacyRedrive(ctx, o.Allowed, req.Redrive.EndOffsets)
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

func isPlainRedrive(req *pb.MoveMessagesRequest) bool {
	return req.ToTopic == "" && len(req.Messages) == 0
}

// startRedrive returns the function that receives a redrive's progress. It uses the older method if that suffices.
func startRedrive(
	ctx context.Context, cn *conn, req *pb.MoveMessagesRequest,
) (receive func() (*pb.RedriveResponse, error), _ error) {
	if isPlainRedrive(req) {
		stream, err := pb.NewQueueAdminClient(cn.cc).Redrive(ctx, req.Redrive)
		if err != nil {
			return nil, err
		}
		return stream.Recv, nil
	}
	stream, err := pb.NewQueueManagementClient(cn.cc).MoveMessages(ctx, req)
	return func() (*pb.RedriveResponse, error) {
		resp, err := stream.Recv()
		return resp.GetProgress(), err
	}, err
}

// redriveStream runs a redrive on one broker. It stores the end offsets in req, so that the next call resumes.
func (q *Queue) redriveStream(ctx context.Context, req *pb.MoveMessagesRequest) (moved int, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var receive func() (*pb.RedriveResponse, error)
	err := q.client.callOneOf(ctx, "Redrive", q.candidates, func(attempt context.Context, cn *conn) (err error) {
		streaming, abort := context.WithCancel(ctx)
		defer context.AfterFunc(attempt, abort)() // the attempt's timeout applies only to the first response
		if receive, err = startRedrive(streaming, cn, req); err != nil {
			return err
		}
		first, err := receive()
		if err == nil {
			req.Redrive.EndOffsets = first.GetEndOffsets()
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	for {
		resp, err := receive()
		if errors.Is(err, io.EOF) {
			return moved, nil
		} else if err != nil {
			return moved, toError(ctx, "Redrive", err)
		}
		moved += int(resp.GetMoved())
	}
}
