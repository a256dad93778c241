package matrix

import (
	"context"

	"github.com/apache/pulsar-client-go/pulsar"
)

func withTransactions(o *pulsar.ClientOptions) { o.EnableTransaction = true }

// inPulsarTransaction commits what do has done. After an error the transaction is left to its timeout.
func inPulsarTransaction(ctx context.Context, c pulsar.Client, do func(pulsar.Transaction) error) error {
	txn, err := c.NewTransaction(dialTimeout)
	if err != nil {
		return err
	}
	if err := do(txn); err != nil {
		return err
	}
	return txn.Commit(ctx)
}

// pulsarTransactions is pulsarSubscription with each send and each acknowledgement in a transaction.
func pulsarTransactions() *state {
	const id = "pulsar-transactions"
	sender := func(s *session) (sendFunc, error) {
		c, err := s.pulsar(withTransactions)
		if err != nil {
			return nil, err
		}
		p, err := s.pulsarProducer(pulsar.ProducerOptions{Topic: id})
		return func(ctx context.Context, body string) error {
			return inPulsarTransaction(ctx, c, func(txn pulsar.Transaction) error {
				_, err := p.Send(ctx, &pulsar.ProducerMessage{Key: body, Payload: []byte(body), Transaction: txn})
				return err
			})
		}, err
	}
	receiver := func(s *session) (receiveFunc, error) {
		c, err := s.pulsar(withTransactions)
		if err != nil {
			return nil, err
		}
		consumer, err := c.Subscribe(pulsar.ConsumerOptions{Topic: id, SubscriptionName: id, Type: pulsar.Shared})
		return func(ctx context.Context) ([]string, error) {
			m, err := consumer.Receive(ctx)
			if err != nil {
				return nil, err
			}
			return []string{string(m.Payload())},
				inPulsarTransaction(ctx, c, func(txn pulsar.Transaction) error { return consumer.AckWithTxn(m, txn) })
		}, err
	}
	return &state{name: "transactions", id: id, backlog: newBacklog(sender, receiver), newest: true,
		declare: func(s *session) error { return createPulsarTopic(s, id, 1) }}
}
