package client

import (
	"context"
	"fmt"
	"slices"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// DeliveryStop says why a queue or reader gets no messages. It is zero while nothing stops the deliveries.
type DeliveryStop struct {
	// State is one or more of paused, mirror, offline, push-denied, detached and table-stopped, separated by commas.
	// Later releases may add states.
	State string `json:"state"`
	// Advice has one line for each state, with its cause and what ends it.
	Advice string `json:"advice"`
}

func stopOf(r *pb.Reader) DeliveryStop {
	return DeliveryStop{r.GetStop().GetState(), r.GetStop().GetAdvice()}
}

// stopsPerRequest is within the broker's limit.
const stopsPerRequest = 1000

// DescribeStops returns an entry for each queue or subscription. The entry is zero if the caller may not describe it.
func (a *Admin) DescribeStops(ctx context.Context, queues ...*Queue) ([]DeliveryStop, error) {
	found := map[[2]string]DeliveryStop{}
	for some := range slices.Chunk(queues, stopsPerRequest) {
		req := &pb.ListReadersRequest{}
		for _, q := range some {
			req.Queues = append(req.Queues, &pb.QueueReader{Topic: q.ref.Queue, Subscription: q.ref.Subscription})
		}
		list, err := a.queueReaders(ctx, "DescribeStops", req)
		if err != nil {
			return nil, err
		}
		for _, r := range list {
			found[[2]string{r.Topic, subscriptionOf(r)}] = stopOf(r)
		}
	}
	stops := make([]DeliveryStop, len(queues))
	for i, q := range queues {
		stops[i] = found[[2]string{q.ref.Queue, q.ref.Subscription}]
	}
	return stops, nil
}

// FindQueue returns the topic of a queue, and also its subscription if the queue is one (see Queue.CreateAsQueue).
func (a *Admin) FindQueue(ctx context.Context, name string) (topic, subscription string, _ error) {
	list, err := a.queueReaders(ctx, "FindQueue", &pb.ListReadersRequest{QueueName: name})
	if err != nil {
		return "", "", err
	}
	if len(list) == 0 {
		return "", "", &Error{Op: "FindQueue", Code: CodeUnknownTopicOrPartition, Partition: -1,
			Message: fmt.Sprintf("there is no queue %q", name)}
	}
	return list[0].Topic, subscriptionOf(list[0]), nil
}

func subscriptionOf(r *pb.Reader) string {
	if r.Kind == "queue" {
		return ""
	}
	return r.Name
}

func (a *Admin) queueReaders(ctx context.Context, op string, req *pb.ListReadersRequest) ([]*pb.Reader, error) {
	resp, err := admin(ctx, a, op, req,
		func(cn *conn, ctx context.Context, q *pb.ListReadersRequest) (*pb.ListReadersResponse, error) {
			return pb.NewReadersClient(cn.cc).ListReaders(ctx, q)
		})
	return resp.GetReaders(), err
}
