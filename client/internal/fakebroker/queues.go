package fakebroker

import (
	"context"
	"encoding/binary"
	"sync"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Jobs is a queue that never ends: whoever has credit gets messages.
type Jobs struct {
	pb.UnimplementedQueuesServer
	// Hold keeps back what is said about messages until it is closed.
	Hold chan struct{}

	mu               sync.Mutex
	given, settled   int
	accepted         int
	openMax          int // the most messages that were given out and not settled
	calls, callsMost int // of Settle at the same time
	extensions       []*pb.Settlement
}

// Seen says how many messages were open, and how many calls of Settle on their way, at the same time.
func (j *Jobs) Seen() (open, settles int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.openMax, j.callsMost
}

// Accepted counts the messages that workers have accepted.
func (j *Jobs) Accepted() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.accepted
}

// Extensions are those that workers have asked for.
func (j *Jobs) Extensions() []*pb.Settlement {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.extensions
}

// Receive implements pb.QueuesServer.
func (j *Jobs) Receive(stream pb.Queues_ReceiveServer) error {
	for {
		req, err := stream.Recv()
		if err != nil {
			return nil // the worker has ended
		}
		for range req.GetCredit() {
			j.mu.Lock()
			j.given++
			j.openMax = max(j.openMax, j.given-j.settled)
			m := &pb.Message{Token: binary.BigEndian.AppendUint64(nil, uint64(j.given)), Record: &pb.Record{}}
			j.mu.Unlock()
			if err := stream.Send(&pb.ReceiveMessagesResponse{Messages: []*pb.Message{m}}); err != nil {
				return err
			}
		}
	}
}

// Settle implements pb.QueuesServer.
func (j *Jobs) Settle(ctx context.Context, req *pb.SettleMessagesRequest) (*pb.SettleMessagesResponse, error) {
	j.mu.Lock()
	j.calls++
	j.callsMost = max(j.callsMost, j.calls)
	for _, s := range req.GetSettlements() {
		if s.GetAccept() != nil {
			j.accepted++
		}
		if s.GetExtend() != nil {
			j.extensions = append(j.extensions, s)
		}
	}
	j.mu.Unlock()
	select {
	case <-j.Hold:
	case <-ctx.Done():
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.calls--
	resp := &pb.SettleMessagesResponse{}
	for range req.GetSettlements() {
		j.settled++
		resp.Outcomes = append(resp.Outcomes, &pb.SettleOutcome{})
	}
	return resp, ctx.Err()
}
