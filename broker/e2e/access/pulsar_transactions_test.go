package access

import (
	"errors"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

// producingInTransactions sends each message in a transaction of its own.
func producingInTransactions(t *trial) func() {
	c, coordinator := t.dialPulsar(), t.dialPulsar()
	c.ask(&wire.Producer{Topic: namespace + t.name})
	return func() {
		txn := coordinator.ask(&wire.NewTxn{TimeoutMs: 60_000}).(*wire.NewTxnResponse)
		if txn.Code != nil {
			t.note(errors.New(txn.Message))
			return
		}
		m := wire.Metadata{Sequence: int64(t.moves)}
		c.Write(pulsar.Entry(wire.Send{Sequence: m.Sequence, TxnMost: &txn.Most, TxnLeast: &txn.Least}, m, t.body))
		c.read()
		coordinator.ask(&wire.EndTxn{Most: txn.Most, Least: txn.Least, Action: new(int32(wire.Commit))})
	}
}
