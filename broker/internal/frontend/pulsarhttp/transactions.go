package pulsarhttp

import (
	"net/http"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/txnid"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const (
	transactionsPath = " /admin/v3/transactions"
	// coordinatorsPath is pulsar.CoordinatorTopic as a part of a path.
	coordinatorsPath = "/persistent/pulsar/system/transaction_coordinator_assign"
)

// transactionRoutes precede the routes of topics, which would also match the coordinators' topic.
func transactionRoutes() []route {
	list := []route{
		{"GetPartitions", "GET" + v2 + coordinatorsPath + "/partitions", countCoordinators},
		{"ListCoordinators", "GET" + transactionsPath + "/coordinators", listCoordinators},
		{"GetTransaction", "GET" + transactionsPath + "/transactionMetadata/{most}/{least}", getTransaction},
		{"ListTransactions", "GET" + transactionsPath + "/slowTransactions/{timeout}", slowTransactions},
		{"AbortTransaction", "POST" + transactionsPath + "/abortTransaction/{most}/{least}", abortTransaction},
	}
	for i := range pulsar.Coordinators {
		list = append(list,
			route{"Lookup", "GET /lookup/v2/topic" + coordinatorsPath + "-partition-" + strconv.Itoa(i), lookupCoordinator})
	}
	return list
}

func countCoordinators(q *request) (any, error) {
	return object{"partitions": pulsar.Coordinators}, pulsar.CheckTransactionLevel(q.host.Level)
}

// lookupCoordinator names this broker, because every broker serves all coordinators.
func lookupCoordinator(q *request) (any, error) { return q.urls(q.host.ID, "httpUrl", "brokerUrl") }

func listCoordinators(q *request) (any, error) {
	urls, err := q.urls(q.host.ID, "httpUrl", "brokerUrl")
	var list []object
	for i := range pulsar.Coordinators {
		list = append(list, object{"id": i, "brokerServiceUrl": urls["brokerUrl"]})
	}
	return list, err
}

// openTransactions returns the open transactions of Pulsar clients whose transactional IDs the caller may describe.
func (q *request) openTransactions() (map[pulsar.TransactionID]api.TransactionDescription, error) {
	all, err := q.broker.ListTransactions(q.ctx)
	open := map[pulsar.TransactionID]api.TransactionDescription{}
	for _, d := range all {
		if slot, ok := txnid.PulsarSlot(tenancy.Local(d.TransactionalID)); ok && d.State == "Ongoing" {
			open[pulsar.TransactionIDOf(slot, d.Producer)] = d
		}
	}
	return open, err
}

// transaction returns the open transaction that the path names.
func (q *request) transaction() (id pulsar.TransactionID, d api.TransactionDescription, _ error) {
	most, err := q.number("most")
	if err != nil {
		return id, d, err
	}
	least, err := q.number("least")
	if err != nil {
		return id, d, err
	}
	id = pulsar.TransactionID{Coordinator: uint64(most), Number: uint64(least)}
	open, err := q.openTransactions()
	d, found := open[id]
	if err == nil && !found {
		err = refuse(http.StatusNotFound, "transaction %s is not open", id)
	}
	return id, d, err
}

// transactionJSON leaves out Pulsar's lists of partitions, because the coordinator does not know what a transaction has
// done in each. As in Pulsar, timeoutAt is the timeout's length.
func transactionJSON(id pulsar.TransactionID, d api.TransactionDescription) object {
	return object{"txnId": id.String(), "status": "OPEN", "openTimestamp": d.Began.UnixMilli(),
		"timeoutAt": d.Timeout.Milliseconds()}
}

func getTransaction(q *request) (any, error) {
	id, d, err := q.transaction()
	return transactionJSON(id, d), err
}

// slowTransactions lists the transactions that have been open for longer than a number of milliseconds.
func slowTransactions(q *request) (any, error) {
	ms, err := q.number("timeout")
	if err != nil {
		return nil, err
	}
	open, err := q.openTransactions()
	slow, coordinator := object{}, q.URL.Query().Get("coordinatorId")
	for id, d := range open {
		selected := coordinator == "" || coordinator == strconv.FormatUint(id.Coordinator, 10)
		if selected && q.host.Now().Sub(d.Began).Milliseconds() >= ms {
			slow[id.String()] = transactionJSON(id, d)
		}
	}
	return slow, err
}

func abortTransaction(q *request) (any, error) {
	_, d, err := q.transaction()
	if err != nil {
		return nil, err
	}
	err = q.broker.AbortTransaction(q.ctx, d.TransactionalID)
	if err != nil && api.CodeOf(err) == api.CodeTransactionalIDNotAuthorized {
		return nil, refuse(http.StatusForbidden, "%v", err)
	}
	return nil, err
}
