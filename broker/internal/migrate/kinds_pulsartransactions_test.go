package migrate_test

import "github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"

// writePulsarTransactions leaves three messages. Their acknowledgements are in a committed, an aborted and an open
// transaction.
func writePulsarTransactions(s *session, name string) {
	topic := "persistent://public/default/" + name
	c := s.pulsarConsumer(topic)
	askPulsar[wire.ProducerSuccess](c, &wire.Producer{Topic: topic})
	for n, action := range []*int32{new(int32(wire.Commit)), new(int32(wire.Abort)), nil} {
		id := c.publish(wire.Metadata{Sequence: int64(n)}, "")
		txn := askPulsar[wire.NewTxnResponse](c, &wire.NewTxn{TimeoutMs: 900_000})
		acked := askPulsar[wire.AckResponse](c, &wire.Ack{RequestID: new(uint64),
			IDs: []wire.MessageID{id}, TxnMost: &txn.Most, TxnLeast: &txn.Least})
		equal(s, "the errors", txn.Message+acked.Message, "")
		if action != nil {
			ended := askPulsar[wire.EndTxnResponse](c, &wire.EndTxn{Most: txn.Most, Least: txn.Least, Action: action})
			equal(s, "the error", ended.Message, "")
		}
	}
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
}

func checkPulsarTransactions(s *session, name string) {
	c := s.pulsarConsumer("persistent://public/default/" + name)
	stats := askPulsar[wire.ConsumerStatsResponse](c, &wire.ConsumerStats{})
	m := askPulsar[wire.Message](c, &wire.Flow{Permits: 1})
	equal(s, "the backlog and its first entry", []int64{stats.Backlog, m.ID.Entry}, []int64{2, 1})
	askPulsar[wire.Success](c, &wire.CloseConsumer{})
}
