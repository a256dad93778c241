package matrix

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"

	"github.com/apache/pulsar-client-go/pulsar"
)

// transactionalPulsar returns a client with transactions. Closing it does not stop its connections to the coordinators
// from being made again, so their handshakes are refused. Their logins could otherwise fail, and delay later ones.
func (s *session) transactionalPulsar() (pulsar.Client, error) {
	var closed atomic.Bool
	s.release(func() { closed.Store(true) })
	return s.pulsar(func(o *pulsar.ClientOptions) {
		o.EnableTransaction = true
		o.TLSConfig = o.TLSConfig.Clone()
		o.TLSConfig.VerifyConnection = func(tls.ConnectionState) error {
			if closed.Load() {
				return net.ErrClosed
			}
			return nil
		}
	})
}

// inPulsarTransaction commits what do has done. After an error the transaction is left to its timeout. The client waits
// for a coordinator without a limit, so a goroutine is left behind after a timeout.
func inPulsarTransaction(ctx context.Context, c pulsar.Client, do func(pulsar.Transaction) error) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		txn, err := c.NewTransaction(dialTimeout)
		if err == nil {
			err = do(txn)
		}
		if err == nil {
			err = txn.Commit(ctx)
		}
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// pulsarTransactions is pulsarSubscription with each send and each acknowledgement in a transaction.
func pulsarTransactions() *state {
	const id = "pulsar-transactions"
	sender := func(s *session) (sendFunc, error) {
		c, err := s.transactionalPulsar()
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
		c, err := s.transactionalPulsar()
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
