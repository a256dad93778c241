package acl

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

func (g *guard) FindTransactionCoordinator(ctx context.Context, id string) (api.Endpoint, error) {
	return checked(g.transactions(api.OpDescribe, id),
		func() (api.Endpoint, error) { return g.next.FindTransactionCoordinator(ctx, id) })
}

func (g *guard) InitTransactions(ctx context.Context, req api.InitTransactionsRequest) (api.ProducerID, error) {
	return checked(g.transactions(api.OpWrite, req.TransactionalID),
		func() (api.ProducerID, error) { return g.next.InitTransactions(ctx, req) })
}

func (g *guard) AddPartitions(ctx context.Context, ref api.TransactionRef, tps []api.TopicPartition) error {
	err := g.transactions(api.OpWrite, ref.TransactionalID)
	for i := 0; i < len(tps) && err == nil; i++ {
		err = g.topic(api.OpWrite, tps[i].Topic)
	}
	if err != nil {
		return err
	}
	return g.next.AddPartitions(ctx, ref, tps)
}

func (g *guard) AddGroup(ctx context.Context, ref api.TransactionRef, group string) error {
	err := g.transactions(api.OpWrite, ref.TransactionalID)
	if err == nil {
		err = g.group(api.OpRead, group)
	}
	if err != nil {
		return err
	}
	return g.next.AddGroup(ctx, ref, group)
}

func (g *guard) CommitTransactionOffsets(ctx context.Context, req api.TransactionOffsetsRequest) error {
	err := g.transactions(api.OpWrite, req.TransactionalID)
	if err == nil {
		err = g.commits(req.Member.Group, req.Offsets)
	}
	if err != nil {
		return err
	}
	return g.next.CommitTransactionOffsets(ctx, req)
}

func (g *guard) EndTransaction(ctx context.Context, req api.EndTransactionRequest) (api.ProducerID, error) {
	return checked(g.transactions(api.OpWrite, req.TransactionalID),
		func() (api.ProducerID, error) { return g.next.EndTransaction(ctx, req) })
}

func (g *guard) ListTransactions(ctx context.Context) ([]api.TransactionDescription, error) {
	return g.transactionsShown(g.next.ListTransactions(ctx))
}

func (g *guard) ListTransactionsHere(ctx context.Context) ([]api.TransactionDescription, error) {
	return g.transactionsShown(g.next.ListTransactionsHere(ctx))
}

// transactionsShown leaves out of a list what the caller may not see.
func (g *guard) transactionsShown(list []api.TransactionDescription, err error) ([]api.TransactionDescription, error) {
	list = slices.DeleteFunc(list, func(d api.TransactionDescription) bool {
		return !g.may(api.OpDescribe, api.ResourceTransactionalID, d.TransactionalID)
	})
	for i := range list {
		g.hidePartitions(&list[i])
	}
	return list, err
}

func (g *guard) DescribeTransaction(ctx context.Context, id string) (api.TransactionDescription, error) {
	d, err := checked(g.transactions(api.OpDescribe, id),
		func() (api.TransactionDescription, error) { return g.next.DescribeTransaction(ctx, id) })
	g.hidePartitions(&d)
	return d, err
}

// hidePartitions leaves out those of topics that the caller may not see.
func (g *guard) hidePartitions(d *api.TransactionDescription) {
	d.Partitions = slices.DeleteFunc(slices.Clone(d.Partitions),
		func(tp api.TopicPartition) bool { return !g.may(api.OpDescribe, api.ResourceTopic, tp.Topic) })
}

// AbortTransaction does what a new producer with the ID would do, and asks for the same.
func (g *guard) AbortTransaction(ctx context.Context, id string) error {
	if err := g.transactions(api.OpWrite, id); err != nil {
		return err
	}
	return g.next.AbortTransaction(ctx, id)
}

// WriteMarker is for whoever may alter the cluster (KIP-1037), or act for it.
func (g *guard) WriteMarker(ctx context.Context, tp api.TopicPartition, m api.TransactionMarker) error {
	if !g.may(api.OpClusterAction, api.ResourceCluster, api.ClusterName) {
		if err := g.cluster(api.OpAlter); err != nil {
			return err
		}
	}
	return g.next.WriteMarker(ctx, tp, m)
}
