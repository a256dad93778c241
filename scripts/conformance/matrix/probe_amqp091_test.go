package matrix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/client"
)

func amqp091States() []*state {
	return []*state{amqpQueue("queue", "amqp091-queue", ""),
		amqpQueue("exchanges and bindings", "amqp091-bound", "amqp091-exchange"), amqpDefinitions(),
		amqpSubscription(), amqpStream(), amqpParameters(), amqpPermissions()}
}

// amqp091 opens a channel. Closing it waits until its acknowledgements are stored.
func (s *session) amqp091(vhost string) (*amqp.Channel, error) {
	socket, err := s.dial("amqp")
	if err != nil {
		return nil, err
	}
	conn, err := amqp.Open(socket, amqp.Config{Vhost: vhost, Locale: "en_US",
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: s.user, Password: s.password}}})
	if err != nil {
		return nil, err
	}
	s.onClose(conn.Close)
	ch, err := conn.Channel()
	if err == nil {
		s.onClose(closerOf(ch))
	}
	return ch, err
}

// closerOf closes a channel when it is called, and reports why the broker has closed it or cancelled its consumer.
func closerOf(ch *amqp.Channel) func() error {
	closed, cancelled := ch.NotifyClose(make(chan *amqp.Error, 1)), ch.NotifyCancel(make(chan string, 1))
	return func() error {
		err := ch.Close()
		switch {
		case len(closed) > 0:
			return <-closed
		case len(cancelled) > 0:
			return errors.New("the broker has cancelled the consumer")
		}
		return err
	}
}

// amqpQueue publishes through an exchange, which may be the default one. Only declare declares anything.
func amqpQueue(name, id, exchange string) *state {
	declare := func(s *session) error {
		ch, err := s.amqp091("/")
		if err != nil {
			return err
		}
		if _, err := ch.QueueDeclare(id, true, false, false, false, nil); err != nil || exchange == "" {
			return err
		}
		if err := ch.ExchangeDeclare(exchange, "topic", true, false, false, false, nil); err != nil {
			return err
		}
		return ch.QueueBind(id, "*", exchange, false, nil)
	}
	return &state{name: name, id: id, declare: declare,
		backlog: newBacklog(amqpSender(exchange, id), amqpReceiver(id)).in(queueOrder)}
}

func amqpSender(exchange, key string) func(*session) (sendFunc, error) {
	return func(s *session) (sendFunc, error) {
		ch, err := s.amqp091("/")
		if err != nil {
			return nil, err
		}
		returned := ch.NotifyReturn(make(chan amqp.Return, 1))
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		return func(ctx context.Context, body string) error {
			confirm, err := ch.PublishWithDeferredConfirm(exchange, key, true, false,
				amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent})
			if err != nil {
				return err
			}
			stored, err := confirm.WaitContext(ctx)
			switch {
			case len(closed) > 0:
				return <-closed
			case len(returned) > 0:
				return fmt.Errorf("the message was returned: %s", (<-returned).ReplyText)
			case !stored:
				return errors.Join(transient{errors.New("the message was not confirmed")}, err)
			}
			return nil
		}, ch.Confirm(false)
	}
}

func amqpReceiver(queue string) func(*session) (receiveFunc, error) {
	return func(s *session) (receiveFunc, error) {
		ch, err := s.amqp091("/")
		if err != nil {
			return nil, err
		}
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		return func(ctx context.Context) ([]string, error) {
			d, err := next(ctx, deliveries)
			if err != nil {
				return nil, err
			}
			return []string{string(d.Body)}, d.Ack(false)
		}, err
	}
}

// createPlainTopic creates a topic with three partitions.
func createPlainTopic(s *session, topic string) (*client.Client, error) {
	c, err := s.grpc()
	if err != nil {
		return nil, err
	}
	_, err = c.Admin().CreateTopic(s.ctx, client.TopicSpec{Name: topic, Partitions: 3})
	return c, unless("already exists", err)
}

// amqpSubscription writes to a plain topic, and reads it through a subscription that is a queue.
func amqpSubscription() *state {
	const id, queue = "amqp091-source", "amqp091-source-reader"
	declare := func(s *session) error {
		if _, err := createPlainTopic(s, id); err != nil {
			return err
		}
		ch, err := s.amqp091("/")
		if err == nil {
			_, err = ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-source-topic": id})
		}
		return err
	}
	return &state{name: "queue on a topic", id: id, declare: declare, newest: true,
		backlog: newBacklog(amqpSender("", id), amqpReceiver(queue))}
}

// amqpStream declares a stream with one message, which each check replays.
func amqpStream() *state {
	const id = "amqp091-stream"
	body := unique()
	declare := func(s *session) error {
		ch, err := s.amqp091("/")
		if err != nil {
			return err
		}
		if _, err := ch.QueueDeclare(id, true, false, false, false, amqp.Table{"x-queue-type": "stream"}); err != nil {
			return err
		}
		send, err := amqpSender("", id)(s)
		if err != nil {
			return err
		}
		return send(s.ctx, body)
	}
	check := func(s *session) error {
		ch, err := s.amqp091("/")
		if err != nil {
			return err
		}
		read, err := consume091(s, ch, id, amqp.Table{"x-stream-offset": "first"})
		if err != nil {
			return err
		}
		got, err := read()
		if err != nil {
			return err
		}
		return expect("first message", got[0].body, body)
	}
	return &state{name: "stream", id: id, declare: declare, check: check, newest: true}
}

// amqpPermissions has a user without a password, with a tag, a permission and a topic permission.
func amqpPermissions() *state {
	const id = "amqp091-permissions"
	value := unique()
	requests := [][2]string{
		{"/users/" + id, fmt.Sprintf(`{"tags": [%q]}`, value)},
		{"/permissions/%2F/" + id, fmt.Sprintf(`{"configure": "", "write": "", "read": %q}`, value)},
		{"/topic-permissions/%2F/" + id, fmt.Sprintf(`{"exchange": "amq.topic", "write": %q, "read": ""}`, value)},
	}
	declare := func(s *session) error {
		for _, r := range requests {
			if err := s.rest("rabbitmq-http", "/api").call(s.ctx, "PUT "+r[0], r[1], nil); err != nil {
				return err
			}
		}
		_, err := createPlainTopic(s, id) // for the operations on topics, which must leave the user alone
		return err
	}
	check := func(s *session) error {
		for _, r := range requests {
			var got any
			if err := s.rest("rabbitmq-http", "/api").call(s.ctx, "GET "+r[0], "", &got); err != nil {
				return err
			}
			if !strings.Contains(fmt.Sprint(got), value) {
				return fmt.Errorf("%s is %v, which lacks %s", r[0], got, value)
			}
		}
		return nil
	}
	return &state{name: "users and permissions", id: id, declare: declare, check: check, newest: true}
}

// next waits for a consumer's next message.
func next[M any](ctx context.Context, messages <-chan M) (m M, _ error) {
	select {
	case m, open := <-messages:
		if !open {
			return m, transient{errors.New("the consumer was closed")} // closerOf adds the reason.
		}
		return m, nil
	case <-ctx.Done():
		return m, ctx.Err()
	}
}

// amqpDefinitions has a virtual host with a policy, and a queue with an argument.
func amqpDefinitions() *state {
	const id = "amqp091-definitions"
	policy := unique()
	declare := func(s *session) error {
		api := s.rest("rabbitmq-http", "/api")
		if err := api.call(s.ctx, "PUT /vhosts/shop", "{}", nil); err != nil {
			return err
		}
		rule := fmt.Sprintf(`{"pattern": "^%s$", "definition": {"max-length": 7}}`, policy)
		if err := api.call(s.ctx, "PUT /policies/shop/"+policy, rule, nil); err != nil {
			return err
		}
		ch, err := s.amqp091("shop")
		if err == nil {
			_, err = ch.QueueDeclare(id, true, false, false, false, amqp.Table{"x-max-priority": 7})
		}
		return err
	}
	check := func(s *session) error {
		api := s.rest("rabbitmq-http", "/api")
		var got struct{ Definition, Arguments map[string]any }
		if err := api.call(s.ctx, "GET /policies/shop/"+policy, "", &got); err != nil {
			return err
		}
		if err := api.call(s.ctx, "GET /queues/shop/"+id, "", &got); err != nil {
			return err
		}
		return errors.Join(expect("policy", got.Definition["max-length"], 7),
			expect("queue argument", got.Arguments["x-max-priority"], 7))
	}
	return &state{name: "virtual hosts, policies and arguments", id: id, declare: declare, check: check}
}

// amqpParameters has an operator policy, the limits of a virtual host and a user, and a global parameter.
func amqpParameters() *state {
	const id, vhost = "amqp091-parameters", "limited"
	name := unique()
	declare := func(s *session) error {
		if _, err := createPlainTopic(s, id); err != nil { // for the operations on topics
			return err
		}
		api := s.rest("rabbitmq-http", "/api")
		return cmp.Or(api.call(s.ctx, "PUT /vhosts/"+vhost, "{}", nil),
			api.call(s.ctx, "PUT /operator-policies/"+vhost+"/cap", `{"pattern": "", "definition": {"max-length": 7}}`, nil),
			api.call(s.ctx, "PUT /vhost-limits/"+vhost+"/max-queues", `{"value": 7}`, nil),
			api.call(s.ctx, "PUT /user-limits/"+name+"/max-channels", `{"value": 7}`, nil),
			api.call(s.ctx, "PUT /global-parameters/"+name, `{"value": {"n": 7}}`, nil))
	}
	check := func(s *session) error {
		api := s.rest("rabbitmq-http", "/api")
		type values struct{ Value, Definition map[string]any }
		var got values // each response adds its keys
		var ofUser []values
		err := errors.Join(api.call(s.ctx, "GET /operator-policies/"+vhost+"/cap", "", &got),
			api.call(s.ctx, "GET /parameters/vhost-limits/"+vhost+"/limits", "", &got),
			api.call(s.ctx, "GET /global-parameters/"+name, "", &got),
			api.call(s.ctx, "GET /user-limits/"+name, "", &ofUser))
		if err != nil || len(ofUser) != 1 {
			return cmp.Or(err, expect("users with limits", len(ofUser), 1))
		}
		return errors.Join(expect("operator policy", got.Definition["max-length"], 7),
			expect("limit of the virtual host", got.Value["max-queues"], 7), expect("global parameter", got.Value["n"], 7),
			expect("limit of the user", ofUser[0].Value["max-channels"], 7))
	}
	return &state{name: "operator policies, limits and parameters", id: id, declare: declare, check: check, newest: true}
}
