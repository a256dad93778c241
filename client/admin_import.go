package client

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// ImportedMessage is a message as an AMQP 0-9-1 consumer has received it from another broker.
type ImportedMessage struct {
	Exchange, RoutingKey string
	// Properties has the property flags and the property list of the content header, or is empty.
	Properties []byte
	Body       []byte
}

// ImportMessages stores up to 1,000 messages in a durable AMQP queue, in order, without routing them. It reports for
// each whether a quorum has it on disk, and returns a refusal only if none is stored. So send the others again.
// After ErrOutcomeUnknown, any of them may be stored. Without messages, the call only checks the queue.
func (a *Admin) ImportMessages(ctx context.Context, vhost, queue string, messages []ImportedMessage) ([]bool, error) {
	req := &pb.ImportMessagesRequest{Vhost: vhost, Queue: queue}
	for _, m := range messages {
		req.Messages = append(req.Messages, &pb.ImportedMessage{Exchange: []byte(m.Exchange),
			RoutingKey: []byte(m.RoutingKey), Properties: m.Properties, Body: m.Body})
	}
	var resp *pb.ImportMessagesResponse
	err := a.client.callOnce(ctx, "ImportMessages", func(ctx context.Context, cn *conn, o grpc.CallOption) (err error) {
		resp, err = pb.NewQueueManagementClient(cn.cc).ImportMessages(ctx, req, o)
		return err
	})
	return resp.GetStored(), err
}
