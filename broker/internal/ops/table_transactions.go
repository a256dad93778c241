package ops

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Transactions.
var (
	FindTransactionCoordinator = declare(&Op{Name: "FindTransactionCoordinator", Resource: txnID, Permission: describe,
		Tenant: InArg})

	InitTransactions = declare(&Op{Name: "InitTransactions", Resource: txnID, Permission: write, Tenant: InArg})
	EndTransaction   = declare(&Op{Name: "EndTransaction", Resource: txnID, Permission: write, Tenant: InArg})

	AddPartitions = declare(&Op{Name: "AddPartitions", Resource: txnID, Permission: write, Also: checkAddedPartitions,
		Tenant: InArg | InArg2})
	AddGroup = declare(&Op{Name: "AddGroup", Resource: txnID, Permission: write,
		Also: func(g Guard) error { return g.Group(read, *g.Arg2.(*string)) }, Tenant: InArg | InArg2})
	CommitTransactionOffsets = declare(&Op{Name: "CommitTransactionOffsets", Resource: txnID, Permission: write,
		Also: checkTransactionOffsets, Tenant: InArg})
)

// Transaction administration.
var (
	ListTransactions = declare(&Op{Name: "ListTransactions", Resource: txnID, Permission: describe, Check: Filter,
		Hide: hideTransactions, Tenant: InResult})
	ListTransactionsHere = declare(&Op{Name: "ListTransactionsHere", Resource: txnID, Permission: describe,
		Check: Filter, Hide: hideTransactions, Tenant: InResult, CountAs: "ListTransactions"})
	DescribeTransaction = declare(&Op{Name: "DescribeTransaction", Resource: txnID, Permission: describe,
		Hide: func(g Guard) { g.hidePartitions(g.Result.(*api.TransactionDescription)) }, Tenant: InArg | InResult})
	AbortTransaction = declare(&Op{Name: "AbortTransaction", Resource: txnID, Permission: write, Tenant: InArg,
		Audited: true})
	WriteMarker = declare(&Op{Name: "WriteMarker", Resource: cluster, Permission: alter, Authorize: authorizeMarker,
		Tenant: InArg, Audited: true,
		Audit: func(c *Call) Event { return Event{On: OnPartitions(*c.Arg.(*api.TopicPartition))} }})
)

func checkAddedPartitions(g Guard) error {
	for _, tp := range *g.Arg2.(*[]api.TopicPartition) {
		if err := g.Topic(write, tp.Topic); err != nil {
			return err
		}
	}
	return nil
}

func checkTransactionOffsets(g Guard) error {
	req := g.Arg.(*api.TransactionOffsetsRequest)
	if err := g.Group(read, req.Member.Group); err != nil {
		return err
	}
	return g.commits(req.Offsets)
}

// authorizeMarker also accepts the permission for cluster actions (KIP-1037).
func authorizeMarker(g Guard) error {
	if g.Foreign(g.Arg.(*api.TopicPartition).Topic) {
		return g.RefuseOutside()
	}
	if g.MayOnCluster(api.OpClusterAction) {
		return nil
	}
	return g.CheckTarget()
}

func hideTransactions(g Guard) {
	list := g.Result.(*[]api.TransactionDescription)
	HideItems(g, list, txnID, func(d api.TransactionDescription) string { return d.TransactionalID })
	for i := range *list {
		g.hidePartitions(&(*list)[i])
	}
}

// hidePartitions leaves out those of topics that the caller may not see.
func (g Guard) hidePartitions(d *api.TransactionDescription) {
	d.Partitions = slices.Clone(d.Partitions)
	HideItems(g, &d.Partitions, topic, topicOf)
}
