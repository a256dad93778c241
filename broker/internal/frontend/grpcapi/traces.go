package grpcapi

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/routes"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

type tracesService struct{ pb.UnimplementedTracesServer }

func (tracesService) TraceMessage(ctx context.Context, req *pb.TraceMessageRequest) (*pb.TraceMessageResponse, error) {
	t, err := readers.TraceOf(ctx, brokerOf(ctx), readers.TraceRequest{Offset: record.Offset(req.GetOffset()),
		TopicPartition: api.TopicPartition{Topic: req.GetTopic(), Partition: req.GetPartition()}, Reader: req.GetReader()})
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.TraceMessageResponse{Presence: string(t.Presence), Summary: validUTF8(t.Summary()), Omitted: t.Omitted,
		LogStartOffset: int64(t.Offsets.LogStart), LastStableOffset: int64(t.Offsets.Stable),
		HighWatermark: int64(t.Offsets.HighWatermark)}
	if t.Transaction != nil {
		resp.Transaction = blockingTransaction(t.Transaction)
	}
	for i := range t.Readers {
		resp.Readers = append(resp.Readers, messageProgress(&t.Readers[i]))
	}
	for _, u := range t.Unavailable {
		resp.Unavailable = append(resp.Unavailable, validUTF8(u.Sentence()))
	}
	return resp, nil
}

func messageProgress(p *readers.Progress) *pb.MessageProgress {
	out := &pb.MessageProgress{Kind: string(p.Kind), Name: validUTF8(p.Name), State: string(p.State), Reason: p.Reason,
		UntilMs: p.UntilMs, Deliveries: int32(p.Deliveries), Consumer: validUTF8(p.Holder.Consumer),
		User: validUTF8(p.Holder.User), Address: validUTF8(p.Holder.Address), SinceMs: p.Holder.SinceMs}
	if d := p.DeadLetter; d != nil {
		out.DeadLetter = &pb.TracedDeadLetter{Topic: d.Topic, Partition: d.Partition, Offset: int64(d.Offset),
			Cause: validUTF8(d.Cause)}
	}
	return out
}

func blockingTransaction(t *readers.OpenTransaction) *pb.BlockingTransaction {
	return &pb.BlockingTransaction{Partition: t.Partition, TransactionalId: validUTF8(t.ID), ProducerId: t.ProducerID,
		FirstOffset: int64(t.First), SinceMs: t.SinceMs}
}

func (tracesService) ListBlockingTransactions(
	ctx context.Context, req *pb.ListBlockingTransactionsRequest,
) (*pb.ListBlockingTransactionsResponse, error) {
	positions := make(map[int32]record.Offset, len(req.GetPositions()))
	for partition, offset := range req.GetPositions() {
		positions[partition] = record.Offset(offset)
	}
	list, err := readers.BlockersOf(ctx, brokerOf(ctx),
		readers.BlockersRequest{Topic: req.GetTopic(), Positions: positions})
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.ListBlockingTransactionsResponse{}
	for i := range list {
		resp.Transactions = append(resp.Transactions, blockingTransaction(&list[i]))
	}
	return resp, nil
}

func (tracesService) PreviewRoute(ctx context.Context, req *pb.PreviewRouteRequest) (*pb.PreviewRouteResponse, error) {
	r, err := routes.Preview(ctx, brokerOf(ctx), routeRequest(req))
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.PreviewRouteResponse{}
	for _, h := range r.Hops {
		resp.Hops = append(resp.Hops, &pb.RouteHop{From: validUTF8(h.From), Via: h.Via, Key: validUTF8(h.Key),
			ToKind: string(h.ToKind), To: validUTF8(h.To)})
	}
	for _, t := range r.Targets {
		resp.Targets = append(resp.Targets, &pb.RouteTarget{Queue: validUTF8(t.Queue), Topic: t.Topic,
			Partition: t.Partition, DelayMs: t.Delay.Milliseconds()})
	}
	for _, m := range r.Subscribers {
		resp.Subscribers = append(resp.Subscribers,
			&pb.RouteSubscriber{ClientId: validUTF8(m.ClientID), Filter: validUTF8(m.Filter), Connected: m.Connected})
	}
	for _, note := range r.Notes {
		resp.Notes = append(resp.Notes, validUTF8(note))
	}
	return resp, nil
}

// routeRequest takes a request without a destination for one to the default exchange.
func routeRequest(req *pb.PreviewRouteRequest) routes.Request {
	out := routes.Request{Kind: routes.Exchange, Name: req.GetExchange(), Key: string(req.GetKey()),
		VHost: req.GetVhost(), Headers: req.GetHeadersJson()}
	switch to := req.GetTo().(type) {
	case *pb.PreviewRouteRequest_MqttTopic:
		out.Kind, out.Name = routes.MQTTTopic, to.MqttTopic
	case *pb.PreviewRouteRequest_Topic:
		out.Kind, out.Name = routes.Topic, to.Topic
	}
	return out
}
