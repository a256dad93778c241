package migrate_test

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

// writePulsarTransactions leaves three messages. Their acknowledgements are in a committed, an aborted and an open
// transaction.
func writePulsarTransactions(s *session, name string) {
	topic := "persistent://public/default/" + name
	c := s.pulsarConsumer(topic)
	askPulsar[wire.ProducerSuccess](c, wire.Append(nil, &wire.Producer{Topic: topic}))
	for n, action := range []*int32{new(int32(wire.Commit)), new(int32(wire.Abort)), nil} {
		m := &wire.Metadata{Sequence: int64(n), PublishTime: time.Now().UnixMilli()}
		receipt, _ := askPulsar[wire.SendReceipt](c, wire.AppendWith(nil, &wire.Send{Sequence: m.Sequence}, m.Append))
		txn, _ := askPulsar[wire.NewTxnResponse](c, wire.Append(nil, &wire.NewTxn{TimeoutMs: 900_000}))
		acked, _ := askPulsar[wire.AckResponse](c, wire.Append(nil, &wire.Ack{RequestID: new(uint64),
			IDs: []wire.MessageID{receipt.ID}, TxnMost: &txn.Most, TxnLeast: &txn.Least}))
		equal(s, "the errors", txn.Message+acked.Message, "")
		if action != nil {
			ended, _ := askPulsar[wire.EndTxnResponse](c,
				wire.Append(nil, &wire.EndTxn{Most: txn.Most, Least: txn.Least, Action: action}))
			equal(s, "the error", ended.Message, "")
		}
	}
	askPulsar[wire.Success](c, wire.Append(nil, &wire.CloseConsumer{}))
}

func checkPulsarTransactions(s *session, name string) {
	c := s.pulsarConsumer("persistent://public/default/" + name)
	stats, _ := askPulsar[wire.ConsumerStatsResponse](c, wire.Append(nil, &wire.ConsumerStats{}))
	m, _ := askPulsar[wire.Message](c, wire.Append(nil, &wire.Flow{Permits: 1}))
	equal(s, "the backlog and its first entry", []int64{stats.Backlog, m.ID.Entry}, []int64{2, 1})
	askPulsar[wire.Success](c, wire.Append(nil, &wire.CloseConsumer{}))
}
