package grpcapi

import (
	"context"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type readersService struct{ pb.UnimplementedReadersServer }

func (readersService) ListReaders(ctx context.Context, req *pb.ListReadersRequest) (*pb.ListReadersResponse, error) {
	if req.GetTopic() == "" && req.GetSearch() != nil {
		return searchReaders(ctx, req.GetSearch())
	}
	if req.GetTopic() == "" && (len(req.GetQueues()) > 0 || req.GetQueueName() != "") {
		return listQueueStops(ctx, req)
	}
	list, err := readers.Of(ctx, brokerOf(ctx), readers.ListRequest{Topic: req.GetTopic(), Name: req.GetName()})
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.ListReadersResponse{Omitted: list.Omitted}
	for _, r := range list.Readers {
		resp.Readers = append(resp.Readers, &pb.Reader{Kind: string(r.Kind), Name: strings.ToValidUTF8(r.Name, "\uFFFD"),
			Protocol: r.Protocol, Durable: r.Durable, Paused: r.Paused, Backlog: ifKnown(r.Backlog),
			OldestAgeMs: ifKnown(r.AgeMs), InFlight: ifKnown(r.InFlight), Clients: ifKnown(r.Clients),
			DeadLetterTopic: r.DeadLetter, Stop: toStop(r.Entry(req.GetTopic()))})
	}
	for _, u := range list.Unavailable {
		out := &pb.UnavailableReaders{Reason: strings.ToValidUTF8(u.Err.Error(), "\uFFFD")}
		for _, kind := range u.Kinds {
			out.Kinds = append(out.Kinds, string(kind))
		}
		resp.Unavailable = append(resp.Unavailable, out)
	}
	return resp, nil
}

func searchReaders(ctx context.Context, search *pb.ReaderSearch) (*pb.ListReadersResponse, error) {
	filter := readers.Filter{Text: search.GetText(), Kind: readers.Kind(search.GetKind())}
	d, err := readers.Find(ctx, brokerOf(ctx), filter)
	if err != nil {
		return nil, toStatus(err)
	}
	return toReaders(&d), nil
}

func listQueueStops(ctx context.Context, req *pb.ListReadersRequest) (*pb.ListReadersResponse, error) {
	var refs []api.QueueRef
	for _, q := range req.GetQueues() {
		refs = append(refs, api.QueueRef{Queue: q.GetTopic(), Subscription: q.GetSubscription()})
	}
	if name := req.GetQueueName(); name != "" {
		queue, err := brokerOf(ctx).DescribeQueue(ctx, name)
		if err != nil {
			return nil, toStatus(err)
		}
		refs = append(refs, queue.Ref())
	}
	d, err := readers.StopsOf(ctx, brokerOf(ctx), refs...)
	if err != nil {
		return nil, toStatus(err)
	}
	return toReaders(&d), nil
}

func toStop(e readers.Entry) *pb.DeliveryStop {
	if e.Stops == 0 {
		return nil
	}
	return &pb.DeliveryStop{State: e.Stops.String(), Advice: e.AdviceText("\n")}
}

func toReaders(d *readers.Directory) *pb.ListReadersResponse {
	resp := &pb.ListReadersResponse{Omitted: d.Omitted, IncompleteTopics: int32(d.Incomplete)}
	for _, e := range d.Entries {
		resp.Readers = append(resp.Readers, &pb.Reader{Topic: e.Topic, Kind: string(e.Kind),
			Name: strings.ToValidUTF8(e.Name, "\uFFFD"), Backlog: ifKnown(e.Backlog), Stop: toStop(e)})
	}
	return resp
}

func (readersService) GetReaderHistory(
	ctx context.Context, req *pb.GetReaderHistoryRequest,
) (*pb.GetReaderHistoryResponse, error) {
	h, err := readers.HistoryOf(ctx, brokerOf(ctx), readers.HistoryRequest{Topic: req.GetTopic(),
		Kind: readers.Kind(req.GetKind()), Name: req.GetName(), Points: int(req.GetPoints())})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.GetReaderHistoryResponse{StepMs: api.HistoryStep.Milliseconds(), Backlog: h.Backlog, OldestAgeMs: h.AgeMs,
		AcksPerSecond: h.AcksPerSecond}, nil
}

func ifKnown(figure int64) *int64 {
	if figure == readers.Unknown {
		return nil
	}
	return &figure
}

func (readersService) AlterReader(ctx context.Context, req *pb.AlterReaderRequest) (*pb.AlterReaderResponse, error) {
	alter := readers.AlterRequest{Topic: req.GetTopic(), Kind: readers.Kind(req.GetKind()), Name: req.GetName()}
	switch reset := req.GetResetTo(); {
	case reset != nil:
		alter.Action, alter.To, alter.DryRun = readers.Reset, resetTarget(reset), reset.GetDryRun()
	case req.GetPause():
		alter.Action = readers.Pause
	case req.GetResume():
		alter.Action = readers.Resume
	case req.GetDelete():
		alter.Action = readers.Delete
	}
	altered, err := readers.Alter(ctx, brokerOf(ctx), alter)
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.AlterReaderResponse{}
	for _, m := range altered.Moves {
		resp.Moves = append(resp.Moves,
			&pb.ReaderMove{Partition: m.Partition, FromOffset: int64(m.From), ToOffset: int64(m.To)})
	}
	return resp, nil
}

// resetTarget returns the zero Position, which the broker refuses, for a reset without a target.
func resetTarget(r *pb.ReaderReset) api.Position {
	switch _, timed := r.GetTo().(*pb.ReaderReset_TimestampMs); {
	case timed:
		return api.Position{Kind: api.PositionTimestamp, Timestamp: r.GetTimestampMs()}
	case r.GetEarliest():
		return api.Position{Kind: api.PositionEarliest}
	case r.GetLatest():
		return api.Position{Kind: api.PositionLatest}
	}
	return api.Position{}
}
