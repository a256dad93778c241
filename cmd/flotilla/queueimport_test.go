package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/queueimport"
)

// importBroker is both the source and the target of imports. The differential tests import from RabbitMQ.
type importBroker struct {
	*testing.T
	grpc, url string
	conn      *amqp.Connection
	channel   *amqp.Channel
}

func (b importBroker) check(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b importBroker) with(t *testing.T) importBroker {
	b.T = t
	conn, err := amqp.Dial(b.url)
	b.check(err)
	t.Cleanup(func() { _ = conn.Close() })
	b.conn = conn
	b.channel, err = conn.Channel()
	b.check(err)
	return b
}

// fill declares a queue with the messages "0", "1" and so on.
func (b importBroker) fill(queue string, n int, autoDelete bool, arguments amqp.Table) {
	b.Helper()
	_, err := b.channel.QueueDeclare(queue, true, autoDelete, false, false, arguments)
	b.check(err)
	for i := range n {
		b.check(b.channel.Publish("", queue, false, false, amqp.Publishing{Body: []byte(strconv.Itoa(i))}))
	}
	_, err = b.channel.QueueDeclarePassive(queue, true, false, false, false, nil) // waits for the messages
	b.check(err)
}

// expect takes the messages of a queue, which must be the numbers of some ranges.
func (b importBroker) expect(queue string, ranges ...[2]int) {
	b.Helper()
	var got, want []string
	for _, r := range ranges {
		for i := r[0]; i < r[1]; i++ {
			want = append(want, strconv.Itoa(i))
		}
	}
	for {
		d, ok, err := b.channel.Get(queue, true)
		b.check(err)
		if !ok {
			break
		}
		got = append(got, string(d.Body))
	}
	if !slices.Equal(got, want) {
		b.Errorf("%s has %v, want %v", queue, got, want)
	}
}

func (b importBroker) run(code int, want string, args ...string) {
	b.Helper()
	got := runCLI(b.T, "", append([]string{"queue", "import", "--brokers", b.grpc}, args...)...)
	out := got.stdout + got.stderr
	if got.code != code || !strings.Contains(out, want) || strings.Contains(out, "s3cret") {
		b.Errorf("%v: %+v, want code %d and %q", args, got, code, want)
	}
}

// target stores messages in a queue, and then lets after change the error.
func (b importBroker) target(queue string, after func(messages int) error) queueimport.Target {
	c, err := client.Settings{Brokers: []string{b.grpc}}.New()
	b.check(err)
	b.Cleanup(func() { _ = c.Close() })
	return func(ctx context.Context, messages []client.ImportedMessage) ([]bool, error) {
		stored, err := c.Admin().ImportMessages(ctx, "/", queue, messages)
		return stored, errors.Join(err, after(len(messages)))
	}
}

func TestQueueImport(t *testing.T) {
	t.Parallel()
	one := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		if err := cfg.SetOption("amqp-addr", "127.0.0.1:0"); err != nil {
			t.Error(err)
		}
	}}).Broker(1)
	shared := importBroker{grpc: one.GRPCAddr(), url: "amqp://ada:s3cret@" + one.Addr("amqp")}
	for name, test := range map[string]func(importBroker){
		"order": importKeepsOrder, "properties": importKeepsProperties, "full": importStopsAtAFullQueue,
		"single active consumer": importFromSingleActiveConsumer, "refusals": importRefusals,
		"unknown outcome": importRepeatsAnUnknownOutcome, "lost source": importReportsALostSource,
		"interrupt": importStoresWhatItHasRead,
	} {
		t.Run(name, func(t *testing.T) { test(shared.with(t)) })
	}
}

func importKeepsOrder(b importBroker) {
	b.fill("order", 70, false, nil)
	b.fill("order.to", 0, false, nil)
	password := filepath.Join(b.TempDir(), "password")
	b.check(os.WriteFile(password, []byte("\uFEFFs3cret/@\r\n"), 0o600))
	b.run(0, "moved 70 messages from order\n", b.url, "order", "--to", "order.to", "--source-password-file", password)
	b.run(0, `"moved":0`, b.url, "order", "--to", "order.to", "-o", "json")
	b.run(0, "moved 70 messages", b.url, "order.to") // an import into its own source ends
	b.expect("order")
	b.expect("order.to", [2]int{0, 70})
}

func importKeepsProperties(b importBroker) {
	b.fill("typed", 0, false, nil)
	b.fill("typed.to", 0, false, nil)
	b.check(b.channel.QueueBind("typed", "eu.de", "amq.direct", false, nil))
	at := time.Unix(1700000000, 0)
	sent := amqp.Publishing{ContentType: "text/plain", ContentEncoding: "gzip", DeliveryMode: 2, Priority: 3,
		CorrelationId: "c", ReplyTo: "r", Expiration: "600000", MessageId: "m", Timestamp: at, Type: "t", UserId: "ada",
		AppId: "a", Body: []byte{0, 255}, Headers: amqp.Table{"nil": nil, "bool": true, "i8": int8(-1), "u8": uint8(2),
			"i16": int16(-3), "u16": uint16(4), "i32": int32(-5), "u32": uint32(6), "i64": int64(-7), "f": float32(0.5),
			"d": 0.25, "decimal": amqp.Decimal{Scale: 2, Value: -9}, "time": at, "text": "ü", "bytes": []byte{255},
			"x-death": []any{amqp.Table{"queue": "q", "count": int64(2)}}}}
	b.check(b.channel.Publish("amq.direct", "eu.de", false, false, sent))
	b.fill("typed", 0, false, nil)
	b.run(0, "moved 1 message ", b.url, "typed", "--to", "typed.to")
	d, _, err := b.channel.Get("typed.to", true)
	b.check(err)
	got := amqp.Publishing{ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, DeliveryMode: d.DeliveryMode,
		Priority: d.Priority, CorrelationId: d.CorrelationId, ReplyTo: d.ReplyTo, Expiration: d.Expiration,
		MessageId: d.MessageId, Timestamp: d.Timestamp, Type: d.Type, UserId: d.UserId, AppId: d.AppId, Body: d.Body,
		Headers: d.Headers}
	if !reflect.DeepEqual(got, sent) || d.Exchange != "amq.direct" || d.RoutingKey != "eu.de" {
		b.Errorf("got %+v from %q with %q,\nwant %+v", got, d.Exchange, d.RoutingKey, sent)
	}
	b.expect("typed") // the message was not routed again
}

func importStopsAtAFullQueue(b importBroker) {
	for _, overflow := range []string{"reject-publish", "drop-head"} {
		from, to := overflow, overflow+".to"
		b.fill(from, 20, true, nil) // auto-delete: it must outlast the import
		b.fill(to, 0, false, amqp.Table{"x-max-length": int32(5), "x-overflow": overflow})
		got := runCLI(b.T, "", "queue", "import", "--brokers", b.grpc, b.url, from, "--to", to)
		if got.code == 0 || !strings.Contains(got.stdout, "moved 5 messages") || !strings.Contains(got.stderr, "message 6") {
			b.Errorf("%s: %+v", overflow, got)
		}
		b.expect(to, [2]int{0, 5})
		b.expect(from, [2]int{5, 20})
	}
}

func importFromSingleActiveConsumer(b importBroker) {
	b.fill("single", 200, false, amqp.Table{"x-queue-type": "quorum", "x-single-active-consumer": true})
	b.fill("single.to", 0, false, nil)
	b.run(0, "moved 200 messages", b.url, "single", "--to", "single.to")
	b.run(0, "moved 0 messages", b.url, "single", "--to", "single.to")
	b.expect("single.to", [2]int{0, 200})
}

func importRefusals(b importBroker) {
	b.fill("kept", 3, false, nil)
	_, err := b.channel.QueueDeclare("volatile", false, false, false, false, nil)
	b.check(err)
	b.run(cli.ExitNotFound, `no queue "missing"`, b.url, "kept", "--to", "missing")
	b.run(cli.ExitNotFound, `virtual host "other"`, b.url, "kept", "--vhost", "other")
	b.run(cli.ExitNotFound, "read from the source", b.url, "missing", "--to", "kept")
	b.run(cli.ExitUsage, "not durable", b.url, "kept", "--to", "volatile")
	b.run(cli.ExitUsage, "URL must be", "amqp://ada:s3cret%zz@127.0.0.1", "kept")
	store := b.target("kept", func(int) error { return nil })
	for _, bad := range []client.ImportedMessage{{Properties: []byte{0x80, 0, 9}}, {Properties: []byte{0, 0, 0}},
		{RoutingKey: strings.Repeat("k", 256)}} {
		if _, err := store(b.Context(), []client.ImportedMessage{bad, {}}); !errors.Is(err, client.CodeInvalidRequest) {
			b.Errorf("%+v: %v", bad, err)
		}
	}
	b.expect("kept", [2]int{0, 3})
}

func (b importBroker) move(ctx context.Context, queue string, after func(int) error) (queueimport.Result, error) {
	b.fill(queue, 10, false, nil)
	b.fill(queue+".to", 0, false, nil)
	return queueimport.Move(ctx, b.conn, queue, b.target(queue+".to", after), nil)
}

func importRepeatsAnUnknownOutcome(b importBroker) {
	lost := false
	result, err := b.move(b.Context(), "unknown", func(messages int) error {
		if messages != 2 || lost {
			return nil
		}
		lost = true
		return fmt.Errorf("no answer: %w", client.ErrOutcomeUnknown)
	})
	if err != nil || result != (queueimport.Result{Moved: 10, Uncertain: 2}) {
		b.Errorf("%+v, %v", result, err)
	}
	b.expect("unknown")
	b.expect("unknown.to", [2]int{0, 3}, [2]int{1, 10})
}

func importReportsALostSource(b importBroker) {
	result, err := b.move(b.Context(), "lost", func(messages int) error {
		if messages == 4 {
			return b.conn.Close()
		}
		return nil
	})
	if err == nil || result != (queueimport.Result{Moved: 7, Uncertain: 4}) {
		b.Errorf("%+v, %v", result, err)
	}
	b = b.with(b.T)
	b.expect("lost", [2]int{3, 10})
	b.expect("lost.to", [2]int{0, 7})
}

func importStoresWhatItHasRead(b importBroker) {
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	result, err := b.move(ctx, "stopped", func(messages int) error {
		if messages == 2 {
			cancel()
		}
		return nil
	})
	if !errors.Is(err, context.Canceled) || result != (queueimport.Result{Moved: 3}) {
		b.Errorf("%+v, %v", result, err)
	}
	b.expect("stopped", [2]int{3, 10})
	b.expect("stopped.to", [2]int{0, 3})
}
