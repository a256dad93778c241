package transactions

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/txnid"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const reservedPrefix = "__mq-"

var reservedSuffix = regexp.MustCompile(`^\d+-\d+$`)

func isReserved(id string) bool {
	suffix, ok := strings.CutPrefix(id, reservedPrefix)
	return ok && reservedSuffix.MatchString(suffix)
}

// ofBrokers reports whether only brokers use a transactional ID: for themselves, or for a Pulsar client.
func ofBrokers(id string) bool {
	_, ofPulsar := txnid.PulsarSlot(tenancy.Local(id))
	return ofPulsar || isReserved(id)
}

// refuseReserved keeps a client from fencing a broker's transaction, adding to it, or committing a part of it.
func refuseReserved(id string) error {
	if ofBrokers(id) {
		return api.Errorf(api.CodeTransactionalIDNotAuthorized, "the transactional ID %q is reserved for brokers", id)
	}
	return nil
}

// Internal is Transactions for the broker itself, which may use reserved IDs.
type Internal struct{ *Transactions }

// ReservedID returns one of this broker's own transactional IDs.
func (t Internal) ReservedID(n int) string {
	return fmt.Sprintf("%s%d-%d", reservedPrefix, t.route.ID, n)
}

// InitTransactions also accepts a reserved ID.
func (t Internal) InitTransactions(ctx context.Context, req api.InitTransactionsRequest) (api.ProducerID, error) {
	return t.initProducer(ctx, req)
}

// EndTransaction also accepts a reserved ID.
func (t Internal) EndTransaction(ctx context.Context, req api.EndTransactionRequest) (api.ProducerID, error) {
	return t.end(ctx, req)
}
