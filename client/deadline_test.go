package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/client"
)

func errorOf[T any](_ T, err error) error { return err }

// blockingCalls returns calls that wait for a topic.
func blockingCalls(t *testing.T, c *client.Client, topic string) map[string]func(context.Context) error {
	t.Helper()
	p, errProducer := c.NewProducer()
	k, errConsumer := c.NewConsumer()
	g, errGroup := c.NewGroupConsumer("g", []string{topic})
	if err := errors.Join(errProducer, errConsumer, errGroup, k.Assign(client.Assignment{Topic: topic})); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx := testContext(t)
		_ = errors.Join(p.Close(ctx), k.Close(), g.Close(ctx)) // the brokers may be gone
	})
	tp := client.TopicPartition{Topic: topic}
	return map[string]func(context.Context) error{
		"Poll":        func(ctx context.Context) error { return errorOf(k.Poll(ctx)) },
		"group Poll":  func(ctx context.Context) error { return errorOf(g.Poll(ctx)) },
		"AssignTopic": func(ctx context.Context) error { return k.AssignTopic(ctx, topic, client.Earliest()) },
		"Produce":     func(ctx context.Context) error { return p.Produce(ctx, &client.Record{Topic: topic}) },
		"Append":      func(ctx context.Context) error { return errorOf(p.Append(ctx, topic, 0, []*client.Record{{}})) },
		"Send":        func(ctx context.Context) error { return c.Queue(topic).Send(ctx, &client.Record{}) },
		"Latest":      func(ctx context.Context) error { return errorOf(c.Keys(topic).Latest(ctx, []byte("k"))) },
		"Produce to two topics": func(ctx context.Context) error {
			return p.Produce(ctx, &client.Record{Topic: "t"}, &client.Record{Topic: topic})
		},
		"ListOffsets": func(ctx context.Context) error {
			return c.Admin().ListOffsets(ctx, map[client.TopicPartition]client.Position{tp: client.Latest()})[tp].Err
		},
	}
}

func forASecond(call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return call(ctx)
}

func TestDeadlineNamesAMissingTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var explained atomic.Bool
		f, c := connect(t, 1, 1, client.WithOnWait(func(err error) {
			explained.Store(errors.Is(err, client.CodeUnknownTopicOrPartition))
		}))
		calls := blockingCalls(t, c, "typo")
		time.Sleep(2 * time.Second)
		for name, call := range calls {
			err := forASecond(call)
			if !strings.Contains(fmt.Sprint(err), "typo: the topic does not exist") {
				t.Errorf("%s: %v", name, err)
			}
		}
		for _, name := range []string{"Produce", "group Poll"} {
			err := forASecond(calls[name])
			if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, client.ErrOutcomeUnknown) {
				t.Errorf("%s: %v", name, err)
			}
			if client.IsRetriable(err) {
				t.Errorf("%s: a loop would retry for ever with its expired context", name)
			}
		}
		if err := forASecond(calls["Produce to two topics"]); !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("one of two records is stored: %v", err)
		}
		eventually(t, "WithOnWait names the topic", explained.Load)
		f.CreateTopic("typo", 1)
		eventually(t, "the poll is idle", func() bool { return forASecond(calls["group Poll"]) == context.DeadlineExceeded })
	})
}

// hangingUp is a connection whose peer closes it without an answer, as a Kafka listener does with a gRPC client.
type hangingUp struct{ net.Conn }

func (hangingUp) Read([]byte) (int, error)    { return 0, io.EOF }
func (hangingUp) Write(b []byte) (int, error) { return len(b), nil }

func TestDeadlineNamesAWrongPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial := func(context.Context, string) (net.Conn, error) {
			conn, _ := net.Pipe()
			return hangingUp{conn}, nil
		}
		_, c := connect(t, 1, 1, client.WithDialOptions(grpc.WithContextDialer(dial)))
		calls := blockingCalls(t, c, "t")
		calls["Ping"] = c.Ping
		calls["Receive"] = func(ctx context.Context) error { return errorOf(c.Queue("t").Receive(ctx, 1, 0)) }
		calls["WatchMetadata"] = func(ctx context.Context) (last error) {
			for _, err := range c.WatchMetadata(ctx) {
				last = err
			}
			return last
		}
		time.Sleep(2 * time.Second)
		for name, call := range calls {
			err := forASecond(call)
			if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "is a gRPC port") {
				t.Errorf("%s: %v", name, err)
			}
			if strings.HasSuffix(name, "Poll") && client.IsRetriable(err) {
				t.Errorf("%s: a loop would retry for ever with its expired context", name)
			}
		}
	})
}

func TestIdlePollReturnsTheContextsOwnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := connect(t, 1, 1)
		f.Kill(0)
		calls := blockingCalls(t, c, "t")
		idle := func(when string) {
			for range 3 {
				for _, name := range []string{"Poll", "group Poll"} {
					if err := forASecond(calls[name]); err != context.DeadlineExceeded {
						t.Errorf("%s %s: %v", name, when, err)
					}
				}
			}
		}
		idle("before the broker starts")
		f.Restart(0)
		idle("of an empty topic")
		f.Kill(0)
		idle("in an outage")
		f.Restart(0)
	})
}
