package matrix

import (
	"context"
	"errors"
	"fmt"

	"github.com/apache/pulsar-client-go/pulsar"
	pulsarlog "github.com/apache/pulsar-client-go/pulsar/log"
)

func pulsarStates() []*state {
	return []*state{pulsarSubscription(), pulsarMessageIDs(), pulsarDeduplication(), pulsarPolicies(), pulsarSchemas(),
		pulsarCompaction(), pulsarTransactions()}
}

func (s *session) pulsar(changes ...func(*pulsar.ClientOptions)) (pulsar.Client, error) {
	password, err := pulsar.NewAuthenticationBasic(s.user, s.password)
	if err != nil {
		return nil, err
	}
	options := pulsar.ClientOptions{URL: "pulsar+ssl://" + s.addr("pulsar"), TLSConfig: s.trust(),
		Authentication: password, Logger: pulsarlog.DefaultNopLogger(),
		ConnectionTimeout: dialTimeout, KeepAliveInterval: dialTimeout, OperationTimeout: dialTimeout}
	for _, change := range changes {
		change(&options)
	}
	c, err := pulsar.NewClient(options)
	if err == nil {
		s.release(c.Close)
	}
	return c, err
}

func (s *session) pulsarProducer(opts pulsar.ProducerOptions) (pulsar.Producer, error) {
	c, err := s.pulsar()
	if err != nil {
		return nil, err
	}
	// Without reconnections the client repeats no send, which could store a message twice.
	opts.DisableBatching, opts.SendTimeout, opts.MaxReconnectToBroker = true, dialTimeout, new(uint(0))
	return c.CreateProducer(opts)
}

func (s *session) pulsarAdmin(topic string) restClient {
	return s.rest("pulsar-http", "/admin/v2/persistent/public/default/"+topic)
}

func createPulsarTopic(s *session, topic string, partitions int) error {
	return unless("status 409", s.pulsarAdmin(topic).call(s.ctx, "PUT /partitions", fmt.Sprint(partitions), nil))
}

// pulsarSubscription starts at the latest message, so a subscription that was lost has no backlog.
func pulsarSubscription() *state {
	const id = "pulsar-subscription"
	sender := func(s *session) (sendFunc, error) {
		p, err := s.pulsarProducer(pulsar.ProducerOptions{Topic: id})
		return func(ctx context.Context, body string) error {
			_, err := p.Send(ctx, &pulsar.ProducerMessage{Key: body, Payload: []byte(body)})
			return err
		}, err
	}
	receiver := func(s *session) (receiveFunc, error) {
		c, err := s.pulsar()
		if err != nil {
			return nil, err
		}
		consumer, err := c.Subscribe(pulsar.ConsumerOptions{Topic: id, SubscriptionName: id, Type: pulsar.Shared,
			AckWithResponse: true, AckGroupingOptions: &pulsar.AckGroupingOptions{MaxSize: 1}})
		return func(ctx context.Context) ([]string, error) {
			m, err := consumer.Receive(ctx)
			if err != nil {
				return nil, err
			}
			return []string{string(m.Payload())}, consumer.Ack(m)
		}, err
	}
	return &state{name: "subscription", id: id, backlog: newBacklog(sender, receiver),
		declare: func(s *session) error { return createPulsarTopic(s, id, 1) }}
}

// pulsarMessageIDs keeps the ID of a topic's second message, at which a reader must start.
func pulsarMessageIDs() *state {
	const id = "pulsar-ids"
	body := unique()
	var stored pulsar.MessageID
	declare := func(s *session) error {
		if err := createPulsarTopic(s, id, 2); err != nil {
			return err
		}
		p, err := s.pulsarProducer(pulsar.ProducerOptions{Topic: id + "-partition-0"})
		if err != nil {
			return err
		}
		if _, err := p.Send(s.ctx, &pulsar.ProducerMessage{Payload: []byte("first")}); err != nil {
			return err
		}
		stored, err = p.Send(s.ctx, &pulsar.ProducerMessage{Payload: []byte(body)})
		return err
	}
	check := func(s *session) error {
		c, err := s.pulsar()
		if err != nil {
			return err
		}
		reader, err := c.CreateReader(
			pulsar.ReaderOptions{Topic: id + "-partition-0", StartMessageID: stored, StartMessageIDInclusive: true})
		if err != nil {
			return err
		}
		m, err := reader.Next(s.ctx)
		if err != nil {
			return err
		}
		return expect("message at the stored ID", string(m.Payload()), body)
	}
	return &state{name: "message IDs", id: id, declare: declare, check: check}
}

// pulsarDeduplication has a named producer, which must learn its last sequence ID when it connects.
func pulsarDeduplication() *state {
	const id, sequence = "pulsar-deduplication", int64(41)
	producer := pulsar.ProducerOptions{Topic: id + "-partition-0", Name: unique()}
	declare := func(s *session) error {
		if err := createPulsarTopic(s, id, 2); err != nil {
			return err
		}
		if err := s.pulsarAdmin(id).call(s.ctx, "POST /deduplicationEnabled", "true", nil); err != nil {
			return err
		}
		p, err := s.pulsarProducer(producer)
		if err == nil {
			_, err = p.Send(s.ctx, &pulsar.ProducerMessage{Payload: []byte("once"), SequenceID: new(sequence)})
		}
		return err
	}
	check := func(s *session) error {
		p, err := s.pulsarProducer(producer)
		if err != nil {
			return err
		}
		// The client reports no sequence ID until it has sent a message. It gives that message the next one.
		if _, err := p.Send(s.ctx, &pulsar.ProducerMessage{Payload: []byte("next")}); err != nil {
			return err
		}
		if last := p.LastSequenceID(); last <= sequence {
			return permanent{errors.New("the producer's sequence IDs have started again")}
		}
		return nil
	}
	return &state{name: "deduplication", id: id, declare: declare, check: check}
}

func pulsarPolicies() *state {
	const id, policy = "pulsar-policies", " /schemaCompatibilityStrategy"
	declare := func(s *session) error {
		if err := createPulsarTopic(s, id, 2); err != nil {
			return err
		}
		return s.pulsarAdmin(id).call(s.ctx, "PUT"+policy, `"FORWARD"`, nil)
	}
	check := func(s *session) error {
		var got string
		if err := s.pulsarAdmin(id).call(s.ctx, "GET"+policy, "", &got); err != nil {
			return err
		}
		return expect("policy", got, "FORWARD")
	}
	return &state{name: "topic policies", id: id, declare: declare, check: check}
}

// pulsarSchemas registers a schema by connecting a producer.
func pulsarSchemas() *state {
	const id = "pulsar-schemas"
	declare := func(s *session) error {
		if err := createPulsarTopic(s, id, 2); err != nil {
			return err
		}
		_, err := s.pulsarProducer(pulsar.ProducerOptions{Topic: id, Schema: pulsar.NewJSONSchema(avroRecord("total"), nil)})
		return err
	}
	check := func(s *session) error {
		var got struct{ Type string }
		err := s.rest("pulsar-http", "/admin/v2/schemas/public/default/"+id).call(s.ctx, "GET /schema", "", &got)
		if err != nil {
			return err
		}
		return expect("type of the schema", got.Type, "JSON")
	}
	return &state{name: "schemas", id: id, declare: declare, check: check}
}
