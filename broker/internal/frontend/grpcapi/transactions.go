package grpcapi

import (
	"context"
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type transactionsService struct {
	pb.UnimplementedTransactionsServer
}

// transactionTimeout is for producers that set none. It is Kafka's default.
const transactionTimeout = time.Minute

func (s *transactionsService) FindCoordinator(
	ctx context.Context, req *pb.FindTransactionCoordinatorRequest,
) (*pb.FindTransactionCoordinatorResponse, error) {
	e, err := brokerOf(ctx).FindTransactionCoordinator(ctx, req.GetTransactionalId())
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.FindTransactionCoordinatorResponse{Coordinator: toEndpoint(e)}, nil
}

func (s *transactionsService) Init(
	ctx context.Context, req *pb.InitTransactionsRequest,
) (*pb.InitTransactionsResponse, error) {
	init := api.InitTransactionsRequest{TransactionalID: req.GetTransactionalId(),
		Timeout: time.Duration(req.GetTimeoutMs()) * time.Millisecond}
	init.Timeout = orDefault(init.Timeout, transactionTimeout)
	if req.GetProducer() != nil {
		ref, err := fromProducer(req.GetProducer())
		if err != nil {
			return nil, toStatus(err)
		}
		init.Producer = &ref.Producer
	}
	id, err := brokerOf(ctx).InitTransactions(ctx, init)
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.InitTransactionsResponse{Producer: toProducer(req.GetTransactionalId(), id)}, nil
}

func (s *transactionsService) CommitOffsets(
	ctx context.Context, req *pb.CommitTransactionOffsetsRequest,
) (*pb.CommitTransactionOffsetsResponse, error) {
	ref, err := fromProducer(req.GetProducer())
	if err != nil {
		return nil, toStatus(err)
	}
	member, offsets, err := fromCommit(req.GetCommit())
	if err != nil {
		return nil, toStatus(err)
	}
	err = brokerOf(ctx).CommitTransactionOffsets(ctx,
		api.TransactionOffsetsRequest{TransactionRef: ref, Member: member, Register: true, Offsets: offsets})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.CommitTransactionOffsetsResponse{}, nil
}

func (s *transactionsService) End(
	ctx context.Context, req *pb.EndTransactionRequest,
) (*pb.EndTransactionResponse, error) {
	ref, err := fromProducer(req.GetProducer())
	if err != nil {
		return nil, toStatus(err)
	}
	id, err := brokerOf(ctx).EndTransaction(ctx,
		api.EndTransactionRequest{TransactionRef: ref, Commit: req.GetCommit(), NextEpoch: true})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.EndTransactionResponse{Producer: toProducer(ref.TransactionalID, id)}, nil
}

func (s *transactionsService) List(
	ctx context.Context, _ *pb.ListTransactionsRequest,
) (*pb.ListTransactionsResponse, error) {
	list, err := brokerOf(ctx).ListTransactions(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.ListTransactionsResponse{}
	for _, d := range list {
		resp.Transactions = append(resp.Transactions, toTransaction(d))
	}
	return resp, nil
}

func (s *transactionsService) Describe(
	ctx context.Context, req *pb.DescribeTransactionRequest,
) (*pb.DescribeTransactionResponse, error) {
	d, err := brokerOf(ctx).DescribeTransaction(ctx, req.GetTransactionalId())
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.DescribeTransactionResponse{Transaction: toTransaction(d)}, nil
}

func (s *transactionsService) Abort(
	ctx context.Context, req *pb.AbortTransactionRequest,
) (*pb.AbortTransactionResponse, error) {
	if err := brokerOf(ctx).AbortTransaction(ctx, req.GetTransactionalId()); err != nil {
		return nil, toStatus(err)
	}
	return &pb.AbortTransactionResponse{}, nil
}

func toProducer(transactionalID string, id api.ProducerID) *pb.TransactionalProducer {
	return &pb.TransactionalProducer{TransactionalId: transactionalID, ProducerId: id.ID, ProducerEpoch: int32(id.Epoch)}
}

func fromProducer(p *pb.TransactionalProducer) (api.TransactionRef, error) {
	if p.GetProducerEpoch() < 0 || p.GetProducerEpoch() > math.MaxInt16 {
		return api.TransactionRef{}, invalid("a producer's epoch is 0 to %d, not %d", math.MaxInt16, p.GetProducerEpoch())
	}
	return api.TransactionRef{TransactionalID: p.GetTransactionalId(),
		Producer: api.ProducerID{ID: p.GetProducerId(), Epoch: int16(p.GetProducerEpoch())}}, nil
}

func toTransaction(d api.TransactionDescription) *pb.TransactionDescription {
	t := &pb.TransactionDescription{
		Producer: toProducer(d.TransactionalID, d.Producer), CoordinatorId: int32(d.Coordinator), State: d.State,
		TimeoutMs: int32(d.Timeout.Milliseconds()), BeganMs: -1, Partitions: toTPs(d.Partitions),
	}
	if !d.Began.IsZero() {
		t.BeganMs = d.Began.UnixMilli()
	}
	return t
}
