package pulsarhttp_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
)

func TestTransactions(t *testing.T) {
	c := start(t, 1, "")
	var id pulsar.TransactionID
	c.cluster.Eventually("a transaction", func() (err error) {
		id, err = pulsar.Begin(t.Context(), c.cluster.Broker(1), 0, 5*time.Minute)
		return err
	})
	path := strconv.FormatUint(id.Coordinator, 10) + "/" + strconv.FormatUint(id.Number, 10)
	c.run(strings.NewReplacer("ID", path, "NAME", id.String(), "API", "/admin/v3/transactions").Replace(`
		GET persistent/pulsar/system/transaction_coordinator_assign/partitions -> 200 "partitions":16
		GET /lookup/v2/topic/persistent/pulsar/system/transaction_coordinator_assign-partition-15 -> 200 pulsar://
		GET API/coordinators -> 200 "id":15
		GET API/transactionMetadata/ID -> 200 NAME OPEN 300000
		GET API/slowTransactions/0 -> 200 NAME
		GET API/slowTransactions/300000 -> 200 {}
		GET API/slowTransactions/0?coordinatorId=16 -> 200 {}
		POST API/abortTransaction/ID -> 204
		POST API/abortTransaction/ID -> 404
		GET API/transactionMetadata/0/x -> 400
		POST API/transactionCoordinator/replicas 32 -> 405 transactionCoordinator/replicas`))
	if err := pulsar.End(t.Context(), c.cluster.Broker(1), id, true); err == nil {
		t.Error("the aborted transaction was committed")
	}
}
