package matrix

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

// lockTime is how long a message stays with a consumer whose attempt has failed.
const lockTime = 10 * time.Second

func grpcStates() []*state {
	return []*state{grpcQueue("queue", "grpc-queue", ""), grpcQueue("subscription", "grpc-subscription", "grpc-reader"),
		grpcDelays(), grpcGaps(), grpcKeys()}
}

func (s *session) grpc() (*client.Client, error) {
	c, err := client.New(s.cluster.Addrs()[s.broker:s.broker+1], client.WithTLS(s.trust()),
		client.WithUser(s.user, s.password))
	if err == nil {
		s.onClose(c.Close)
	}
	return c, err
}

func createGRPCTopic(s *session, topic string, settings map[string]string) (*client.Client, error) {
	c, err := s.grpc()
	if err != nil {
		return nil, err
	}
	_, err = c.Admin().CreateTopic(s.ctx, client.TopicSpec{Name: topic, Partitions: 1, Settings: settings})
	if errors.Is(err, client.CodeTopicAlreadyExists) {
		return c, nil
	}
	return c, err
}

// grpcQueue receives from a queue, or from its subscription. The subscription's filter must keep out every other
// message, which the backlog would not know.
func grpcQueue(name, id, subscription string) *state {
	declare := func(s *session) error {
		c, err := createGRPCTopic(s, id, map[string]string{"queue": "true"})
		if err != nil || subscription == "" {
			return err
		}
		return c.Subscription(id, subscription).Alter(s.ctx, map[string]string{"queue.filter": "attributes:wanted"})
	}
	sender := func(s *session) (sendFunc, error) {
		c, err := s.grpc()
		return func(ctx context.Context, body string) error {
			messages := []*client.Record{{Value: []byte(body), Headers: []client.Header{{Key: "wanted"}}}}
			if subscription != "" {
				messages = append(messages, &client.Record{Value: []byte("filtered out")})
			}
			return c.Queue(id).Send(ctx, messages...)
		}, err
	}
	receiver := func(s *session) (receiveFunc, error) {
		c, err := s.grpc()
		return func(ctx context.Context) (bodies []string, _ error) {
			messages, err := c.Subscription(id, subscription).Receive(ctx, 10, lockTime)
			for _, m := range messages {
				bodies = append(bodies, string(m.Value))
				err = errors.Join(err, m.Accept(ctx))
			}
			return bodies, err
		}, err
	}
	return &state{name: name, id: id, declare: declare, backlog: newBacklog(sender, receiver)}
}

// grpcDelays releases a message with a delay, which the queue must keep.
func grpcDelays() *state {
	const id = "grpc-delays"
	declare := func(s *session) error {
		c, err := createGRPCTopic(s, id, map[string]string{"queue": "true"})
		if err != nil {
			return err
		}
		q := c.Queue(id)
		if err := q.Purge(s.ctx); err != nil {
			return err
		}
		if err := q.Send(s.ctx, &client.Record{Value: []byte("later")}); err != nil {
			return err
		}
		messages, err := q.Receive(s.ctx, 1, lockTime)
		if err != nil {
			return err
		}
		return messages[0].Release(s.ctx, time.Hour)
	}
	check := func(s *session) error {
		c, err := s.grpc()
		if err != nil {
			return err
		}
		got, err := c.Queue(id).Count(s.ctx)
		if err != nil {
			return err
		}
		return expect("ready and delayed messages", []int64{got.Ready, got.Waiting}, []int64{0, 1})
	}
	return &state{name: "retry delays", id: id, declare: declare, check: check}
}

// grpcGaps has a delayed message, behind which the brokers remove settled ones in their next round.
func grpcGaps() *state {
	const id, passing = "grpc-gaps", 24
	body := unique()
	declare := func(s *session) error {
		c, err := createGRPCTopic(s, id,
			map[string]string{"queue": "true", "segment.bytes": "65536", "retention.bytes": "65536"})
		if err != nil {
			return err
		}
		q := c.Queue(id)
		if err := q.Purge(s.ctx); err != nil {
			return err
		}
		old := &client.Record{Value: []byte(body), Headers: []client.Header{client.Due(time.Now().Add(time.Hour))}}
		err = q.Send(s.ctx, old)
		for i := 0; i < passing && err == nil; i++ {
			err = passMessage(s.ctx, q)
		}
		return err
	}
	check := func(s *session) error {
		c, err := s.grpc()
		if err != nil {
			return err
		}
		messages, err := c.Queue(id).Browse(s.ctx, passing)
		if err != nil {
			return err
		}
		var bodies []string
		for _, m := range messages {
			bodies = append(bodies, fmt.Sprintf("%.20s", m.Value))
		}
		return expect("unsettled messages", bodies, []string{body})
	}
	return &state{name: "an old message among settled ones", id: id, declare: declare, check: check}
}

// passMessage sends and accepts a message of 16 KiB.
func passMessage(ctx context.Context, q *client.Queue) error {
	value := make([]byte, 16<<10)
	rand.Read(value)
	if err := q.Send(ctx, &client.Record{Value: value}); err != nil {
		return err
	}
	messages, err := q.Receive(ctx, 1, lockTime)
	if err != nil {
		return err
	}
	return messages[0].Accept(ctx)
}

func grpcKeys() *state {
	const id = "grpc-keys"
	key := []byte(unique())
	declare := func(s *session) error {
		c, err := createGRPCTopic(s, id, map[string]string{"key.index": "true", "retention.ms": "-1"})
		if err != nil {
			return err
		}
		_, err = c.Keys(id).Append(s.ctx, key, -1, &client.Record{Value: key})
		if errors.Is(err, client.CodeKeyConflict) {
			return nil
		}
		return err
	}
	check := func(s *session) error {
		c, err := s.grpc()
		if err != nil {
			return err
		}
		latest, err := c.Keys(id).Latest(s.ctx, key)
		if err != nil || latest == nil {
			return cmp.Or(err, errors.New("the key has no record"))
		}
		return expect("value", latest.Value, key)
	}
	return &state{name: "key index", id: id, declare: declare, check: check}
}
